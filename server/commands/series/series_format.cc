#include "server/commands/series/series_format.h"

#include <algorithm>

namespace cairn::server::series {
namespace {
// The first byte of the options has the policy in its lowest bits.
constexpr unsigned kPolicyBits = 3, kPackingBits = 2;
constexpr unsigned kIgnores = 1U << (kPolicyBits + kPackingBits);

enum HeadFlag : uint8_t { kHasNewest = 1, kHasOpen = 2, kHasBlocks = 4, kHasRules = 8, kWasAhead = 16, kEmptied = 32 };

uint64_t decode_sample_timestamp(Decoder& in) {
  const uint64_t ms = in.varint();
  if (ms > kTimeMax) in.fail();
  return ms;
}
}  // namespace

void Options::encode(std::string& out) const {
  put_u8(out, static_cast<uint8_t>(static_cast<unsigned>(policy) | static_cast<unsigned>(packing) << kPolicyBits |
                                   (ignores() ? kIgnores : 0)));
  put_varint(out, retention_ms);
  if (!ignores()) return;
  put_varint(out, ignore_ms);
  put_fixed(out, ignore_value);
}

void Options::decode(Decoder& in) {
  const unsigned bits = in.u8();
  policy = static_cast<Policy>(bits % (1U << kPolicyBits));
  packing = static_cast<Packing>((bits >> kPolicyBits) % (1U << kPackingBits));
  retention_ms = decode_sample_timestamp(in);
  if ((bits & kIgnores) != 0) {
    ignore_ms = decode_sample_timestamp(in);
    ignore_value = in.fixed<double>();
  }
  const bool valid = bits < 2 * kIgnores && policy <= Policy::kSum && packing <= Packing::kGorilla && ignore_value >= 0;
  if (!valid) in.fail();
}

// The time is rounded up to a window, so that the key seldom moves in the order of expiry.
void Head::extend_idle_expiry(uint64_t now_ms, uint64_t retention_ms, uint64_t block_period_ms) {
  constexpr uint64_t kWindowsOfRetention = 16;
  const uint64_t least_ms = std::max(now_ms, newest ? newest->ms : 0) + retention_ms;
  if (least_ms <= idle_ms) return;
  const uint64_t window_ms = std::max(retention_ms / kWindowsOfRetention, block_period_ms);
  idle_ms = least_ms + (window_ms - least_ms % window_ms) % window_ms;
}

// Times are stored as distances from the newest one, modulo 2^64.
void Head::encode(std::string& out) const {
  put_u64(out, version);
  put_varint(out, idle_ms);
  options.encode(out);
  const auto flag = [](bool set, HeadFlag bit) { return set ? unsigned{bit} : 0U; };
  put_u8(out, static_cast<uint8_t>(flag(newest.has_value(), kHasNewest) | flag(open.count() > 0, kHasOpen) |
                                   flag(sealed_end_ms != 0, kHasBlocks) | flag(has_rules, kHasRules) |
                                   flag(was_ahead, kWasAhead) | flag(emptied_death_ms != 0, kEmptied)));
  if (open.count() > 0) {
    open.save_state(out);
    put_varint(out, earlier_bytes);
    put_bytes(out, tail);
  }
  if (newest) {
    put_varint(out, newest->ms - (open.count() > 0 ? open.last().ms : 0));
    put_fixed(out, newest->value);
  }
  const uint64_t newest_ms = newest ? newest->ms : 0;
  if (sealed_end_ms != 0) {
    put_varint(out, newest_ms - sealed_end_ms);
    put_varint(out, sealed_end_ms - std::min(oldest_ms, sealed_end_ms));
  }
  if (has_rules) put_varint(out, closes_ms - newest_ms);
  if (emptied_death_ms != 0) put_varint(out, emptied_death_ms);
}

bool Head::decode(std::string_view payload) {
  Decoder in(payload);
  version = in.u64();
  idle_ms = in.varint();
  options.decode(in);
  const unsigned flags = in.u8();
  has_rules = (flags & kHasRules) != 0;
  was_ahead = (flags & kWasAhead) != 0;
  if ((flags & kHasOpen) != 0) {
    open.load_state(in);
    earlier_bytes = in.varint();
    tail = in.bytes();
    if (open.count() == 0 || tail.empty()) return false;
  }
  if ((flags & kHasNewest) != 0) {
    const uint64_t ms = decode_sample_timestamp(in) + (open.count() > 0 ? open.last().ms : 0);
    newest = Sample{ms, in.fixed<double>()};
  }
  const uint64_t newest_ms = newest ? newest->ms : 0;
  if ((flags & kHasBlocks) != 0) {
    sealed_end_ms = newest_ms - in.varint();
    oldest_ms = sealed_end_ms - in.varint();
  }
  if (has_rules) closes_ms = newest_ms + in.varint();
  if ((flags & kEmptied) != 0) emptied_death_ms = in.varint();
  return in.ok() && in.at_end() && flags < 2U * kEmptied && newest_ms <= kTimeMax;
}

bool are_labels_within_limits(const Labels& labels) {
  size_t bytes = 0;
  for (const Label& label : labels) bytes += label.name.size() + label.value.size();
  return labels.size() <= kLabelsMax && bytes <= kLabelsBytesMax;
}

void Settings::encode(std::string& out) const {
  put_varint(out, chunk_size);
  put_varint(out, labels.size());
  for (const Label& label : labels) {
    put_bytes(out, label.name);
    put_bytes(out, label.value);
  }
  put_u8(out, source ? 1 : 0);
  if (source) put_bytes(out, *source);
  for (const Rule& rule : rules) {
    put_bytes(out, rule.destination);
    put_u8(out, static_cast<uint8_t>(rule.aggregator));
    for (const uint64_t ms : {rule.bucket_ms, rule.align_ms, rule.since_ms}) put_varint(out, ms);
  }
}

bool Settings::decode(std::string_view row) {
  Decoder in(row);
  chunk_size = in.varint();
  const uint64_t count = in.varint();
  if (count > kLabelsMax) return false;
  labels.resize(count);
  for (Label& label : labels) {
    label.name = in.bytes();
    label.value = in.bytes();
  }
  if (in.u8() != 0) source = in.bytes();
  while (!in.at_end() && rules.size() < kRulesMax) {
    Rule rule{std::string(in.bytes()), static_cast<Aggregator>(in.u8()), decode_sample_timestamp(in),
              decode_sample_timestamp(in), in.varint()};
    if (rule.aggregator > Aggregator::kCountAll || rule.bucket_ms == 0) return false;
    rules.push_back(std::move(rule));
  }
  return in.ok() && in.at_end() && is_chunk_size(chunk_size) && are_labels_within_limits(labels);
}

}  // namespace cairn::server::series
