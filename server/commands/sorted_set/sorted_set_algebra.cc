// Unions, intersections and differences of sorted sets. A member of a plain set has the score 1.
#include <algorithm>
#include <cmath>

#include "base/ascii.h"
#include "server/commands/collection/algebra.h"
#include "server/commands/sorted_set/sorted_set_commands.h"
#include "server/commands/sorted_set/sorted_set_rows.h"

namespace cairn::server {
namespace {

enum class Wanted : uint8_t { kMembers, kStore, kCount };

class ScoredAlgebra {
 public:
  ScoredAlgebra(Call& call, Algebra algebra, Wanted wanted)
      : call_(call), algebra_(algebra), wanted_(wanted), at_(wanted == Wanted::kStore ? 2 : 1) {}

  void run() {
    if (!open_sources()) return;
    while (at_ < call_.argv.size()) {
      if (!parse_option()) return;
    }
    // A union is at least as large as each source, so a long one leaves the event loop before it has cost much there.
    const uint64_t least =
        algebra_ == Algebra::kUnion ? std::ranges::max_element(sources_, {}, &Collection::count)->count : 0;
    if (!call_.expect(least * (wanted_ == Wanted::kStore ? 2 : 1) * (WorkBudget::kRow + 1))) return;
    std::vector<std::string> keys;
    int64_t count = 0;
    visit_set_operation_result(algebra_, sources_, [&](std::string_view member, std::span<SourceValue> values) {
      if (wanted_ == Wanted::kCount) return ++count != limit_;
      keys.push_back(encode_score_member_key(aggregate(values), member));
      return call_.spend(WorkBudget::kRow) && call_.reserve_memory(member.size());
    });
    if (wanted_ == Wanted::kCount) return call_.reply.integer(count);
    std::ranges::sort(keys);
    if (wanted_ == Wanted::kStore) return store_sorted_set_and_reply(call_, call_.argv[1], keys, store_event());
    reply_with_scored_members(call_, keys, score_reply_format(call_, scored_));
  }

 private:
  enum class Aggregate : uint8_t { kSum, kMin, kMax, kCount };

  std::string_view store_event() const {
    if (algebra_ == Algebra::kDifference) return "zdiffstore";
    return algebra_ == Algebra::kUnion ? "zunionstore" : "zinterstore";
  }

  bool open_sources() {
    const Asking asking(call_.ctx);
    int64_t keys = 0;
    if (!call_.parse_integer_argument(at_++, keys)) return false;
    if (keys < 1)
      return call_.reject_with_error("ERR at least 1 input key is needed for '" + ascii_lower(call_.argv[0]) +
                                     "' command");
    if (static_cast<size_t>(keys) > call_.argv.size() - at_) return call_.reject_with_error(kSyntaxError);
    for (; keys > 0; --keys, ++at_) {
      if (sources_.emplace_back(call_, call_.argv[at_], Encoding::kSortedSet).wrong_type()) {
        sources_.pop_back();
        sources_.emplace_back(call_, call_.argv[at_], Encoding::kSet);
      }
      if (!sources_.back().pay_for_opening()) return false;
    }
    weights_.assign(sources_.size(), 1);
    return std::ranges::all_of(sources_, &Collection::usable);
  }

  bool parse_option() {
    const size_t word = at_++, left = call_.argv.size() - at_;
    const bool weighs = algebra_ != Algebra::kDifference && wanted_ != Wanted::kCount;
    if (weighs && left >= weights_.size() && call_.is(word, "WEIGHTS")) {
      for (double& weight : weights_) {
        if (!parse_score(call_.argv[at_++], weight)) return call_.reject_with_error("ERR weight value is not a float");
      }
      return true;
    }
    if (weighs && call_.is(word, "AGGREGATE")) {
      const size_t name = at_++;
      if (call_.is(name, "COUNT")) {
        aggregate_ = Aggregate::kCount;
        return true;
      }
      aggregate_ = call_.is(name, "MIN") ? Aggregate::kMin : call_.is(name, "MAX") ? Aggregate::kMax : Aggregate::kSum;
      return aggregate_ != Aggregate::kSum || call_.is(name, "SUM") || call_.reject_with_error(kSyntaxError);
    }
    if (wanted_ == Wanted::kCount && left > 0 && call_.is(word, "LIMIT")) {
      return call_.parse_integer_at_least(at_++, 0, limit_, "ERR LIMIT can't be negative");
    }
    scored_ = wanted_ == Wanted::kMembers && call_.is(word, "WITHSCORES");
    return scored_ || call_.reject_with_error(kSyntaxError);
  }

  // Rounding and infinities make the order matter. Redis begins with the smallest source.
  double aggregate(std::span<SourceValue> values) const {
    std::ranges::sort(values, {},
                      [&](const SourceValue& of) { return std::pair(sources_[of.source].count, of.source); });
    const auto number = [](double score) { return std::isnan(score) ? 0 : score; };
    std::optional<double> total;
    for (const auto& [i, value] : values) {
      const bool counts_one = aggregate_ == Aggregate::kCount || sources_[i].encoding() == Encoding::kSet;
      double score = weights_[i] * (counts_one ? 1 : decode_score_from_key(value));
      if (!total || algebra_ == Algebra::kUnion) score = number(score);
      if (!total) {
        total = score;
      } else if (aggregate_ == Aggregate::kSum || aggregate_ == Aggregate::kCount) {
        total = number(*total + score);
      } else {
        total = aggregate_ == Aggregate::kMin ? std::fmin(*total, score) : std::fmax(*total, score);
      }
    }
    return total.value_or(0);
  }

  Call& call_;
  const Algebra algebra_;
  const Wanted wanted_;
  size_t at_;  // the next argument
  std::deque<Collection> sources_;
  std::vector<double> weights_;
  Aggregate aggregate_ = Aggregate::kSum;
  int64_t limit_ = 0;
  bool scored_ = false;
};

}  // namespace

void run_zunion(Call& call) { ScoredAlgebra(call, Algebra::kUnion, Wanted::kMembers).run(); }
void run_zinter(Call& call) { ScoredAlgebra(call, Algebra::kIntersection, Wanted::kMembers).run(); }
void run_zdiff(Call& call) { ScoredAlgebra(call, Algebra::kDifference, Wanted::kMembers).run(); }
void run_zunionstore(Call& call) { ScoredAlgebra(call, Algebra::kUnion, Wanted::kStore).run(); }
void run_zinterstore(Call& call) { ScoredAlgebra(call, Algebra::kIntersection, Wanted::kStore).run(); }
void run_zdiffstore(Call& call) { ScoredAlgebra(call, Algebra::kDifference, Wanted::kStore).run(); }
void run_zintercard(Call& call) { ScoredAlgebra(call, Algebra::kIntersection, Wanted::kCount).run(); }

}  // namespace cairn::server
