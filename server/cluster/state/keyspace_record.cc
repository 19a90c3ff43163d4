#include "server/cluster/state/keyspace_record.h"

#include <array>

#include "base/codec.h"
#include "storage/compaction/options.h"
#include "storage/rows/compression.h"

namespace cairn::server {
namespace {
constexpr uint8_t kKeyspaceRowVersion = 1;

void decode_keyspace_basic_fields(Decoder& in, KeyspaceRecord& r) {
  r.name = in.bytes();
  r.number = static_cast<uint32_t>(in.varint());
  r.sharding = static_cast<Sharding>(in.u8());
  r.ranges = static_cast<uint32_t>(in.varint());
  for (uint64_t left = in.varint(); left > 0 && in.ok(); --left) {
    r.rules.push_back(
        {std::string(in.bytes()), {static_cast<uint32_t>(in.varint())}, static_cast<PrefixRule::State>(in.u8())});
    if (r.rules.back().state > PrefixRule::State::kActive) in.fail();
  }
  if (r.sharding > Sharding::kCompound) in.fail();
}

void encode_replication_settings(std::string& out, const Replication& r) {
  put_u8(out, static_cast<uint8_t>(r.protocol));
  put_varint(out, r.read_quorum);
  put_varint(out, r.write_quorum);
  put_u8(out, r.sloppy ? 1 : 0);
  put_u8(out, r.siblings ? 1 : 0);
  put_u8(out, r.gate ? 1 : 0);
  if (!r.gate) return;
  put_u8(out, static_cast<uint8_t>(r.gate->mode));
  put_varint(out, r.gate->followers);
  put_varint(out, r.gate->limit_ms);
}

void decode_replication_settings(Decoder& in, Replication& r) {
  const auto number = [&] { return static_cast<uint32_t>(in.varint()); };
  r.protocol = static_cast<consensus::Protocol>(in.u8());
  r.read_quorum = number();
  r.write_quorum = number();
  r.sloppy = in.u8() != 0;
  r.siblings = in.u8() != 0;
  if (in.u8() != 0) r.gate = {static_cast<Durability>(in.u8()), number(), number()};
  if (r.protocol > consensus::Protocol::kSites || (r.gate && r.gate->mode > Durability::kMemory)) in.fail();
}
}  // namespace

std::string_view to_string(Sharding sharding) {
  constexpr std::array<std::string_view, 4> kNames{"hash", "whole", "range", "compound"};
  return kNames.at(static_cast<size_t>(sharding));
}

std::string KeyspaceRecord::encode() const {
  std::string out;
  put_u8(out, kKeyspaceRowVersion);
  put_bytes(out, strategy ? storage::to_string(*strategy) : std::string_view());
  put_bytes(out, compression ? storage::to_string(*compression) : std::string_view());
  // Optional fields are positional, so a later one forces all earlier ones to be written.
  const bool has_limit = limit != SizeLimit() || !leader_zones.empty();
  const bool has_tail = window_ms != 0 || retention_ms != 0 || ranges_min != 0 || has_limit;
  const bool plain = replication == Replication() && !has_tail;
  if (!rebalancing && replication_factor == 0 && name.empty() && plain) return out;
  put_bytes(out, rebalancing ? sharding::to_string(*rebalancing) : std::string_view());
  put_varint(out, replication_factor);
  if (name.empty() && plain) return out;
  put_bytes(out, name);
  put_varint(out, number);
  put_u8(out, static_cast<uint8_t>(sharding));
  put_varint(out, ranges);
  put_varint(out, rules.size());
  for (const PrefixRule& rule : rules) {
    put_bytes(out, rule.prefix);
    put_varint(out, rule.from.value);
    put_u8(out, static_cast<uint8_t>(rule.state));
  }
  if (!plain) encode_replication_settings(out, replication);
  if (!has_tail) return out;
  put_varint(out, window_ms);
  put_varint(out, retention_ms);
  if (ranges_min != 0 || has_limit) put_varint(out, ranges_min);
  if (!has_limit) return out;
  put_varint(out, limit.max_bytes);
  put_u8(out, static_cast<uint8_t>(limit.policy));
  if (leader_zones.empty()) return out;
  put_varint(out, leader_zones.size());
  for (const std::string& zone : leader_zones) put_bytes(out, zone);
  return out;
}

std::optional<KeyspaceRecord> KeyspaceRecord::decode(std::string_view bytes) {
  Decoder in(bytes);
  if (in.u8() != kKeyspaceRowVersion) return std::nullopt;
  KeyspaceRecord r;
  const std::string_view name = in.bytes();
  if (!name.empty()) {
    r.strategy = storage::parse_strategy_kind(name);
    if (!r.strategy) return std::nullopt;
  }
  // Earlier records end here.
  const std::string_view packing = in.at_end() ? std::string_view() : in.bytes();
  if (!packing.empty()) {
    r.compression = storage::parse_compression(packing);
    if (!r.compression) return std::nullopt;
  }
  if (!in.at_end()) {
    r.rebalancing = sharding::parse_rebalancing(in.bytes());
    r.replication_factor = static_cast<uint32_t>(in.varint());
  }
  if (!in.at_end()) decode_keyspace_basic_fields(in, r);
  if (!in.at_end()) decode_replication_settings(in, r.replication);
  if (!in.at_end()) {
    r.window_ms = in.varint();
    r.retention_ms = in.varint();
  }
  if (in.ok() && !in.at_end()) r.ranges_min = static_cast<uint32_t>(in.varint());
  if (in.ok() && !in.at_end()) r.limit = {in.varint(), static_cast<EvictionPolicy>(in.u8())};
  for (uint64_t left = in.ok() && !in.at_end() ? in.varint() : 0; left > 0 && in.ok(); --left)
    r.leader_zones.emplace_back(in.bytes());
  if (!in.ok() || r.limit.policy > EvictionPolicy::kVolatileTtl) return std::nullopt;
  return r;
}

}  // namespace cairn::server
