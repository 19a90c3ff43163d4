#include "server/commands/search/query/plan.h"

#include <algorithm>
#include <bitset>
#include <utility>

#include "base/ascii.h"
#include "server/commands/command.h"
#include "server/commands/search/text.h"

namespace cairn::server::search {
namespace {

constexpr size_t kUsualRows = 10;

std::string_view without_at(std::string_view name) { return name.substr(name.starts_with('@')); }

// Every value gets a slot of its own, also if it takes over the name of another. The last stage is the open one.
class PlanParser {
 public:
  PlanParser(const Definition& index, Words argv) : index_(index), in_(argv, failure_) { plan_.stages.emplace_back(); }

  Result<Plan> parse() {
    const std::string_view command = in_.word();
    in_.word();
    const std::string_view text = in_.word();
    if (equals_ignoring_case(command, "FT.TAGVALS")) {
      tag_values(text);
    } else {
      equals_ignoring_case(command, "FT.AGGREGATE") ? aggregate() : search();
      plan_.query = parse_query(index_, text, options_, failure_);
    }
    if (failure_.failed()) return failure_.error();
    close_rows();
    for (Source& source : plan_.sources) source.early = early_[source.slot];
    return std::move(plan_);
  }

 private:
  Stage& stage() { return plan_.stages.back(); }

  size_t new_slot() {
    failure_.limit(plan_.width + 1, kSlotsMax, "values in a row");
    return failure_.failed() ? 0 : plan_.width++;
  }

  size_t name_slot(std::string_view name, size_t slot) {
    const auto [column, is_new] = column_called_.try_emplace(std::string(name), plan_.columns.size());
    if (is_new) plan_.columns.push_back({std::string(name)});
    return plan_.columns[column->second].slot = slot;
  }

  size_t add_source(Source source) {
    source.slot = new_slot();
    return plan_.sources.emplace_back(std::move(source)).slot;
  }

  // A name of the schema comes before one of the hash.
  size_t load(std::string_view name) {
    const auto field = index_.field_called(name);
    if (!field && name == "__key") return add_source({});
    const bool number = field && index_.fields[*field].type == FieldType::kNumeric && plan_.form != Plan::Form::kSearch;
    return add_source({number ? Source::Kind::kNumber : Source::Kind::kText, 0, field, std::string(name)});
  }

  void load_named(Words names) {
    for (ArgumentReader in(names, failure_); in.more();) {
      const std::string_view word = in.word(), name = plan_.form == Plan::Form::kSearch ? word : without_at(word);
      const size_t slot = load(name);
      name_slot(in.take("AS") ? in.word() : name, slot);
    }
  }

  void load_all() {
    if (!plan_.all_fields) plan_.all_fields = add_source({Source::Kind::kAllFields});
  }

  size_t slot_of(std::string_view name) {
    size_t slot = 0;
    if (const auto column = column_called_.find(name); column != column_called_.end()) {
      slot = plan_.columns[column->second].slot;
    } else if (!plan_.grouped && (plan_.all_fields || name == "__key" || index_.field_called(name))) {
      slot = name_slot(name, load(name));
    } else {
      failure_.fail("ERR the property ", name,
                    plan_.grouped ? " is not in the groups" : " is neither loaded nor in the schema");
    }
    if (plan_.stages.size() == 1) early_[slot] = true;
    return slot;
  }

  // The stages since the last GROUPBY have the same rows.
  void close_rows() {
    for (; closed_stages_ < plan_.stages.size(); ++closed_stages_) plan_.stages[closed_stages_].width = plan_.width;
  }

  std::optional<size_t> field_called(std::string_view name) {
    const auto field = index_.field_called(without_at(name));
    if (!field) failure_.fail("Unknown field ", name);
    return field;
  }

  bool read_common_option() {
    if (in_.take("PARAMS")) {
      for (ArgumentReader in(in_.list(), failure_); in.more();) {
        const std::string_view name = in.word();
        if (!options_.params.emplace(name, in.word()).second)
          failure_.fail("ERR the parameter ", name, " is given twice");
      }
    } else if (in_.take("DIALECT")) {
      options_.dialect = in_.count();
      if (options_.dialect < 1 || options_.dialect > 4) failure_.fail("ERR DIALECT is a number from 1 to 4");
    } else if (in_.take("TIMEOUT")) {
      plan_.timeout_ms = std::min<uint64_t>(in_.count(), UINT32_MAX);
    } else if (in_.take("BYSCAN")) {
      plan_.by_scan = true;
    } else if (in_.take("NOSTOPWORDS")) {
      options_.keep_stop_words = true;
    } else if (in_.take("LANGUAGE")) {
      in_.word();
    } else {
      return in_.take_any({"VERBATIM", "WITHCOUNT", "WITHOUTCOUNT"});
    }
    return true;
  }

  void reject() {
    in_.reject({"WITHSCORES", "ADDSCORES", "EXPLAINSCORE", "SCORER", "SLOP", "INORDER", "HIGHLIGHT", "SUMMARIZE",
                "WITHPAYLOADS", "PAYLOAD", "EXPANDER", "WITHCURSOR", "WITHSCHEMA"});
  }

