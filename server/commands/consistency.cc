#include "server/commands/consistency.h"

#include "consensus/protocol.h"
#include "server/commands/command.h"

namespace cairn::server {

std::optional<Consistency> parse_consistency(std::string_view name) {
  for (size_t i = 0; i < kConsistencyNames.size(); ++i) {
    if (equals_ignoring_case(name, kConsistencyNames.at(i))) return static_cast<Consistency>(i);
  }
  return std::nullopt;
}

std::string_view unsupported_consistency_error(consensus::Protocol protocol, Consistency level) {
  if (level == Consistency::kStrong && is_convergent(protocol))
    return "ERR the consistency STRONG needs a keyspace with one leader; QUORUM and ALL are the strongest here";
  if (level == Consistency::kLocal && protocol != consensus::Protocol::kSites)
    return "ERR the consistency LOCAL needs a keyspace with the consensus sites";
  if ((level == Consistency::kTwo || level == Consistency::kThree) && !is_convergent(protocol))
    return "ERR the consistencies TWO and THREE need a keyspace with the consensus quorum or sites; WAIT counts "
           "followers";
  return {};
}

}  // namespace cairn::server
