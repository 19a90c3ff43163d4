#include "test/sim/zones/witness.h"

#include <fmt/format.h>

#include <set>
#include <utility>

namespace cairn::sim::zones {

Witness::Witness(Cluster& cluster, SimMachine& machine, uint32_t database, std::string prefix)
    : cluster_(cluster),
      database_(database),
      prefix_(std::move(prefix)),
      connection_(std::make_unique<Connection>(cluster, machine)) {
  connection_->require({"SELECT", std::to_string(database_)});
}

void Witness::step() {
  if (!connection_ || connection_->broken()) return;
  if (!open_key_.empty()) {
    if (!connection_->has_all_replies()) return;
    const Reply reply = connection_->receive();
    if (!reply.error() && !reply.in_doubt()) writes_.push_back({open_key_, cluster_.world().now()});
  }
  open_key_ = fmt::format("{}{}", prefix_, ++sent_);
  connection_->send({{"SET", open_key_, "1"}});
}

void Witness::check_survivors(SimMachine& machine, Instant safe_before, uint32_t holder) {
  Connection reader(cluster_, machine);
  std::set<std::string> held;
  reader.limit_to_one_keyspace();
  if (!reader.ask({"SELECT", std::to_string(holder)}).error()) {
    for (const Reply& key : reader.require({"KEYS", prefix_ + "*"}).items) held.insert(key.text);
  }
  const bool has_database = !reader.ask({"SELECT", std::to_string(database_)}).error();
  for (const auto& [key, acknowledged_at] : writes_) {
    if (acknowledged_at >= safe_before && !held.contains(key)) continue;
    if (!has_database || reader.require({"GET", key}).nil()) {
      throw Violation(
          fmt::format("the recovery has lost {}{}", key, held.contains(key) ? ", although the standby holds it" : ""));
    }
  }
}

}  // namespace cairn::sim::zones