  void read_limit() {
    const uint64_t offset = in_.count(), count = in_.count();
    failure_.limit(offset + count, kRowsMax, "rows up to the end of a LIMIT");
    stage().from = offset;
    stage().to = count == 0 ? 0 : offset + count;
  }

  void tag_values(std::string_view name) {
    plan_.form = Plan::Form::kTagValues;
    const auto field = field_called(name);
    if (!field) return;
    if (index_.fields[*field].type != FieldType::kTag) failure_.fail("ERR the field ", name, " is not a TAG field");
    if (index_.fields[*field].no_index) plan_.query.kind = Clause::Kind::kEither;
    if (in_.more()) in_.reject();
    stage() = {.by = {{add_source({Source::Kind::kTags, 0, field})}}, .groups = true};
    early_[0] = true;
  }

  void search() {
    add_source({});
    new_slot();
    stage().to = kUsualRows;
    std::optional<Words> returned;
    while (in_.more()) {
      if (in_.take("NOCONTENT")) {
        plan_.with_content = false;
      } else if (in_.take("WITHSORTKEYS")) {
        plan_.with_sort_keys = true;
      } else if (in_.take("RETURN")) {
        returned = in_.list();
      } else if (in_.take("LIMIT")) {
        read_limit();
      } else if (in_.take("SORTBY")) {
        sort_hits();
      } else if (in_.take("FILTER")) {
        options_.filters.push_back(in_.words(3));
      } else if (in_.take("GEOFILTER")) {
        options_.filters.push_back(in_.words(5));
      } else if (in_.take("INKEYS")) {
        const Words given = in_.list();
        auto& keys = plan_.keys.emplace(given.begin(), given.end());
        std::sort(keys.begin(), keys.end());
        keys.erase(std::unique(keys.begin(), keys.end()), keys.end());
      } else if (in_.take("INFIELDS")) {
        const Words names = in_.list();
        options_.text_fields = names.empty() ? ~uint64_t{0} : 0;
        for (const std::string_view name : names) options_.text_fields |= uint64_t{1} << field_called(name).value_or(0);
      } else if (!read_common_option()) {
        reject();
      }
    }
    if (returned && returned->empty()) plan_.with_content = false;
    if (plan_.with_content) returned ? load_named(*returned) : load_all();
  }

  void sort_hits() {
    if (!stage().by.empty()) failure_.fail("ERR FT.SEARCH takes one SORTBY");
    const auto number = field_called(in_.word());
    if (!number) return;
    const Field& field = index_.fields[*number];
    const auto kind = field.type == FieldType::kNumeric            ? Source::Kind::kNumber
                      : field.unnormalized || field.case_sensitive ? Source::Kind::kText
                                                                   : Source::Kind::kFolded;
    plan_.sources.push_back({kind, Plan::kSortSlot, number});
    early_[Plan::kSortSlot] = true;
    stage().by = {{Plan::kSortSlot, in_.take_descending()}};
  }

  void aggregate() {
    plan_.form = Plan::Form::kAggregate;
    for (size_t steps = 0; in_.more();) {
      if (read_step()) {
        failure_.limit(++steps, kStepsMax, "steps in the pipeline");
      } else if (in_.take("SCORER")) {
        in_.word();  // redis-py always sends it. It matters only with ADDSCORES.
      } else if (!read_common_option()) {
        reject();
      }
    }
    if (plan_.stages.size() > 1 && stage().steps.empty()) plan_.stages.pop_back();
    for (Stage& each : plan_.stages)
      for (Step& step : each.steps) step.expression.bind(options_.params, failure_);
  }

  bool read_step() {
    const auto expression = [this](std::string_view text) {
      return Expression::parse(
          text, [this](std::string_view name) { return slot_of(name); }, failure_);
    };
    if (in_.take("LOAD")) {
      if (plan_.grouped) failure_.fail("ERR LOAD must come before GROUPBY");
      in_.take("*") ? load_all() : load_named(in_.list());
    } else if (in_.take("APPLY")) {
      const std::string_view text = in_.word();
      stage().steps.push_back({expression(text), name_slot(in_.take("AS") ? in_.word() : text, new_slot())});
    } else if (in_.take("FILTER")) {
      stage().steps.push_back({expression(in_.word()), std::nullopt});
    } else if (in_.take("SORTBY")) {
      sort_rows();
    } else if (in_.take("LIMIT")) {
      read_limit();
      if (sorting_) plan_.stages[*sorting_].to = stage().filters() ? Stage::kAll : stage().to;
      lone_limit_ = !std::exchange(sorting_, std::nullopt);
      plan_.stages.emplace_back();
    } else if (in_.take("GROUPBY")) {
      group();
    } else {
      return false;
    }
    return true;
  }

  Words step_arguments() {
    const Words arguments = in_.list();
    failure_.limit(arguments.size(), kStepArgumentsMax, "arguments of a step");
    return arguments;
  }

