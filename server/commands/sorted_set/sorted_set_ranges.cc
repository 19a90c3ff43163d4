// The commands about ranges of sorted sets: by rank, by score and by member.
#include <algorithm>
#include <cmath>

#include "server/commands/sorted_set/sorted_set_commands.h"
#include "server/commands/sorted_set/sorted_set_rows.h"

namespace cairn::server {
namespace {
constexpr uint64_t kRangeRowsAtFirst = 1024;

enum class By : uint8_t { kRank, kScore, kMember };

struct RangeQuery {
  std::optional<By> by = {};  // without a value, options may choose
  std::optional<End> from = {};
  size_t key_at = 1;
  bool scored = false;
  int64_t offset = 0, limit = -1;
  int64_t start = 0, stop = 0;          // by rank
  Interval keys = {};                   // by score
  std::string_view min = {}, max = {};  // by member
};

bool parse_score_bound(std::string_view text, End end, std::string& bound) {
  const bool open = text.starts_with('(');
  const std::string terminated(text.substr(open ? 1 : 0));
  char* rest = nullptr;
  const double score = std::strtod(terminated.c_str(), &rest);
  if (*rest != '\0' || std::isnan(score)) return false;
  Interval equal = interval_with_prefix(encode_score_member_key(score));
  bound = std::move(open == (end == End::kLow) ? equal.to : equal.from);
  return true;
}

bool is_valid_lex_bound(std::string_view text) {
  return text.starts_with('(') || text.starts_with('[') || until_zero(text) == "-" || until_zero(text) == "+";
}

std::string order_key_for_lex_bound(std::string_view text, End end, double score) {
  if (text[0] == '-') return {};
  if (text[0] == '+') return std::string(CountedTree::kAboveAll);
  const std::string key = encode_score_member_key(score, text.substr(1));
  return (text[0] == '(') == (end == End::kLow) ? next_name(key) : key;
}

// Whether the member lies in front of the place that a bound names.
bool precedes_lex_bound(std::string_view member, std::string_view bound, End end) {
  if (bound[0] == '-' || bound[0] == '+') return bound[0] == '+';
  return (bound[0] == '(') == (end == End::kLow) ? member <= bound.substr(1) : member < bound.substr(1);
}

// The same as order_key_for_lex_bound(), for scores that rise with the names. A search by rank finds the place.
std::string binary_search_lex_bound(SortedSet& set, std::string_view text, End end) {
  if (text[0] == '-' || text[0] == '+') return order_key_for_lex_bound(text, end, 0);
  std::string bound(CountedTree::kAboveAll);
  for (uint64_t low = 0, high = set.size(); low < high && set.rows.call().ok();) {
    const uint64_t middle = low + (high - low) / 2;
    std::string key = set.order_key_at_rank(middle);
    if (precedes_lex_bound(member_of(key), text, end)) {
      low = middle + 1;
    } else {
      high = middle;
      bound = std::move(key);
    }
  }
  return bound;
}

bool parse_range_bounds(Call& call, RangeQuery& query) {
  const size_t at = query.key_at + 1;
  if (query.by == By::kRank)
    return call.parse_integer_argument(at, query.start) && call.parse_integer_argument(at + 1, query.stop);
  query.min = call.argv[at];
  query.max = call.argv[at + 1];
  if (query.from == End::kHigh) std::swap(query.min, query.max);
  if (query.by == By::kMember) {
    return (is_valid_lex_bound(query.min) && is_valid_lex_bound(query.max)) ||
           call.reject_with_error("ERR min or max not valid string range item");
  }
  return (parse_score_bound(query.min, End::kLow, query.keys.from) &&
          parse_score_bound(query.max, End::kHigh, query.keys.to)) ||
         call.reject_with_error("ERR min or max is not a float");
}

bool parse_range_query(Call& call, RangeQuery& query) {
  for (size_t at = query.key_at + 3; at < call.argv.size(); ++at) {
    if (query.key_at == 1 && call.is(at, "WITHSCORES")) {
      query.scored = true;
    } else if (call.is(at, "LIMIT") && at + 2 < call.argv.size()) {
      if (!call.parse_integer_argument(at + 1, query.offset) || !call.parse_integer_argument(at + 2, query.limit))
        return false;
      at += 2;
    } else if (!query.from && call.is(at, "REV")) {
      query.from = End::kHigh;
    } else if (!query.by && (call.is(at, "BYLEX") || call.is(at, "BYSCORE"))) {
      query.by = call.is(at, "BYLEX") ? By::kMember : By::kScore;
    } else {
      return call.reject_with_error(kSyntaxError);
    }
  }
  query.by = query.by.value_or(By::kRank);
  query.from = query.from.value_or(End::kLow);
  if (query.limit != -1 && query.by == By::kRank) {
    return call.reject_with_error(
        "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX");
  }
  if (query.scored && query.by == By::kMember) {
    return call.reject_with_error("ERR syntax error, WITHSCORES not supported in combination with BYLEX");
  }
  return parse_range_bounds(call, query);
}

bool all_scores_are_equal(SortedSet& set) {
  return set.size() < 2 || decode_score_from_key(set.order_key_at_rank(0)) ==
                               decode_score_from_key(set.order_key_at_rank(set.size() - 1));
}

// A range by member has a meaning only if the order of the names is that of the set.
Interval order_key_interval_of_query(SortedSet& set, const RangeQuery& query) {
  if (query.by == By::kScore) return query.keys;
  if (query.by == By::kRank || set.size() == 0) return {"", std::string(CountedTree::kAboveAll)};
  if (!all_scores_are_equal(set))
    return {binary_search_lex_bound(set, query.min, End::kLow), binary_search_lex_bound(set, query.max, End::kHigh)};
  const double score = decode_score_from_key(set.order_key_at_rank(0));
  return {order_key_for_lex_bound(query.min, End::kLow, score), order_key_for_lex_bound(query.max, End::kHigh, score)};
}

Slice rank_range_of_query(SortedSet& set, const RangeQuery& query) {
  if (query.by == By::kRank) return normalize_redis_index_range(query.start, query.stop, set.size());
  const Interval keys = order_key_interval_of_query(set, query);
  if (keys.from >= keys.to) return {};
  const uint64_t first = set.rank(keys.from), behind = set.rank(keys.to);
  return set.rows.call().ok() ? Slice{first, behind - first} : Slice();
}

// With unequal scores, members outside a lexicographic range can lie between its ends. This detects them.
bool is_outside_lex_range(std::string_view key, const RangeQuery& query) {
  return query.by == By::kMember && (precedes_lex_bound(member_of(key), query.min, End::kLow) ||
                                     !precedes_lex_bound(member_of(key), query.max, End::kHigh));
}

void visit_range(SortedSet& set, const RangeQuery& query, const auto& visit) {
  // Negative numbers become huge: such an offset leaves nothing, and such a limit is none.
  Slice slice{static_cast<uint64_t>(query.offset), static_cast<uint64_t>(query.limit)};
  if (query.by == By::kRank) slice = normalize_redis_index_range(query.start, query.stop, set.size());
  if (slice.count == 0) return;
  const Interval keys = order_key_interval_of_query(set, query);
  if (!set.rows.call().ok()) return;
  set.visit_order_keys(
      {keys.from, keys.to, *query.from, slice.first, std::min(slice.count, kRangeRowsAtFirst)},
      [&](std::string_view key) { return is_outside_lex_range(key, query) || (visit(key) && --slice.count > 0); });
}

std::vector<std::string> collect_order_keys_in_range(SortedSet& set, const RangeQuery& query) {
  std::vector<std::string> keys;
  visit_range(set, query, [&](std::string_view key) {
    keys.emplace_back(key);
    return set.rows.call().reserve_memory(key.size());
  });
  return keys;
}

void answer_range(Call& call, RangeQuery query) {
  if (!parse_range_query(call, query)) return;
  SortedSet set(call, call.argv[1]);
  if (!set.usable()) return;
  const Scores scores = score_reply_format(call, query.scored);
  const size_t start = call.reply.size();
  size_t count = 0;
  visit_range(set, query, [&](std::string_view key) {
    ++count;
    return write_member_and_score(call, key, scores);
  });
  call.insert_array_header(start, scored_items(count, scores));
}

void count_range(Call& call, RangeQuery query) {
  if (!parse_range_query(call, query)) return;
  SortedSet set(call, call.argv[1]);
  if (!set.usable()) return;
  call.count(rank_range_of_query(set, query).count);
}

void remove_range(Call& call, RangeQuery query, std::string_view event) {
  if (!parse_range_query(call, query)) return;
  SortedSet set(call, call.argv[1]);
  if (!set.usable()) return;
  const uint64_t before = set.size();
  if (query.by == By::kMember && !all_scores_are_equal(set)) {
    const std::vector<std::string> keys = collect_order_keys_in_range(set, query);
    if (!keys.empty() && call.ok()) set.erase(keys);
  } else if (const Slice ranks = rank_range_of_query(set, query); ranks.count > 0 && call.ok()) {
    set.erase_ranks(ranks);
  }
  call.count(before - set.size());
  if (set.size() != before) set.save(event);
}
}  // namespace

void run_zrange(Call& call) { answer_range(call, {}); }
void run_zrevrange(Call& call) { answer_range(call, {By::kRank, End::kHigh}); }
void run_zrangebyscore(Call& call) { answer_range(call, {By::kScore, End::kLow}); }
void run_zrevrangebyscore(Call& call) { answer_range(call, {By::kScore, End::kHigh}); }
void run_zrangebylex(Call& call) { answer_range(call, {By::kMember, End::kLow}); }
void run_zrevrangebylex(Call& call) { answer_range(call, {By::kMember, End::kHigh}); }
void run_zcount(Call& call) { count_range(call, {By::kScore}); }
void run_zlexcount(Call& call) { count_range(call, {By::kMember}); }
void run_zremrangebyrank(Call& call) { remove_range(call, {By::kRank}, "zremrangebyrank"); }
void run_zremrangebyscore(Call& call) { remove_range(call, {By::kScore}, "zremrangebyscore"); }
void run_zremrangebylex(Call& call) { remove_range(call, {By::kMember}, "zremrangebylex"); }

void run_zrangestore(Call& call) {
  RangeQuery query{.key_at = 2};
  if (!parse_range_query(call, query)) return;
  const Asking asking(call.ctx);
  SortedSet set(call, call.argv[2]);
  if (set.usable())
    store_sorted_set_and_reply(call, call.argv[1], collect_order_keys_in_range(set, query), "zrangestore");
}

}  // namespace cairn::server
