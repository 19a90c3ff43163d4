#include "server/commands/json/matcher.h"

#include <re2/re2.h>

#include <algorithm>
#include <map>
#include <memory>

#include "server/commands/json/comparison.h"
#include "server/commands/options.h"

namespace cairn::server::json {
namespace {

constexpr uint64_t kStepsOfInstruction = 8;

// RE2 expands each class of Unicode, and folds the case of each range letter by letter if a flag asks for that.
uint64_t estimate_regex_compile_steps(std::string_view pattern) {
  constexpr uint64_t kStepsOfPattern = 400, kStepsOfUnicodeClass = 20'000, kStepsOfFoldedRange = 4'000;
  const bool has_flags = pattern.contains("(?");
  uint64_t steps = kStepsOfPattern + kStepsOfInstruction * pattern.size();
  for (; !pattern.empty(); pattern.remove_prefix(1)) {
    if (pattern.starts_with("\\p") || pattern.starts_with("\\P")) steps += kStepsOfUnicodeClass;
    if (has_flags && pattern.starts_with('-')) steps += kStepsOfFoldedRange;
  }
  return steps;
}

using Patterns = std::map<std::string, std::shared_ptr<const RE2>, std::less<>>;
constexpr size_t kPatternsKept = 16;

// An index follows the same path for every document, so each thread keeps its last patterns. That changes no result.
std::shared_ptr<const RE2> compile_regex_cached(std::string_view pattern) {
  thread_local Patterns kept;
  if (const auto known = kept.find(pattern); known != kept.end()) return known->second;
  RE2::Options options;
  options.set_log_errors(false);
  options.set_max_mem(int64_t{1} << 20);
  if (kept.size() == kPatternsKept) kept.clear();
  return kept[std::string(pattern)] = std::make_shared<RE2>(re2::StringPiece(pattern.data(), pattern.size()), options);
}

class Matcher {
 public:
  Matcher(Source& source, const Value& root) : source_(source), root_(root) {}

  // Here and below, false ends the search.
  bool follow(const Value& value, std::span<const Step> steps, const MatchVisit& visit) {
    if (!source_.spend(1)) return false;
    if (steps.empty()) return visit(value, place_);
    if (!value.is_container()) return true;
    const Step& step = steps[0];
    switch (step.kind) {
      case Step::Kind::kNames: return value.kind != Kind::kObject || follow_names(value, steps, visit);
      case Step::Kind::kIndexes: return value.kind != Kind::kArray || follow_indexes(value, steps, visit);
      case Step::Kind::kSlice: return value.kind != Kind::kArray || follow_slice(value, steps, visit);
      case Step::Kind::kDescend:
        if (!follow(value, steps.subspan(1), visit)) return false;
        break;
      case Step::Kind::kAll:
      case Step::Kind::kFilter: break;
    }
    const auto rest = step.kind == Step::Kind::kDescend ? steps : steps.subspan(1);
    for (Items items(source_, value); items.next();) {
      if ((step.kind != Step::Kind::kFilter || holds(step.filter, items.value)) && !enter(items, rest, visit))
        return false;
    }
    return true;
  }

 private:
  using Operator = Expression::Kind;

  bool enter(const Items& item, std::span<const Step> rest, const MatchVisit& visit) {
    place_.push_back(static_cast<uint32_t>(item.index));
    const bool goes_on = follow(item.value, rest, visit);
    place_.pop_back();
    return goes_on;
  }

  bool follow_names(const Value& object, std::span<const Step> steps, const MatchVisit& visit) {
    for (const std::string& name : steps[0].names) {
      if (!source_.spend_on_bytes(name.size())) return false;
      for (Items items(source_, object); items.next();) {
        if (items.name != name) continue;
        if (!enter(items, steps.subspan(1), visit)) return false;
        break;
      }
    }
    return true;
  }

  bool follow_indexes(const Value& array, std::span<const Step> steps, const MatchVisit& visit) {
    for (const int64_t index : steps[0].indexes) {
      if (!source_.spend(1)) return false;
      // An index before the start wraps around to one beyond the end.
      const uint64_t wanted = static_cast<uint64_t>(index) + (index < 0 ? array.count : 0);
      Items items(source_, array, wanted);
      if (items.next() && items.index == wanted && !enter(items, steps.subspan(1), visit)) return false;
    }
    return true;
  }

  bool follow_slice(const Value& array, std::span<const Step> steps, const MatchVisit& visit) {
    const auto count = static_cast<int64_t>(array.count & INT64_MAX);
    const auto within = [count](int64_t index) {
      return static_cast<uint64_t>(std::clamp<int64_t>(index < 0 ? index + count : index, 0, count));
    };
    const Step& slice = steps[0];
    const uint64_t start = within(slice.start.value_or(0)), stop = within(slice.stop.value_or(count));
    if (start >= stop) return true;
    for (Items items(source_, array, start); items.next() && items.index < stop;) {
      const bool named = (items.index - start) % static_cast<uint64_t>(slice.stride) == 0;
      if (named && !enter(items, steps.subspan(1), visit)) return false;
    }
    return true;
  }