  std::vector<SortKey> sort_keys(ArgumentReader& in) {
    std::vector<SortKey> keys;
    while (in.more()) keys.push_back({slot_of(without_at(in.word())), in.take_descending()});
    return keys;
  }

  void sort_rows() {
    // As in RediSearch, a LIMIT right before it counts as one behind it.
    const bool limited = std::exchange(lone_limit_, false) && stage().steps.empty();
    if (limited) plan_.stages.pop_back();
    const Words arguments = step_arguments();
    // node-redis counts MAX and its number among the arguments.
    const bool inside = arguments.size() > 2 && ascii_lower(arguments[arguments.size() - 2]) == "max";
    ArgumentReader keys(arguments.first(arguments.size() - (inside ? 2 : 0)), failure_);
    stage().by = sort_keys(keys);
    ArgumentReader last(arguments.last(inside ? 1 : 0), failure_);
    const uint64_t most = inside ? last.count() : in_.take("MAX") ? in_.count() : 0;
    failure_.limit(most, kRowsMax, "rows in the MAX of a SORTBY");
    if (!limited) stage().to = most > 0 ? most : kUsualRows;
    sorting_ = limited ? std::nullopt : std::optional(plan_.stages.size() - 1);
    plan_.stages.emplace_back();
  }

  void group() {
    std::vector<std::string> names;
    for (const std::string_view name : step_arguments())
      stage().by.push_back({slot_of(names.emplace_back(without_at(name)))});
    while (in_.take("REDUCE")) {
      const std::string_view function = in_.word();
      const Words arguments = step_arguments();
      stage().reducers.push_back(reducer(function, arguments));
      failure_.limit(stage().reducers.size(), kStepArgumentsMax, "reducers in a GROUPBY");
      std::string usual = std::string("__generated_alias").append(function);
      for (const std::string_view& word : arguments)
        usual.append(&word == arguments.data() ? "" : ",").append(without_at(word));
      names.push_back(in_.take("AS") ? std::string(in_.word()) : ascii_lower(usual));
    }
    stage().groups = plan_.grouped = true;
    close_rows();
    plan_.stages.emplace_back();
    plan_.width = 0;
    plan_.columns.clear();
    column_called_.clear();
    plan_.all_fields = sorting_ = std::nullopt;
    lone_limit_ = false;
    for (const std::string& name : names) name_slot(name, new_slot());
  }

  Reducer reducer(std::string_view function, Words arguments) {
    using enum Reducer::Kind;
    constexpr std::pair<std::string_view, Reducer::Kind> kKnown[] = {{"COUNT", kCount},
                                                                     {"COUNT_DISTINCT", kCountDistinct},
                                                                     {"COUNT_DISTINCTISH", kCountDistinct},
                                                                     {"TOLIST", kToList},
                                                                     {"SUM", kSum},
                                                                     {"AVG", kAvg},
                                                                     {"STDDEV", kStddev},
                                                                     {"MIN", kMin},
                                                                     {"MAX", kMax},
                                                                     {"QUANTILE", kQuantile},
                                                                     {"FIRST_VALUE", kFirstValue}};
    const auto* known =
        std::ranges::find_if(kKnown, [&](const auto& each) { return equals_ignoring_case(function, each.first); });
    if (known == std::end(kKnown)) {
      ArgumentReader({&function, 1}, failure_).reject({"RANDOM_SAMPLE", "COLLECT", "HLL", "HLL_SUM"});
      return {};
    }
    Reducer made{known->second};
    if (arguments.size() < (made.kind == kCount ? 0U : made.kind == kQuantile ? 2U : 1U))
      failure_.fail("ERR wrong number of arguments for ", function);
    ArgumentReader in(arguments, failure_);
    if (made.kind != kCount) made.slot = slot_of(without_at(in.word()));
    if (made.kind == kQuantile) made.quantile = in.number();
    if (made.quantile < 0 || made.quantile > 1) failure_.fail("ERR a QUANTILE is a number from 0 to 1");
    if (made.kind == kFirstValue && in.take("BY")) made.by = sort_keys(in);
    if (in.more()) failure_.fail("ERR wrong number of arguments for ", function);
    return made;
  }

  const Definition& index_;
  Failure failure_;
  ArgumentReader in_;
  QueryOptions options_;
  Plan plan_;
  std::map<std::string, size_t, std::less<>> column_called_;
  std::bitset<kSlotsMax> early_;
  size_t closed_stages_ = 0;
  std::optional<size_t> sorting_;  // the stage of a SORTBY that has no LIMIT yet
  bool lone_limit_ = false;        // The stage before the open one is a LIMIT that had no SORTBY.
};

}  // namespace

bool Stage::filters() const {
  return std::ranges::any_of(steps, [](const Step& step) { return !step.slot; });
}

Result<Plan> parse_plan(const Definition& index, Words argv) { return PlanParser(index, argv).parse(); }

}  // namespace cairn::server::search
