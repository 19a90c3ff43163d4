// The commands about single members of sorted sets, and about their ends.
#include <algorithm>

#include "server/commands/arguments.h"
#include "server/commands/collection/members.h"
#include "server/commands/info/command_info.h"
#include "server/commands/sorted_set/sorted_set_commands.h"
#include "server/commands/sorted_set/sorted_set_rows.h"

namespace cairn::server {
namespace {

std::string_view zadd_options_error(const AddOptions& options, size_t arguments) {
  if (arguments == 0 || arguments % 2 != 0) return kSyntaxError;
  if (options.only_new && options.only_old) return "ERR XX and NX options at the same time are not compatible";
  if (options.only_new + options.only_higher + options.only_lower > 1) {
    return "ERR GT, LT, and/or NX options at the same time are not compatible";
  }
  return options.increment && arguments > 2 ? "ERR INCR option supports a single increment-element pair" : "";
}

void parse_and_run_zadd(Call& call, AddOptions options) {
  const std::pair<std::string_view, bool*> words[] = {{"NX", &options.only_new},      {"XX", &options.only_old},
                                                      {"GT", &options.only_higher},   {"LT", &options.only_lower},
                                                      {"CH", &options.count_changed}, {"INCR", &options.increment}};
  size_t at = 2;
  for (;; ++at) {
    const auto* word = std::ranges::find_if(words, [&](const auto& option) { return call.is(at, option.first); });
    if (word == std::end(words)) break;
    *word->second = true;
  }
  if (const auto error = zadd_options_error(options, call.argv.size() - at); !error.empty())
    return call.reply.error(error);
  std::vector<std::pair<double, std::string_view>> members;
  for (; at < call.argv.size(); at += 2) {
    if (!parse_score(call.argv[at], members.emplace_back(0, call.argv[at + 1]).first))
      return call.reply.error(kNotAFloat);
  }
  add_scored_members_and_reply(call, options, members);
}

void answer_scores(Call& call, bool as_array) {
  SortedSet set(call, call.argv[1]);
  if (!set.usable()) return;
  if (as_array) call.reply.array(call.argv.size() - 2);
  for (const std::string_view member : call.argv.subspan(2)) {
    const auto score = set.score(member);
    score ? write_score(call, *score) : call.reply.null();
  }
}

void answer_rank(Call& call, End from) {
  const bool scored = call.argv.size() > 3;
  if (call.argv.size() > 4) return call.reply.error(wrong_arity_text(look_up(call.argv)));
  if (scored && !call.is(3, "WITHSCORE")) return call.reply.error(kSyntaxError);
  SortedSet set(call, call.argv[1]);
  if (!set.usable()) return;
  const auto score = set.score(call.argv[2]);
  if (!score) return scored ? call.reply.null_array() : call.reply.null();
  const uint64_t rank = set.rank(encode_score_member_key(*score, call.argv[2]));
  if (scored) call.reply.array(2);
  call.count(from == End::kLow ? rank : set.size() - 1 - rank);
  if (scored) write_score(call, *score);
}

// Pops up to `wanted` members from `end`, and returns their order keys (score and member).
std::vector<std::string> pop_scored_members(SortedSet& set, End end, int64_t wanted) {
  const uint64_t count = std::min(static_cast<uint64_t>(wanted), set.size());
  if (count == 0) return {};
  std::vector<std::string> popped;
  set.visit_order_keys({.from = end, .expected = count}, [&](std::string_view key) {
    popped.emplace_back(key);
    return popped.size() < count && set.rows.call().reserve_memory(key.size());
  });
  2 * count < set.size() ? set.erase(popped) : set.erase_ranks({end == End::kLow ? 0 : set.size() - count, count});
  set.save(end == End::kLow ? "zpopmin" : "zpopmax");
  return popped;
}

void run_zmpop_or_bzmpop(Call& call, bool blocking) {
  const auto parsed = parse_multi_pop(call, blocking, "MIN", "MAX");
  if (!parsed) return;
  pop_from_first<SortedSet>(call, parsed->keys, [&call, pop = *parsed](std::string_view key, SortedSet& set) {
    call.reply.array(2);
    call.reply.bulk(key);
    reply_with_scored_members(call, pop_scored_members(set, pop.end, pop.count), Scores::kPaired);
  });
}

void run_bzpopmin_or_bzpopmax(Call& call, End end) {
  if (!call.check_timeout_argument(call.argv.size() - 1)) return;
  pop_from_first<SortedSet>(call, call.argv.subspan(1, call.argv.size() - 2),
                            [&](std::string_view key, SortedSet& set) {
                              call.reply.array(3);
                              call.reply.bulk(key);
                              for (const std::string& popped : pop_scored_members(set, end, 1))
                                write_member_and_score(call, popped, Scores::kFlat);
                            });
}

void run_zpopmin_or_zpopmax(Call& call, End end) {
  if (call.argv.size() > 3) return call.reply.error(kSyntaxError);
  const bool counted = call.argv.size() == 3;
  int64_t count = 1;
  if (counted && !call.parse_integer_at_least(2, 0, count, kMustBePositive)) return;
  SortedSet set(call, call.argv[1]);
  if (set.usable())
    reply_with_scored_members(call, pop_scored_members(set, end, count),
                              counted ? score_reply_format(call, true) : Scores::kFlat);
}

}  // namespace

void run_zadd(Call& call) { parse_and_run_zadd(call, {}); }
void run_zincrby(Call& call) { parse_and_run_zadd(call, {.increment = true}); }
void run_zscore(Call& call) { answer_scores(call, false); }
void run_zmscore(Call& call) { answer_scores(call, true); }
void run_zrank(Call& call) { answer_rank(call, End::kLow); }
void run_zrevrank(Call& call) { answer_rank(call, End::kHigh); }
void run_zpopmin(Call& call) { run_zpopmin_or_zpopmax(call, End::kLow); }
void run_zpopmax(Call& call) { run_zpopmin_or_zpopmax(call, End::kHigh); }
void run_zmpop(Call& call) { run_zmpop_or_bzmpop(call, false); }
void run_bzmpop(Call& call) { run_zmpop_or_bzmpop(call, true); }
void run_bzpopmin(Call& call) { run_bzpopmin_or_bzpopmax(call, End::kLow); }
void run_bzpopmax(Call& call) { run_bzpopmin_or_bzpopmax(call, End::kHigh); }

void run_zcard(Call& call) {
  SortedSet set(call, call.argv[1]);
  if (set.usable()) call.count(set.size());
}

void run_zrem(Call& call) {
  SortedSet set(call, call.argv[1]);
  if (!set.usable()) return;
  const uint64_t before = set.size();
  for (const std::string_view member : call.argv.subspan(2)) {
    if (const auto score = set.score(member)) set.erase(std::array{encode_score_member_key(*score, member)});
  }
  call.count(before - set.size());
  if (set.size() != before) set.save("zrem");
}

void run_zrandmember(Call& call) {
  const bool counted = call.argv.size() > 2, scored = call.argv.size() > 3;
  int64_t count = 1;
  if (counted && !call.parse_negatable_integer(2, count)) return;
  if (call.argv.size() > 4 || (scored && !call.is(3, "WITHSCORES"))) return call.reply.error(kSyntaxError);
  if (scored && std::abs(count) > kIntegerMax / 2) return call.reply.error("ERR value is out of range");
  SortedSet set(call, call.argv[1]);
  if (!set.usable()) return;
  if (!counted && set.size() == 0) return call.reply.null();
  const Scores scores = score_reply_format(call, scored);
  const std::vector<uint64_t> ranks = random_member_indexes(set.rows, count);
  if (counted) call.reply.array(scored_items(ranks.size(), scores));
  if (ranks.size() * WorkBudget::kSeek < set.size()) {
    for (const uint64_t rank : ranks) write_member_and_score(call, set.order_key_at_rank(rank), scores);
    return;
  }
  std::vector<std::string> all;
  set.visit_order_keys({.expected = set.size()},
                       [&](std::string_view key) { return call.reserve_memory(all.emplace_back(key).size()); });
  for (size_t i = 0; i < ranks.size() && call.ok(); ++i) write_member_and_score(call, all[ranks[i]], scores);
}

void run_zscan(Call& call) {
  run_sscan_or_zscan(call, Encoding::kSortedSet,
                     [](std::string_view score) { return score_text(decode_score_from_key(score)); });
}

}  // namespace cairn::server
