// XREAD and XREADGROUP.
#include <algorithm>

#include "server/commands/collection/wait.h"
#include "server/commands/stream/claimable.h"
#include "server/commands/stream/group_rows.h"
#include "server/commands/stream/stream_commands.h"

namespace cairn::server {
namespace {

class StreamRead {
 public:
  StreamRead(Call& call, bool grouped, bool is_poll = false) : call_(call), grouped_(grouped), is_poll_(is_poll) {}

  void run() {
    if (!parse()) return;
    const Asking asking(call_.ctx);  // also where it is the attempt of a client that would block
    // The id after which to read each stream. No value stands for ">".
    std::vector<std::optional<StreamId>> after(keys_.size());
    for (size_t i = 0; i < keys_.size(); ++i) {
      if (!resolve(i, after[i]) && (call_.ok() || call_.ctx.rows.work.exceeded())) return;
    }
    if (!call_.ok()) return;
    const size_t start = call_.reply.size();
    size_t served = 0;
    for (size_t i = 0; i < keys_.size() && !call_.ctx.rows.work.exceeded(); ++i) served += serve(keys_[i], after[i]);
    if (served == 0) return call_.reply.null_array();
    call_.insert_array_header(start, served);
    if (call_.reply.proto() == 3) call_.reply.buffer()[start] = '%';
  }

 private:
  bool require_xreadgroup(const std::string& option) {
    return grouped_ || call_.reject_with_error("ERR The " + option +
                                               " option is only supported by XREADGROUP. You called XREAD instead.");
  }

  bool parse() {
    for (size_t at = 1; at < call_.argv.size(); ++at) {
      const size_t left = call_.argv.size() - at - 1;
      int64_t number = 0;
      if (left > 0 && call_.is(at, "STREAMS")) return parse_streams(call_.argv.subspan(at + 1));
      if (left > 0 && call_.is(at, "BLOCK")) {
        uint64_t ms = 0;
        if (const auto error = parse_timeout_ms(call_.argv[++at], ms); !error.empty())
          return call_.reject_with_error(error);
      } else if (left > 0 && call_.is(at, "COUNT")) {
        if (!call_.parse_integer_argument(++at, number)) return false;
        limit_ = number > 0 ? static_cast<uint64_t>(number) : kNoLimit;
      } else if (left > 1 && call_.is(at, "GROUP")) {
        if (!require_xreadgroup("GROUP")) return false;
        group_ = call_.argv[++at];
        consumer_ = call_.argv[++at];
      } else if (left > 0 && call_.is(at, "CLAIM")) {
        if (!parse_claim(++at)) return false;
      } else if (call_.is(at, "NOACK")) {
        if (!require_xreadgroup("NOACK")) return false;
        acknowledged_ = true;
      } else {
        break;
      }
    }
    return call_.reject_with_error(kSyntaxError);
  }

  bool parse_claim(size_t at) {
    int64_t ms = 0;
    if (!require_xreadgroup("CLAIM") ||
        !call_.parse_integer_argument(at, ms, "ERR min-idle-time is not an integer or out of range"))
      return false;
    if (ms < 0) return call_.reject_with_error("ERR min-idle-time must be a positive integer");
    claim_idle_ms_ = static_cast<uint64_t>(ms);
    return true;
  }

  bool parse_streams(Argv rest) {
    if (rest.size() % 2 != 0) {
      const std::string name = grouped_ ? "'xreadgroup'" : "'xread'";
      return call_.reject_with_error("ERR Unbalanced " + name + " list of streams: for each stream key an ID or '" +
                                     (grouped_ ? ">" : "$") + "' must be specified.");
    }
    keys_ = rest.first(rest.size() / 2);
    return !grouped_ || group_ || call_.reject_with_error("ERR Missing GROUP option for XREADGROUP");
  }

  bool resolve(size_t i, std::optional<StreamId>& after) {
    Stream stream(call_, keys_[i]);
    if ((keys_.size() > 1 && !stream.rows.pay_for_opening()) || !stream.usable()) return false;
    if (group_ && !Group(stream, *group_).exists()) {
      return call_.reject_with_error("NOGROUP No such key '" + std::string(until_zero(keys_[i])) +
                                     "' or consumer group '" + std::string(until_zero(*group_)) +
                                     "' in XREADGROUP with GROUP option");
    }
    const size_t at = call_.argv.size() - keys_.size() + i;
    if (call_.is(at, ">")) {
      return grouped_ || call_.reject_with_error(
                             "ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> "
                             "<consumer> option.");
    }
    if (!call_.is(at, "$") && !call_.is(at, "+")) return parse_stream_id_argument(call_, at, after.emplace());
    if (grouped_) {
      const std::string sign(call_.argv[at]);
      return call_.reject_with_error(
          "ERR The " + sign +
          " ID is meaningless in the context of XREADGROUP: you want to read the history of this "
          "consumer by specifying a proper ID, or use the > ID to get new messages. The " +
          sign + " ID would just return an empty result set.");
    }
    after = stream.last_id();
    if (call_.is(at, "$")) return true;
    if (const auto newest = stream.newest_entry_id()) after = newest->previous();
    return true;
  }

