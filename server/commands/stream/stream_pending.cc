// The commands about pending deliveries: XACK, XNACK, XPENDING, XCLAIM and XAUTOCLAIM.
#include <algorithm>

#include "server/commands/stream/group_rows.h"
#include "server/commands/stream/stream_commands.h"

namespace cairn::server {
namespace {
constexpr uint64_t kLookedAtPerClaim = 10;
constexpr int64_t kAutoClaimsMax = kIntegerMax / 16;

uint64_t clamp_to_non_negative(int64_t number) { return static_cast<uint64_t>(std::max<int64_t>(number, 0)); }

// The group argv[2] of the stream argv[1].
struct NamedGroup {
  explicit NamedGroup(Call& call) : asking(call.ctx), stream(call, call.argv[1]), group(stream, call.argv[2]) {}

  bool usable() {
    if (!stream.usable()) return false;
    Call& call = stream.rows.call();
    return group.exists() ||
           call.reject_with_error("NOGROUP No such key '" + std::string(until_zero(call.argv[1])) +
                                  "' or consumer group '" + std::string(until_zero(call.argv[2])) + "'");
  }
  void save() {
    group.save();
    stream.save_without_modification();
  }
  // A claim sees its consumer, and creates it, even if it claims nothing. Redis 7.0 does not, and may be the source of
  // an import. False: nothing has changed.
  bool touch_claiming_consumer(std::string_view name) {
    const RowView& rows = stream.rows.call().ctx.rows;
    if (rows.importing || !group.is_seen_time_outdated(name)) return false;
    group.touch_or_create_consumer(name);
    return true;
  }

  const Asking asking;
  Stream stream;
  Group group;
};

void answer_pending_summary(Call& call, Group& group) {
  call.reply.array(4);
  call.count(group.pending().count);
  for (const End end : {End::kLow, End::kHigh}) {
    const auto outer = group.list_pending_entries({.limit = 1, .from = end});
    outer.empty() ? call.reply.null() : call.reply.bulk(outer[0].id.text());
  }
  if (group.pending().count == 0) return call.reply.null_array();
  auto consumers = group.read_all_consumers();
  std::erase_if(consumers, [](const auto& named) { return named.second.pending.count == 0; });
  call.reply.array(consumers.size());
  for (const auto& [name, consumer] : consumers) {
    call.reply.array(2);
    call.reply_bulk(name);
    call.reply.bulk(std::to_string(consumer.pending.count));
  }
}

bool parse_pending_filter(Call& call, Group::Filter& filter) {
  if (call.argv.size() < 6 || call.argv.size() > 9) return call.reject_with_error(kSyntaxError);
  int64_t idle = 0, limit = 0;
  const size_t at = call.is(3, "IDLE") ? 5 : 3;
  if (at == 5 && !call.parse_integer_argument(4, idle)) return false;
  if (call.argv.size() < at + 3) return call.reject_with_error(kSyntaxError);
  if (!call.parse_integer_argument(at + 2, limit)) return false;
  filter.idle_ms = clamp_to_non_negative(idle);
  filter.limit = clamp_to_non_negative(limit);
  if (at + 3 < call.argv.size()) filter.consumer = call.argv[at + 3];
  return parse_id_bound_argument(call, at, End::kLow, filter.low) &&
         parse_id_bound_argument(call, at + 1, End::kHigh, filter.high);
}

struct Claim {
  int64_t idle_ms = 0;  // The minimum idle time.
  uint64_t time_ms = 0;
  int64_t count = -1;  // The delivery count to set. If it is negative, the present count continues.
  bool force = false, ids_only = false;
  StreamId last_id = {};
};

enum class Claimed : uint8_t { kNo, kYes, kEntryGone };

// Claims one entry for the consumer argv[3], and writes it to the reply if that succeeds.
Claimed claim_entry(Call& call, NamedGroup& named, const Claim& claim, StreamId id,
                    const std::optional<Delivery>& before) {
  if (!before && !claim.force) return Claimed::kNo;
  const auto fields = named.stream.read_entry_fields(id);
  if (!fields && !before) return Claimed::kNo;
  if (!fields) {
    named.group.acknowledge(*before);
    return Claimed::kEntryGone;
  }
  if (before && named.group.age_ms(before->time_ms) < clamp_to_non_negative(claim.idle_ms)) return Claimed::kNo;
  claim.ids_only ? call.reply.bulk(id.text()) : named.stream.append_entry_to_reply(id, fields);
  const Delivery counted = before.value_or(Delivery());
  const uint64_t counted_on = claim.ids_only ? counted.count : counted.next_count();
  named.group.add_or_reassign_pending_entry(before,
                                            {id, std::string(call.argv[3]), claim.time_ms,
                                             claim.count < 0 ? counted_on : clamp_to_non_negative(claim.count)});
  named.group.update_consumer_active_time(call.argv[3]);
  return Claimed::kYes;
}

bool parse_claim_options(Call& call, size_t at, Claim& claim) {
  const uint64_t now = claim.time_ms;
  for (; at < call.argv.size(); ++at) {
    const auto takes = [&](std::string_view word) { return at + 1 < call.argv.size() && call.is(at, word); };
    int64_t number = 0;
    if (call.is(at, "FORCE")) {
      claim.force = true;
    } else if (call.is(at, "JUSTID")) {
      claim.ids_only = true;
    } else if (takes("IDLE")) {
      if (!call.parse_integer_argument(++at, number, "ERR Invalid IDLE option argument for XCLAIM")) return false;
      claim.time_ms = now - static_cast<uint64_t>(number);
    } else if (takes("TIME")) {
      if (!call.parse_integer_argument(++at, number, "ERR Invalid TIME option argument for XCLAIM")) return false;
      claim.time_ms = static_cast<uint64_t>(number);
    } else if (takes("RETRYCOUNT")) {
      if (!call.parse_integer_argument(++at, claim.count, "ERR Invalid RETRYCOUNT option argument for XCLAIM"))
        return false;
    } else if (takes("LASTID")) {
      if (!parse_stream_id_argument(call, ++at, claim.last_id)) return false;
    } else {
      return call.reject_with_error("ERR Unrecognized XCLAIM option '" + std::string(until_zero(call.argv[at])) + "'");
    }
  }
  claim.time_ms = std::min(claim.time_ms, now);  // a time before 1970 has wrapped around, and means now too
  return true;
}

bool parse_auto_claim(Call& call, Claim& claim, StreamId& start, int64_t& wanted) {
  constexpr std::string_view kBadCount = "ERR COUNT must be > 0";
  if (!call.parse_integer_argument(4, claim.idle_ms, "ERR Invalid min-idle-time argument for XAUTOCLAIM")) return false;
  if (!parse_id_bound_argument(call, 5, End::kLow, start)) return false;
  for (size_t at = 6; at < call.argv.size(); ++at) {
    if (call.is(at, "JUSTID")) {
      claim.ids_only = true;
      continue;
    }
    if (!call.is(at, "COUNT") || at + 1 == call.argv.size()) return call.reject_with_error(kSyntaxError);
    if (!call.parse_integer_at_least(++at, 1, wanted, kBadCount)) return false;
    if (wanted > kAutoClaimsMax) return call.reject_with_error(kBadCount);
  }
  return true;
}

// The arguments of XNACK.
struct Release {
  bool silent = false, fatal = false, force = false;
  std::optional<int64_t> count;
  std::vector<StreamId> ids;

