#include "server/cluster/state/keyspace_record.h"

#include <algorithm>
#include <array>

#include "base/fields.h"
#include "storage/compaction/options.h"
#include "storage/rows/compression.h"

namespace cairn::server {
namespace {
constexpr uint8_t kKeyspaceRowVersion = 1;
constexpr uint8_t kConfirmationsMark = 0xc1, kFormerPrefixesMark = 0xc2;

// A setting that is stored as its name, which is empty if it is not set. Returns false if the name is unknown.
bool setting_by_name(auto& io, auto& setting, auto parse) {
  std::string_view name = setting ? to_string(*setting) : std::string_view();
  io(name);
  if (io.kReads && !name.empty()) setting = parse(name);
  return name.empty() || setting.has_value();
}
}  // namespace

std::string_view to_string(Sharding sharding) {
  constexpr std::array<std::string_view, 4> kNames{"hash", "whole", "range", "compound"};
  return kNames.at(static_cast<size_t>(sharding));
}

void fields(auto& io, PrefixRule& rule) {
  io(rule.prefix, rule.from.value, as_fixed(rule.state));
  io.require(rule.state <= PrefixRule::State::kActive);
}

void fields(auto& io, Replication& r) {
  bool has_gate = r.gate.has_value();
  io(as_fixed(r.protocol), r.read_quorum, r.write_quorum, as_fixed(r.sloppy), as_fixed(r.siblings), as_fixed(has_gate));
  io.require(r.protocol <= consensus::Protocol::kSites);
  if (!has_gate) return;
  if (io.kReads) r.gate.emplace();
  io(as_fixed(r.gate->mode), r.gate->followers, r.gate->limit_ms);
  io.require(r.gate->mode <= Durability::kMemory);
}

void fields(auto& io, KeyspaceRecord& r) {
  // Optional fields are positional, so a later one forces all earlier ones to be written.
  const bool has_confirmations = std::ranges::any_of(r.rules, &PrefixRule::is_confirmed);
  const bool has_zones = has_confirmations || !r.former_prefixes.empty() || !r.leader_zones.empty();
  const bool has_limit = has_zones || r.limit != SizeLimit();
  const bool has_ranges_min = has_limit || r.ranges_min != 0;
  const bool has_times = has_ranges_min || r.window_ms != 0 || r.retention_ms != 0;
  const bool has_replication = has_times || r.replication != Replication();
  const bool has_name = has_replication || !r.name.empty();
  io.constant(kKeyspaceRowVersion);
  io.require(setting_by_name(io, r.strategy, storage::parse_strategy_kind));
  if (!io.continues(true)) return;  // The earliest records end here.
  io.require(setting_by_name(io, r.compression, storage::parse_compression));
  if (!io.continues(has_name || r.rebalancing || r.replication_factor != 0)) return;
  setting_by_name(io, r.rebalancing, sharding::parse_rebalancing);  // An unknown policy counts as none.
  io(r.replication_factor);
  if (!io.continues(has_name)) return;
  io(r.name, r.number, as_fixed(r.sharding), r.ranges, r.rules);
  io.require(r.sharding <= Sharding::kCompound);
  if (io.continues(has_replication)) io(r.replication);
  if (io.continues(has_times)) io(r.window_ms, r.retention_ms);
  if (io.continues(has_ranges_min)) io(r.ranges_min);
  if (io.continues(has_limit)) io(r.limit.max_bytes, as_fixed(r.limit.policy));
  io.require(r.limit.policy <= EvictionPolicy::kVolatileTtl);
  if (io.continues(has_zones)) io(r.leader_zones);
  if (io.marked(kConfirmationsMark, has_confirmations)) {
    for (PrefixRule& rule : r.rules) io(as_fixed(rule.is_confirmed));
  }
  if (io.marked(kFormerPrefixesMark, !r.former_prefixes.empty())) io(r.former_prefixes);
  io.ignore_rest();
}
std::string KeyspaceRecord::encode() const { return to_bytes(*this); }
std::optional<KeyspaceRecord> KeyspaceRecord::decode(std::string_view bytes) {
  return from_bytes<KeyspaceRecord>(bytes);
}

}  // namespace cairn::server