  // False: the stream has no part in the reply.
  bool serve(std::string_view key, std::optional<StreamId> after) {
    Stream stream(call_, key);
    const size_t start = call_.reply.size();
    if (call_.reply.proto() == 2) call_.reply.array(2);
    call_.reply.bulk(key);
    const size_t entries_start = call_.reply.size();
    const bool history = grouped_ && after && after != kHighestId;
    const size_t count = !grouped_ ? write_after(stream, *after, limit_).size()
                         : history ? write_history(stream, *after)
                                   : write_new(stream);
    call_.insert_array_header(entries_start, count);
    if (count > 0 || history) return true;
    call_.reply.rollback(start);
    return false;
  }

  std::vector<StreamId> write_after(Stream& stream, StreamId after, uint64_t limit) {
    if (after == kHighestId || limit == 0) return {};
    static constexpr std::array<uint64_t, 2> kNeverDelivered{};  // With CLAIM, an entry has an idle time and a count.
    return stream.append_entries_to_reply(after.next(), kHighestId, End::kLow, limit,
                                          std::span(kNeverDelivered).first(claim_idle_ms_ ? 2 : 0));
  }

  size_t write_claimed(Stream& stream, Group& group, const std::vector<Delivery>& claimed) {
    for (const Delivery& before : claimed) {
      stream.append_entry_to_reply(before.id, stream.read_entry_fields(before.id),
                                   std::array{group.age_ms(before.time_ms), before.count});
      group.add_or_reassign_pending_entry(before, {before.id, consumer_, call_.ctx.rows.now_ms(), before.next_count()});
    }
    return claimed.size();
  }

  void note_empty_poll(Stream& stream, Group& group, bool must_save) {
    if (!must_save && !group.is_seen_time_outdated(consumer_)) return;
    group.touch_or_create_consumer(consumer_);
    save(stream, group);
  }

  size_t write_new(Stream& stream) {
    Group group(stream, *group_);
    const Claimable found = claim_idle_ms_ ? find_claimable(stream, group, *claim_idle_ms_, limit_) : Claimable();
    const size_t claimed = write_claimed(stream, group, found.deliveries);
    const std::vector<StreamId> ids = write_after(stream, group.last_id, limit_ - claimed);
    const bool is_empty = claimed == 0 && ids.empty();
    if (is_empty && !is_poll_) return 0;
    if (found.next_search) group.save_claim_search_cursor(*found.next_search);
    if (is_empty) {
      note_empty_poll(stream, group, found.next_search.has_value());
      return 0;
    }
    for (const StreamId id : ids) {
      group.advance_last_delivered_id(id);
      if (!acknowledged_)
        group.add_or_reassign_pending_entry(group.find_pending_entry(id), {id, consumer_, call_.ctx.rows.now_ms()});
    }
    group.touch_or_create_consumer(consumer_);
    if (!acknowledged_ || claimed > 0) group.update_consumer_active_time(consumer_);
    save(stream, group);
    return claimed + ids.size();
  }

  size_t write_history(Stream& stream, StreamId after) {
    Group group(stream, *group_);
    const auto held = group.list_pending_entries({.low = after.next(), .limit = limit_, .consumer = consumer_});
    for (const Delivery& before : held) {
      const auto fields = stream.read_entry_fields(before.id);
      stream.append_entry_to_reply(before.id, fields);
      if (fields)
        group.add_or_reassign_pending_entry(before,
                                            {before.id, consumer_, call_.ctx.rows.now_ms(), before.next_count()});
    }
    group.touch_or_create_consumer(consumer_);
    save(stream, group);
    return held.size();
  }

  static void save(Stream& stream, Group& group) {
    group.save();
    stream.save_without_modification();
  }

  Call& call_;
  const bool grouped_;
  const bool is_poll_;
  Argv keys_;
  std::optional<std::string_view> group_;
  std::string consumer_;
  uint64_t limit_ = kNoLimit;
  std::optional<uint64_t> claim_idle_ms_;
  bool acknowledged_ = false;
};

}  // namespace

void run_xread(Call& call) { StreamRead(call, false).run(); }
void run_xreadgroup(Call& call) { StreamRead(call, true, true).run(); }
void run_blocked_xreadgroup(Call& call) { StreamRead(call, true).run(); }

}  // namespace cairn::server
