#include "server/session/stats/client_census.h"

namespace cairn::server {

void ClientCensus::remove(uint64_t id) {
  report(id, {});
  sessions_.erase(id);
}

void ClientCensus::report(uint64_t id, States states) {
  const auto known = reports_.find(id);
  const States before = known != reports_.end() ? known->second : States();
  if (states == before || !sessions_.contains(id)) return;
  for (size_t state = 0; state < kStateCount; ++state) {
    if (states[state]) ++counts_.at(state);
    if (before[state]) --counts_.at(state);
  }
  states.none() ? void(reports_.erase(known)) : void(reports_[id] = states);
}

}  // namespace cairn::server
