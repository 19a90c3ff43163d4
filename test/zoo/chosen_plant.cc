// This file switches on the planted bug that the variable CAIRN_PLANT names, before the first case of a unit test runs.
#include <cstdio>
#include <cstdlib>

#include "test/sim/plants.h"

namespace {
[[gnu::constructor]] void choose_plant() {
  const char* name = std::getenv("CAIRN_PLANT");
  if (name == nullptr || cairn::sim::set_plant(name)) return;
  std::fputs("CAIRN_PLANT names no planted bug; see cairn-sim-zoo --plant list\n", stderr);
  std::_Exit(2);
}
}  // namespace
