// The reply of FT.INFO. Pure.
#pragma once

#include "server/commands/search/definition.h"

namespace cairn::server::search {

struct IndexFigures {
  uint64_t documents = 0, failures = 0;
  std::string failure = {}, failed_key = {};  // The reason and the key of one of the failures.
  double share_built = 0;                     // How much of the index is built, from 0 to 1.
  bool building = true;
  uint64_t lag_ms = 0;
  std::string broken = {};  // Why the whole index or its last FT.ALTER has failed. Empty: neither has.
  std::vector<std::string> aliases = {};
  uint64_t cursors_of_index = 0, cursors_of_node = 0, cursors_max = 0;
};
std::string build_ft_info_reply(const Definition& index, const IndexFigures& figures, int proto);

}  // namespace cairn::server::search
