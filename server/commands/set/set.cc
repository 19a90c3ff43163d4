// The commands about sets.
#include <algorithm>

#include "server/commands/collection/algebra.h"
#include "server/commands/row_order.h"
#include "server/commands/set/set_commands.h"
#include "server/commands/set/set_rows.h"

namespace cairn::server {
namespace {

void save_set_and_notify(Collection& set, std::string_view event) {
  pack_if_small(set);
  set.save_or_delete_if_empty();
  set.announce(event);
}

void add_or_remove_members(Call& call, bool adding) {
  Collection set(call, call.argv[1], Encoding::kSet);
  if (!set.usable()) return;
  const Argv members = call.argv.subspan(2);
  const RowOrder order = order_of_fields(members);
  uint64_t changed = 0;
  for (size_t i = 0; i < members.size(); ++i) changed += add_or_remove_member(set, members[order[i]], adding);
  if (changed > 0) save_set_and_notify(set, adding ? "sadd" : "srem");
  call.count(changed);
}

void reply_with_all_set_members(Collection& set) {
  set.call().reply.set(set.count);
  visit_set(set, [&](std::string_view member) { return set.call().reply_bulk(member); });
}

// Returns false if the command must stop.
bool combine_sets(Call& call, Algebra algebra, Argv keys, const std::function<bool(std::string_view)>& visit) {
  const Asking asking(call.ctx);
  std::deque<Collection> sets;
  for (const std::string_view key : keys) {
    if (!sets.emplace_back(call, key, Encoding::kSet).pay_for_opening()) return false;
  }
  if (!std::ranges::all_of(sets, &Collection::usable)) return false;
  visit_set_operation_result(algebra, sets,
                             [&](std::string_view member, std::span<SourceValue>) { return visit(member); });
  return call.ok();
}

void answer_combined_sets(Call& call, Algebra algebra) {
  const size_t start = call.reply.size();
  size_t count = 0;
  const auto write = [&](std::string_view member) {
    ++count;
    return call.reply_bulk(member);
  };
  if (!combine_sets(call, algebra, call.argv.subspan(1), write)) return;
  std::string header;
  RespWriter(header, call.reply.proto()).set(count);
  call.reply.buffer().insert(start, header);
}

void store_combined_sets(Call& call, Algebra algebra, std::string_view event) {
  Collection target(call, call.argv[1], Encoding::kSet);
  std::vector<std::string> members;
  const auto collect = [&](std::string_view member) {
    members.emplace_back(member);
    return call.reserve_memory(member.size());
  };
  if (!combine_sets(call, algebra, call.argv.subspan(2), collect)) return;
  target.delete_key_and_reset();
  fill_set(target, members);
  target.save_or_delete_if_empty();
  target.announce_stored(event);
  call.count(members.size());
}

}  // namespace

void run_sadd(Call& call) { add_or_remove_members(call, true); }
void run_srem(Call& call) { add_or_remove_members(call, false); }

void run_scard(Call& call) {
  Collection set(call, call.argv[1], Encoding::kSet);
  if (set.usable()) call.count(set.count);
}

void run_sismember(Call& call) {
  Collection set(call, call.argv[1], Encoding::kSet);
  if (set.usable()) call.count(find_member_value(set, call.argv[2]).has_value());
}

void run_smismember(Call& call) {
  Collection set(call, call.argv[1], Encoding::kSet);
  if (!set.usable()) return;
  call.reply.array(call.argv.size() - 2);
  for (const std::string_view member : call.argv.subspan(2)) call.count(find_member_value(set, member).has_value());
}

void run_smembers(Call& call) {
  Collection set(call, call.argv[1], Encoding::kSet);
  if (set.usable()) reply_with_all_set_members(set);
}

void run_smove(Call& call) {
  Collection from(call, call.argv[1], Encoding::kSet), to(call, call.argv[2], Encoding::kSet);
  const std::string_view member = call.argv[3];
  if (!from.exists()) return call.count(0);
  if (!from.usable() || !to.usable()) return;
  if (call.argv[1] == call.argv[2]) return call.count(find_member_value(from, member).has_value());
  if (!add_or_remove_member(from, member, false)) return call.count(0);
  save_set_and_notify(from, "srem");
  if (add_or_remove_member(to, member, true)) save_set_and_notify(to, "sadd");
  call.count(1);
}

void run_spop(Call& call) {
  if (call.argv.size() > 3) return call.reply.error(kSyntaxError);
  const bool counted = call.argv.size() == 3;
  int64_t count = 1;
  if (counted && !call.parse_integer_at_least(2, 0, count, kMustBePositive)) return;
  Collection set(call, call.argv[1], Encoding::kSet);
  if (!set.usable()) return;
  if (!counted && !set.exists()) return call.reply.null();
  const uint64_t popped = std::min(static_cast<uint64_t>(count), set.count);
  if (counted && popped == set.count) {
    reply_with_all_set_members(set);
    set.delete_key_and_reset();
    if (popped > 0) set.announce("spop");
    return;
  }
  if (counted) call.reply.set(popped);
  pop_random_members(set, popped, [&](std::string_view member) { call.reply_bulk(member); });
  if (popped > 0) save_set_and_notify(set, "spop");
}

void run_srandmember(Call& call) {
  if (call.argv.size() > 3) return call.reply.error(kSyntaxError);
  const bool counted = call.argv.size() == 3;
  int64_t count = 1;
  if (counted && !call.parse_negatable_integer(2, count)) return;
  Collection set(call, call.argv[1], Encoding::kSet);
  if (!set.usable()) return;
  if (!counted && !set.exists()) return call.reply.null();
  const std::vector<uint64_t> places = random_member_indexes(set, count);
  if (counted) call.reply.array(places.size());
  for (const uint64_t place : places) call.reply_bulk(member_at(set, place));
}

void run_sscan(Call& call) { run_sscan_or_zscan(call, Encoding::kSet); }

void run_sunion(Call& call) { answer_combined_sets(call, Algebra::kUnion); }
void run_sinter(Call& call) { answer_combined_sets(call, Algebra::kIntersection); }
void run_sdiff(Call& call) { answer_combined_sets(call, Algebra::kDifference); }
void run_sunionstore(Call& call) { store_combined_sets(call, Algebra::kUnion, "sunionstore"); }
void run_sinterstore(Call& call) { store_combined_sets(call, Algebra::kIntersection, "sinterstore"); }
void run_sdiffstore(Call& call) { store_combined_sets(call, Algebra::kDifference, "sdiffstore"); }

void run_sintercard(Call& call) {
  int64_t number = 0, limit = 0, count = 0;
  if (!call.parse_integer_at_least(1, 1, number, "ERR numkeys should be greater than 0")) return;
  const auto keys = static_cast<size_t>(number);
  if (keys > call.argv.size() - 2) return call.reply.error("ERR Number of keys can't be greater than number of args");
  for (size_t at = 2 + keys; at < call.argv.size(); at += 2) {
    if (!call.is(at, "LIMIT") || at + 1 == call.argv.size()) return call.reply.error(kSyntaxError);
    if (!call.parse_integer_at_least(at + 1, 0, limit, "ERR LIMIT can't be negative")) return;
  }
  const auto tally = [&](std::string_view) { return ++count != limit; };
  if (combine_sets(call, Algebra::kIntersection, call.argv.subspan(2, keys), tally)) call.reply.integer(count);
}

}  // namespace cairn::server