  // Counts the values of an operand up to `most`, and gives the last of them.
  size_t find(const Expression& operand, const Value& item, size_t most, Value& found) {
    if (operand.kind == Operator::kLiteral) {
      found = decode_json_value(operand.literal);
      return 1;
    }
    size_t count = 0;
    const auto take = [&](const Value& value, const Place& /*place*/) {
      found = value;
      return ++count < most;
    };
    follow(operand.kind == Operator::kFromRoot ? root_ : item, operand.steps, std::ref(take));
    return count;
  }

  bool holds(const Expression& condition, const Value& item) {
    if (!source_.spend(2)) return false;
    const auto operand_holds = [&](const Expression& operand) { return holds(operand, item); };
    Value found;
    switch (condition.kind) {
      case Operator::kLiteral: return decode_json_value(condition.literal).kind > Kind::kFalse;
      case Operator::kFromItem:
      case Operator::kFromRoot: return find(condition, item, 1, found) == 1;
      case Operator::kNot: return !holds(condition.operands[0], item);
      case Operator::kAll: return std::ranges::all_of(condition.operands, operand_holds);
      case Operator::kAny: return std::ranges::any_of(condition.operands, operand_holds);
      default: return compare(condition, item);
    }
  }

  template <class Test>
  bool has_value_that(const Expression& operand, const Value& item, const Test& test) {
    if (operand.kind == Operator::kLiteral) return test(decode_json_value(operand.literal));
    bool found = false;
    const auto take = [&](const Value& value, const Place& /*place*/) {
      found = test(value);
      return !found;
    };
    follow(operand.kind == Operator::kFromRoot ? root_ : item, operand.steps, std::ref(take));
    return found;
  }

  // An operand without a value differs from everything. `!=` is always the opposite of `==`.
  bool compare(const Expression& condition, const Value& item) {
    const Expression &first = condition.operands[0], &second = condition.operands[1];
    const bool negated = condition.kind == Operator::kUnequal;
    const Operator relation = negated ? Operator::kEqual : condition.kind;
    if (condition.of_any_pair) {
      return negated != has_value_that(first, item, [&](const Value& left) {
               return has_value_that(second, item,
                                     [&](const Value& right) { return apply_comparison(relation, left, right); });
             });
    }
    Value left, right;
    return negated != (find(first, item, 2, left) == 1 && find(second, item, 2, right) == 1 &&
                       apply_comparison(relation, left, right));
  }

  bool apply_comparison(Operator relation, const Value& left, const Value& right) {
    switch (relation) {
      case Operator::kEqual: return are_equal(source_, left, right);
      case Operator::kLess: return compare_json_scalars(source_, left, right) < 0;
      case Operator::kAtMost: return compare_json_scalars(source_, left, right) <= 0;
      case Operator::kGreater: return compare_json_scalars(source_, left, right) > 0;
      case Operator::kAtLeast: return compare_json_scalars(source_, left, right) >= 0;
      default: return left.kind == Kind::kString && right.kind == Kind::kString && has_pattern(left, right);
    }
  }

  bool has_pattern(const Value& string, const Value& pattern) {
    std::string joined_string, joined_pattern;
    const std::string_view text = source_.read_whole_string(string, joined_string),
                           source = source_.read_whole_string(pattern, joined_pattern);
    const RE2* compiled = source_.complete() ? compile(source) : nullptr;
    if (compiled == nullptr) return false;
    // At worst, RE2 runs every instruction for every byte.
    constexpr uint64_t kInstructionsOfStep = 32;
    const uint64_t worst = static_cast<uint64_t>(compiled->ProgramSize()) * (text.size() + 1);
    return source_.spend(4 + worst / kInstructionsOfStep) && RE2::PartialMatch({text.data(), text.size()}, *compiled);
  }

  const RE2* compile(std::string_view pattern) {
    constexpr size_t kPatternBytesMax = 1024;
    if (const auto known = patterns_.find(pattern); known != patterns_.end()) return known->second.get();
    if (pattern.size() > kPatternBytesMax) source_.fail("ERR a pattern may have 1024 bytes");
    if (source_.stopped() || !source_.spend(estimate_regex_compile_steps(pattern))) return nullptr;
    std::shared_ptr<const RE2> compiled = compile_regex_cached(pattern);
    if (!compiled->ok())
      source_.fail("ERR the pattern " + quote_for_error(pattern) +
                   " is invalid: " + quote_for_error(compiled->error()));
    if (!compiled->ok() || !source_.spend(kStepsOfInstruction * static_cast<uint64_t>(compiled->ProgramSize())))
      return nullptr;
    if (patterns_.size() == kPatternsKept) patterns_.clear();
    return patterns_.emplace(pattern, std::move(compiled)).first->second.get();
  }

  Source& source_;
  const Value& root_;
  Place place_{0U};
  Patterns patterns_;  // The patterns whose compilation has been charged to this search.
};

}  // namespace

void visit_matches(Source& source, const Value& root, std::span<const Step> steps, const MatchVisit& visit) {
  Matcher(source, root).follow(root, steps, visit);
}

}  // namespace cairn::server::json
