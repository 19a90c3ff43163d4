// Only this file is compiled with the path of the clone, so ccache serves all other test code to every clone.
#include "test/support/source_tree.h"

namespace cairn::test {

std::string in_source_tree(const std::string& path) { return CAIRN_SOURCE_TREE "/" + path; }

}  // namespace cairn::test
