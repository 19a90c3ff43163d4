// A user of the library headers of the release 487dd2d. The programs of earlier releases use the rest of them.
#include "third_calls.h"

int main() {
  cairn::released::Machine machine;
  cairn::released::use_third_release(machine);
}