  uint64_t count_after(uint64_t before) const {
    if (count || fatal) return clamp_to_non_negative(count.value_or(kIntegerMax));
    return silent && before > 0 ? before - 1 : before;
  }
};

bool parse_xnack_ids(Call& call, size_t& at, std::vector<StreamId>& ids) {
  int64_t count = 0;
  if (!call.parse_integer_at_least(++at, 1, count, "ERR numids must be a positive integer")) return false;
  if (clamp_to_non_negative(count) >= call.argv.size() - at)
    return call.reject_with_error("ERR number of IDs doesn't match numids");
  for (ids.clear(); count > 0; --count) {
    if (!parse_stream_id_argument(call, ++at, ids.emplace_back())) return false;
  }
  return true;
}

bool parse_xnack_arguments(Call& call, Release& release) {
  release.silent = call.is(3, "SILENT");
  release.fatal = call.is(3, "FATAL");
  if (!release.silent && !release.fatal && !call.is(3, "FAIL"))
    return call.reject_with_error("ERR mode must be SILENT, FAIL, or FATAL");
  for (size_t at = 4; at < call.argv.size(); ++at) {
    const bool more = at + 1 < call.argv.size();
    if (more && call.is(at, "IDS")) {
      if (!parse_xnack_ids(call, at, release.ids)) return false;
    } else if (more && call.is(at, "RETRYCOUNT")) {
      if (!call.parse_integer_argument(++at, release.count.emplace())) return false;
      if (release.count < 0) return call.reject_with_error("ERR Invalid RETRYCOUNT value, must be >= 0");
    } else if (call.is(at, "FORCE")) {
      release.force = true;
    } else {
      return call.reject_with_error("ERR Unrecognized XNACK option '" + std::string(until_zero(call.argv[at])) + "'");
    }
  }
  return !release.ids.empty() || call.reject_with_error("ERR syntax error, expected IDS keyword");
}
}  // namespace

// A released delivery has the time 0, so it is idle for long enough whatever a claim asks for.
void run_xnack(Call& call) {
  NamedGroup named(call);
  Release release;
  if (!named.usable() || !parse_xnack_arguments(call, release)) return;
  uint64_t released = 0;
  for (const StreamId id : release.ids) {
    const std::optional<Delivery> before = named.group.find_pending_entry(id);
    if (!before && !(release.force && named.stream.read_entry_fields(id))) continue;
    if (named.group.consumer({}) == nullptr) named.group.restore_consumer({}, {});
    named.group.add_or_reassign_pending_entry(before, {id, {}, 0, release.count_after(before ? before->count : 0)});
    ++released;
  }
  call.count(released);
  if (released == 0) return;
  named.group.save();
  named.stream.save();  // This wakes the consumers that wait with CLAIM.
}

void run_xack(Call& call) {
  NamedGroup named(call);
  if (!named.stream.usable()) return;
  if (!named.group.exists()) return call.count(0);
  std::vector<StreamId> ids;
  for (size_t at = 3; at < call.argv.size(); ++at) {
    if (!parse_stream_id_argument(call, at, ids.emplace_back())) return;
  }
  const uint64_t before = named.group.pending().count;
  for (const StreamId id : ids) {
    if (const auto delivery = named.group.find_pending_entry(id)) named.group.acknowledge(*delivery);
  }
  call.count(before - named.group.pending().count);
  if (before != named.group.pending().count) named.save();
}

void run_xpending(Call& call) {
  Group::Filter filter;
  const bool summary = call.argv.size() == 3;
  if (!summary && !parse_pending_filter(call, filter)) return;
  NamedGroup named(call);
  if (!named.usable()) return;
  if (summary) return answer_pending_summary(call, named.group);
  const std::vector<Delivery> found = named.group.list_pending_entries(filter);
  call.reply.array(found.size());
  for (const Delivery& delivery : found) {
    call.reply.array(4);
    call.reply.bulk(delivery.id.text());
    call.reply_bulk(delivery.consumer);
    call.count(named.group.age_ms(delivery.time_ms));
    call.count(delivery.count);
  }
}

void run_xclaim(Call& call) {
  NamedGroup named(call);
  Claim claim{.time_ms = call.ctx.rows.now_ms()};
  if (!named.usable() ||
      !call.parse_integer_argument(4, claim.idle_ms, "ERR Invalid min-idle-time argument for XCLAIM"))
    return;
  std::vector<StreamId> ids;
  for (const std::string_view argument : call.argv.subspan(5)) {
    const auto id = parse_stream_id(argument);
    if (!id) break;
    ids.push_back(*id);
  }
  if (!parse_claim_options(call, 5 + ids.size(), claim)) return;
  named.group.last_id = std::max(named.group.last_id, claim.last_id);
  named.touch_claiming_consumer(call.argv[3]);
  const size_t start = call.reply.size();
  size_t claimed = 0;
  for (const StreamId id : ids)
    claimed += claim_entry(call, named, claim, id, named.group.find_pending_entry(id)) == Claimed::kYes;
  call.insert_array_header(start, claimed);
  named.save();
}

void run_xautoclaim(Call& call) {
  Claim claim{.time_ms = call.ctx.rows.now_ms()};
  StreamId low;
  int64_t number = 100;
  if (!parse_auto_claim(call, claim, low, number)) return;
  NamedGroup named(call);
  if (!named.usable()) return;
  const bool has_touched = named.touch_claiming_consumer(call.argv[3]);
  const uint64_t wanted = clamp_to_non_negative(number), looked_max = wanted * kLookedAtPerClaim;
  const std::vector<Delivery> pending = named.group.list_pending_entries({.low = low, .limit = looked_max + 1});
  const size_t start = call.reply.size();
  std::vector<StreamId> gone;
  size_t claimed = 0, next = 0;
  for (; next < pending.size() && next < looked_max && claimed + gone.size() < wanted; ++next) {
    const Claimed result = claim_entry(call, named, claim, pending[next].id, pending[next]);
    claimed += result == Claimed::kYes;
    if (result == Claimed::kEntryGone) gone.push_back(pending[next].id);
  }
  std::string head;
  RespWriter front(head, call.reply.proto());
  front.array(3);
  front.bulk((next < pending.size() ? pending[next].id : kLowestId).text());
  front.array(claimed);
  call.reply.buffer().insert(start, head);
  call.reply.array(gone.size());
  for (const StreamId id : gone) call.reply.bulk(id.text());
  if (has_touched || claimed + gone.size() > 0) named.save();
}

}  // namespace cairn::server
