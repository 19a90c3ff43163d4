// The commands about lists.
#include <algorithm>

#include "server/commands/list/list_commands.h"
#include "server/commands/list/list_rows.h"

namespace cairn::server {
namespace {
constexpr uint64_t kSearchedFirst = 64;  // rows that a search reads at first

uint64_t magnitude(int64_t number) {
  return number < 0 ? 0 - static_cast<uint64_t>(number) : static_cast<uint64_t>(number);
}

std::string_view push_event_name(End end) { return end == End::kLow ? "lpush" : "rpush"; }
std::string_view pop_event_name(End end) { return end == End::kLow ? "lpop" : "rpop"; }

void save_list_and_notify(List& list, std::string_view event) {
  list.save();
  list.rows().announce(event);
}

void push_elements(Call& call, End end, bool create) {
  List list(call, call.argv[1]);
  if (!list.usable()) return;
  if (!create && list.size() == 0) return call.count(0);
  for (const std::string_view element : call.argv.subspan(2)) list.push(end, element);
  call.count(list.size());
  save_list_and_notify(list, push_event_name(end));
}

void reply_with_list_slice(Call& call, List& list, Slice slice, End from = End::kLow) {
  list.visit_slice(slice, from, [&](std::string_view, std::string_view element) { return call.reply_bulk(element); });
}

Slice slice_at_list_end(End end, const List& list, uint64_t count) {
  return {end == End::kLow ? 0 : list.size() - count, count};
}

void pop_and_reply_elements(Call& call, List& list, End end, int64_t wanted, bool as_array) {
  const uint64_t count = std::min(static_cast<uint64_t>(wanted), list.size());
  if (as_array) call.reply.array(count);
  if (count == 0) return;
  reply_with_list_slice(call, list, slice_at_list_end(end, list, count), end);
  list.remove_from_end(end, count);
  save_list_and_notify(list, pop_event_name(end));
}

void run_lpop_or_rpop(Call& call, End end, const std::string& command_name) {
  if (call.argv.size() > 3) return call.reply.error("ERR wrong number of arguments for '" + command_name + "' command");
  const bool counted = call.argv.size() == 3;
  int64_t count = 1;
  if (counted && !call.parse_integer_at_least(2, 0, count, kMustBePositive)) return;
  List list(call, call.argv[1]);
  if (!list.usable()) return;
  if (list.size() == 0) return counted ? call.reply.null_array() : call.reply.null();
  pop_and_reply_elements(call, list, end, count, counted);
}

void move_element(Call& call, End from_end, End to_end) {
  List from(call, call.argv[1]);
  std::optional<List> other;
  List& to = call.argv[1] == call.argv[2] ? from : other.emplace(call, call.argv[2]);
  if (!from.usable()) return;
  if (from.size() == 0) return call.reply.null();
  if (!to.usable()) return;
  std::string moved;
  from.visit_slice(slice_at_list_end(from_end, from, 1), from_end, [&](std::string_view, std::string_view element) {
    moved = element;
    return call.reply_bulk(element);
  });
  from.remove_from_end(from_end, 1);
  to.push(to_end, moved);
  from.save();
  if (other) other->save();
  to.rows().announce(push_event_name(to_end));
  from.rows().announce(pop_event_name(from_end));
}

void run_lmove_or_blmove(Call& call, bool blocking) {
  const auto from = parse_low_or_high_end_keyword(call, 3, "LEFT", "RIGHT");
  if (!from) return;
  const auto to = parse_low_or_high_end_keyword(call, 4, "LEFT", "RIGHT");
  if (to && (!blocking || call.check_timeout_argument(5))) move_element(call, *from, *to);
}

void pop_from_first_nonempty_list(Call& call, const MultiPop& pop, bool as_array) {
  pop_from_first<List>(call, pop.keys, [&](std::string_view key, List& list) {
    call.reply.array(2);
    call.reply.bulk(key);
    pop_and_reply_elements(call, list, pop.end, pop.count, as_array);
  });
}

void run_lmpop_or_blmpop(Call& call, bool blocking) {
  if (const auto pop = parse_multi_pop(call, blocking, "LEFT", "RIGHT")) pop_from_first_nonempty_list(call, *pop, true);
}

void run_blpop_or_brpop(Call& call, End end) {
  if (call.check_timeout_argument(call.argv.size() - 1))
    pop_from_first_nonempty_list(call, {call.argv.subspan(1, call.argv.size() - 2), end}, false);
}

struct PositionSearch {
  int64_t rank = 1;
  std::optional<int64_t> count;  // 0: all
  int64_t compared_max = 0;      // 0: all
};

bool parse_lpos_options(Call& call, PositionSearch& search) {
  for (size_t at = 3; at < call.argv.size(); at += 2) {
    if (at + 1 == call.argv.size()) return call.reject_with_error(kSyntaxError);
    if (call.is(at, "RANK")) {
      if (!call.parse_negatable_integer(at + 1, search.rank)) return false;
      if (search.rank != 0) continue;
      return call.reject_with_error(
          "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use negative to start "
          "from the end of the list");
    }
    if (call.is(at, "COUNT")) {
      if (!call.parse_integer_at_least(at + 1, 0, search.count.emplace(), "ERR COUNT can't be negative")) return false;
    } else if (call.is(at, "MAXLEN")) {
      if (!call.parse_integer_at_least(at + 1, 0, search.compared_max, "ERR MAXLEN can't be negative")) return false;
    } else {
      return call.reject_with_error(kSyntaxError);
    }
  }
  return true;
}
}  // namespace

void run_lpush(Call& call) { push_elements(call, End::kLow, true); }
void run_rpush(Call& call) { push_elements(call, End::kHigh, true); }
void run_lpushx(Call& call) { push_elements(call, End::kLow, false); }
void run_rpushx(Call& call) { push_elements(call, End::kHigh, false); }
void run_lpop(Call& call) { run_lpop_or_rpop(call, End::kLow, "lpop"); }
void run_rpop(Call& call) { run_lpop_or_rpop(call, End::kHigh, "rpop"); }
void run_rpoplpush(Call& call) { move_element(call, End::kHigh, End::kLow); }

void run_lmove(Call& call) { run_lmove_or_blmove(call, false); }
void run_lmpop(Call& call) { run_lmpop_or_blmpop(call, false); }

void run_blpop(Call& call) { run_blpop_or_brpop(call, End::kLow); }
void run_brpop(Call& call) { run_blpop_or_brpop(call, End::kHigh); }
void run_blmove(Call& call) { run_lmove_or_blmove(call, true); }
void run_blmpop(Call& call) { run_lmpop_or_blmpop(call, true); }

void run_brpoplpush(Call& call) {
  if (call.check_timeout_argument(3)) run_rpoplpush(call);
}

void run_llen(Call& call) {
  List list(call, call.argv[1]);
  if (list.usable()) call.count(list.size());
}

void run_lindex(Call& call) {
  List list(call, call.argv[1]);
  int64_t index = 0;
  if (!list.usable() || (list.size() > 0 && !call.parse_integer_argument(2, index))) return;
  const Slice slice = normalize_redis_index_range(index, index, list.size());
  if (slice.count == 0) return call.reply.null();
  reply_with_list_slice(call, list, slice);
}

void run_lset(Call& call) {
  List list(call, call.argv[1]);
  if (!list.usable()) return;
  if (list.size() == 0) return call.reply.error(kNoSuchKey);
  int64_t index = 0;
  if (!call.parse_integer_argument(2, index)) return;
  const Slice slice = normalize_redis_index_range(index, index, list.size());
  if (slice.count == 0) return call.reply.error("ERR index out of range");
  list.set(slice.first, call.argv[3]);
  save_list_and_notify(list, "lset");
  call.reply.ok();
}

void run_lrange(Call& call) {
  int64_t start = 0, stop = 0;
  if (!call.parse_integer_argument(2, start) || !call.parse_integer_argument(3, stop)) return;
  List list(call, call.argv[1]);
  if (!list.usable()) return;
  const Slice slice = normalize_redis_index_range(start, stop, list.size());
  call.reply.array(slice.count);
  reply_with_list_slice(call, list, slice);
}

void run_ltrim(Call& call) {
  int64_t start = 0, stop = 0;
  if (!call.parse_integer_argument(2, start) || !call.parse_integer_argument(3, stop)) return;
  List list(call, call.argv[1]);
  if (!list.usable()) return;
  if (list.size() == 0) return call.reply.ok();
  const Slice kept = normalize_redis_index_range(start, stop, list.size());
  list.remove_from_end(End::kHigh, list.size() - kept.first - kept.count);
  list.remove_from_end(End::kLow, kept.first);
  save_list_and_notify(list, "ltrim");
  call.reply.ok();
}

void run_linsert(Call& call) {
  const auto side = parse_low_or_high_end_keyword(call, 2, "BEFORE", "AFTER");
  if (!side) return;
  List list(call, call.argv[1]);
  if (!list.usable()) return;
  if (list.size() == 0) return call.count(0);
  std::string below, above;
  bool found = false;
  list.visit_from_end(End::kLow, kSearchedFirst, [&](std::string_view row, std::string_view element) {
    const bool passed = std::exchange(found, found || element == call.argv[3]);
    (passed || (found && side == End::kLow) ? above : below) = row;
    return above.empty();
  });
  if (!found) return call.reply.integer(-1);
  if (below.empty() || above.empty()) {
    list.push(*side, call.argv[4]);
  } else {
    list.insert_between(below, above, call.argv[4]);
  }
  call.count(list.size());
  save_list_and_notify(list, "linsert");
}

void run_lrem(Call& call) {
  int64_t count = 0;
  if (!call.parse_integer_argument(2, count)) return;
  List list(call, call.argv[1]);
  if (!list.usable()) return;
  const End from = count < 0 ? End::kHigh : End::kLow;
  // `leading` counts the matches at the very end of the list, whose removal leaves no gap.
  uint64_t seen = 0, leading = 0;
  std::vector<std::string> inner;
  list.visit_from_end(from, kSearchedFirst, [&](std::string_view row, std::string_view element) {
    const bool at_end = seen++ == leading;
    if (element != call.argv[3]) return true;
    if (at_end) {
      ++leading;
    } else {
      inner.emplace_back(row);
    }
    return leading + inner.size() != magnitude(count);
  });
  call.count(leading + inner.size());
  if (leading + inner.size() == 0 || !call.ok()) return;
  list.remove_from_end(from, leading);
  list.erase(inner);
  save_list_and_notify(list, "lrem");
}

void run_lpos(Call& call) {
  PositionSearch search;
  if (!parse_lpos_options(call, search)) return;
  List list(call, call.argv[1]);
  if (!list.usable()) return;
  const size_t start = call.reply.size();
  uint64_t seen = 0, matches = 0;
  int64_t answered = 0;
  list.visit_from_end(search.rank < 0 ? End::kHigh : End::kLow, kSearchedFirst,
                      [&](std::string_view, std::string_view element) {
                        ++seen;
                        if (element == call.argv[2] && ++matches >= magnitude(search.rank)) {
                          call.count(search.rank < 0 ? list.size() - seen : seen - 1);
                          if (++answered == search.count.value_or(1)) return false;
                        }
                        return seen != magnitude(search.compared_max);
                      });
  if (search.count) return call.insert_array_header(start, magnitude(answered));
  if (answered == 0) call.reply.null();
}

}  // namespace cairn::server
