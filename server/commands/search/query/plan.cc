#include "server/commands/search/query/plan.h"

#include <algorithm>
#include <bitset>
#include <utility>

#include "base/ascii.h"
#include "server/commands/command.h"
#include "server/commands/search/json_access.h"
#include "server/commands/search/text.h"

namespace cairn::server::search {
namespace {

constexpr size_t kUsualRows = 10;

std::string_view strip_leading_at_sign(std::string_view name) { return name.substr(name.starts_with('@')); }

// Every value gets a slot of its own, also if it takes over the name of another. The last stage is the open one.
class PlanParser {
 public:
  PlanParser(const Definition& index, Words argv) : index_(index), in_(argv, failure_) { plan_.stages.emplace_back(); }

  // The query needs PARAMS and other options, but options may use the names of the query's distances. So where a query
  // may name some, a first parser reads the options only for the query's sake.
  static Result<Plan> parse(const Definition& index, Words argv) {
    PlanParser parser(index, argv);
    if (argv.size() > 2 && argv[2].contains("=>") && !equals_ignoring_case(argv[0], "FT.TAGVALS")) {
      PlanParser first(index, argv);
      first.takes_any_name_ = true;
      first.read_command();
      if (first.failure_.failed()) return first.failure_.error();
      parser.query_ = std::move(first.query_);
    }
    parser.read_command();
    return parser.finish();
  }

 private:
  using Self = PlanParser;

  static void change_nothing(Self& /*self*/) {}

  void read_command() {
    const std::string_view command = in_.read_word();
    in_.read_word();
    const std::string_view text = in_.read_word();
    if (equals_ignoring_case(command, "FT.TAGVALS")) return tag_values(text);
    equals_ignoring_case(command, "FT.AGGREGATE") ? aggregate() : search();
    if (!query_) query_ = parse_query(index_, text, options_, failure_);
  }

  Result<Plan> finish() {
    if (plan_.with_scores && !plan_.nearest) failure_.fail_as_unsupported("WITHSCORES without KNN");
    if (failure_.failed()) return failure_.error();
    if (query_) plan_.query = std::move(query_->clause);
    close_rows();
    for (Source& source : plan_.sources) {
      source.early = early_[source.slot];
      // From DIALECT 3 on a path shows all its matches, unless a step computes with its value.
      if (options_.dialect >= 3 && source.path != nullptr && !computed_with_[source.slot])
        source.kind = Source::Kind::kAllMatches;
    }
    return std::move(plan_);
  }

  Stage& stage() { return plan_.stages.back(); }

  size_t new_slot() {
    failure_.fail_if_over_limit(plan_.width + 1, kSlotsMax, "values in a row");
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

  // Gives each distance of the query a slot. KNN is a stage of its own, before all that the command's options make.
  void add_distances() {
    if (!query_) return;
    size_t slot = 0;
    for (const auto& [name, vector] : query_->distances)
      slot = distance_called_[name] = add_source({.kind = Source::Kind::kDistance, .vector = vector});
    if (!query_->nearest) return;
    plan_.nearest = query_->distances.back().vector;
    early_[slot] = true;
    stage() = {.by = {{slot}}, .to = *query_->nearest};
    plan_.stages.emplace_back();
  }

  void show_distances() {
    for (const auto& [name, slot] : distance_called_) name_slot(name, slot);
  }

  // A field of the schema takes precedence over a hash field of the same name.
  size_t load(std::string_view name) {
    if (const auto distance = distance_called_.find(name); distance != distance_called_.end()) return distance->second;
    const auto field = index_.find_field_by_alias(name);
    if (!field && name == "__key") return add_source({});
    const bool number = field && index_.fields[*field].type == FieldType::kNumeric && plan_.form != Plan::Form::kSearch;
    const auto as_written = index_.on_json ? Source::Kind::kFirstMatch : Source::Kind::kText;
    Source source{number ? Source::Kind::kNumber : as_written, 0, field, std::string(name)};
    if (index_.on_json) source.path = field ? index_.fields[*field].path : path_in(name);
    return add_source(std::move(source));
  }

  std::shared_ptr<const JsonPath> path_in(std::string_view name) {
    if (!name.starts_with('$')) return nullptr;
    Result<json::Path> path = json::Path::parse(name);
    if (path) return std::make_shared<const JsonPath>(JsonPath{std::move(path->steps)});
    failure_.fail(path.error().message);
    return nullptr;
  }

  void load_named(Words names) {
    for (ArgumentReader in(names, failure_); in.more();) {
      const std::string_view word = in.read_word(),
                             name = plan_.form == Plan::Form::kSearch ? word : strip_leading_at_sign(word);
      const size_t slot = load(name);
      name_slot(in.try_consume("AS") ? in.read_word() : name, slot);
    }
  }

  void load_all() {
    if (index_.on_json) {
      name_slot("$", load("$"));
    } else if (!plan_.all_fields) {
      plan_.all_fields = add_source({Source::Kind::kAllFields});
    }
  }

  size_t slot_of(std::string_view name) {
    size_t slot = 0;
    if (const auto column = column_called_.find(name); column != column_called_.end()) {
      slot = plan_.columns[column->second].slot;
    } else if (!plan_.grouped && (plan_.all_fields || name == "__key" || index_.find_field_by_alias(name))) {
      slot = name_slot(name, load(name));
    } else if (!takes_any_name_) {
      failure_.fail("ERR the property ", name,
                    plan_.grouped ? " is not in the groups" : " is neither loaded nor in the schema");
    }
    if (plan_.stages.size() == 1) early_[slot] = true;
    if (!plan_.grouped) computed_with_[slot] = true;
    return slot;
  }

  // The stages since the last GROUPBY have the same rows.
  void close_rows() {
    for (; closed_stages_ < plan_.stages.size(); ++closed_stages_) plan_.stages[closed_stages_].width = plan_.width;
  }

  std::optional<size_t> field_called(std::string_view name) {
    const auto field = index_.find_field_by_alias(strip_leading_at_sign(name));
    if (!field) failure_.fail("Unknown field ", name);
    return field;
  }

  void read_common_option() {
    static constexpr Option<Self> kOptions[] = {
        {"PARAMS", [](Self& self) { self.read_parameters(); }},
        {"DIALECT", [](Self& self) { self.read_dialect(); }},
        {"TIMEOUT", [](Self& self) { self.plan_.timeout_ms = std::min<uint64_t>(self.in_.read_count(), UINT32_MAX); }},
        {"BYSCAN", [](Self& self) { self.plan_.by_scan = true; }},
        {"NOSTOPWORDS", [](Self& self) { self.options_.keep_stop_words = true; }},
        {"LANGUAGE", [](Self& self) { self.in_.read_word(); }},
        {"VERBATIM", change_nothing},
        {"WITHCOUNT", change_nothing},
        {"WITHOUTCOUNT", change_nothing},
        {"WITHSCORES"},
        {"ADDSCORES"},
        {"EXPLAINSCORE"},
        {"SCORER"},
        {"SLOP"},
        {"INORDER"},
        {"HIGHLIGHT"},
        {"SUMMARIZE"},
        {"WITHPAYLOADS"},
        {"PAYLOAD"},
        {"EXPANDER"},
        {"WITHCURSOR"},
        {"WITHSCHEMA"},
    };
    if (!in_.take_option(kOptions, *this)) in_.reject_next_argument();
  }

  void read_parameters() {
    for (ArgumentReader in(in_.list(), failure_); in.more();) {
      const std::string_view name = in.read_word();
      if (!options_.params.emplace(name, in.read_word()).second)
        failure_.fail("ERR the parameter ", name, " is given twice");
    }
  }

  void read_dialect() {
    options_.dialect = in_.read_count();
    if (options_.dialect < 1 || options_.dialect > 4) failure_.fail("ERR DIALECT is a number from 1 to 4");
  }

  void read_cursor() {
    static constexpr Option<Self> kOptions[] = {
        {"COUNT", [](Self& self) { self.plan_.cursor->rows = self.in_.read_count(); }},
        {"MAXIDLE", [](Self& self) { self.read_idle_time(); }},
    };
    plan_.cursor.emplace();
    while (in_.take_option(kOptions, *this)) {
      if (plan_.cursor->rows == 0) failure_.fail("ERR the COUNT of a cursor is at least 1");
    }
  }

  // redis-py sends a number with a fraction.
  void read_idle_time() {
    const double ms = in_.read_number();
    if (ms < 1) failure_.fail("ERR MAXIDLE is at least 1");
    plan_.cursor->idle_ms = static_cast<uint64_t>(std::clamp<double>(ms, 1, CursorOptions::kIdleMsMax));
  }

  void read_limit() {
    const uint64_t offset = in_.read_count(), count = in_.read_count();
    failure_.fail_if_over_limit(offset + count, kRowsMax, "rows up to the end of a LIMIT");
    stage().from = offset;
    stage().to = count == 0 ? 0 : offset + count;
  }

  void tag_values(std::string_view name) {
    plan_.form = Plan::Form::kTagValues;
    const auto field = field_called(name);
    if (!field) return;
    if (index_.fields[*field].type != FieldType::kTag) failure_.fail("ERR the field ", name, " is not a TAG field");
    if (index_.fields[*field].no_index) plan_.query.kind = Clause::Kind::kEither;
    if (in_.more()) in_.reject_next_argument();
    stage() = {.by = {{add_source({Source::Kind::kTags, 0, field})}}, .groups = true};
    early_[0] = true;
  }

  void search() {
    static constexpr Option<Self> kOptions[] = {
        {"NOCONTENT", [](Self& self) { self.plan_.with_content = false; }},
        {"WITHSORTKEYS", [](Self& self) { self.plan_.with_sort_keys = true; }},
        {"WITHSCORES", [](Self& self) { self.plan_.with_scores = true; }},
        {"RETURN", [](Self& self) { self.returned_ = self.in_.list(); }},
        {"LIMIT", [](Self& self) { self.read_limit(); }},
        {"SORTBY", [](Self& self) { self.sort_hits(); }},
        {"FILTER", [](Self& self) { self.options_.filters.push_back(self.in_.read_words(3)); }},
        {"GEOFILTER", [](Self& self) { self.options_.filters.push_back(self.in_.read_words(5)); }},
        {"INKEYS", [](Self& self) { self.read_keys(); }},
        {"INFIELDS", [](Self& self) { self.read_text_fields(); }},
    };
    add_source({});
    new_slot();
    add_distances();
    stage().to = kUsualRows;
    while (in_.more()) {
      if (!in_.take_option(kOptions, *this)) read_common_option();
    }
    if (returned_ && returned_->empty()) plan_.with_content = false;
    if (!plan_.with_content) return;
    if (returned_) return load_named(*returned_);
    show_distances();
    load_all();
  }

  void read_keys() {
    const Words given = in_.list();
    auto& keys = plan_.keys.emplace(given.begin(), given.end());
    std::sort(keys.begin(), keys.end());
    keys.erase(std::unique(keys.begin(), keys.end()), keys.end());
  }

  void read_text_fields() {
    const Words names = in_.list();
    options_.text_fields = names.empty() ? ~uint64_t{0} : 0;
    for (const std::string_view name : names) options_.text_fields |= uint64_t{1} << field_called(name).value_or(0);
  }

  void sort_hits() {
    if (!stage().by.empty()) failure_.fail("ERR FT.SEARCH takes one SORTBY");
    const std::string_view name = in_.read_word();
    stage().by = {{Plan::kSortSlot, in_.take_descending()}};
    if (takes_any_name_) return;
    early_[Plan::kSortSlot] = !plan_.nearest;
    if (const auto distance = distance_called_.find(strip_leading_at_sign(name)); distance != distance_called_.end()) {
      Source source = *std::ranges::find(plan_.sources, distance->second, &Source::slot);
      source.slot = Plan::kSortSlot;
      return plan_.sources.push_back(std::move(source));
    }
    const auto number = field_called(name);
    if (!number) return;
    const Field& field = index_.fields[*number];
    const auto kind = field.type == FieldType::kNumeric            ? Source::Kind::kNumber
                      : field.unnormalized || field.case_sensitive ? Source::Kind::kText
                                                                   : Source::Kind::kFolded;
    plan_.sources.push_back({kind, Plan::kSortSlot, number});
  }

  void aggregate() {
    static constexpr Option<Self> kSteps[] = {
        {"LOAD", [](Self& self) { self.load_step(); }},
        {"APPLY", [](Self& self) { self.apply_step(); }},
        {"FILTER",
         [](Self& self) {
           self.stage().steps.push_back({self.expression(self.in_.read_word()), std::nullopt});
         }},
        {"SORTBY", [](Self& self) { self.sort_rows(); }},
        {"LIMIT", [](Self& self) { self.limit_step(); }},
        {"GROUPBY", [](Self& self) { self.group(); }},
    };
    static constexpr Option<Self> kOptions[] = {
        {"WITHCURSOR", [](Self& self) { self.read_cursor(); }},
        {"SCORER",
         [](Self& self) { self.in_.read_word(); }},  // redis-py always sends it. It matters only with ADDSCORES.
    };
    plan_.form = Plan::Form::kAggregate;
    add_distances();
    show_distances();
    for (size_t steps = 0; in_.more();) {
      if (in_.take_option(kSteps, *this)) {
        failure_.fail_if_over_limit(++steps, kStepsMax, "steps in the pipeline");
      } else if (!in_.take_option(kOptions, *this)) {
        read_common_option();
      }
    }
    if (plan_.stages.size() > 1 && stage().steps.empty()) plan_.stages.pop_back();
    for (Stage& each : plan_.stages)
      for (Step& step : each.steps) step.expression.bind_parameters(options_.params, failure_);
  }

  Expression expression(std::string_view text) {
    const auto slot = [this](std::string_view name) { return slot_of(name); };
    return Expression::parse(text, slot, failure_);
  }

  void load_step() {
    if (plan_.grouped) failure_.fail("ERR LOAD must come before GROUPBY");
    in_.try_consume("*") ? load_all() : load_named(in_.list());
  }

  void apply_step() {
    const std::string_view text = in_.read_word();
    stage().steps.push_back({expression(text), name_slot(in_.try_consume("AS") ? in_.read_word() : text, new_slot())});
  }

  void limit_step() {
    read_limit();
    if (sorting_) plan_.stages[*sorting_].to = stage().has_filter_step() ? Stage::kAll : stage().to;
    lone_limit_ = !std::exchange(sorting_, std::nullopt);
    plan_.stages.emplace_back();
  }

  Words step_arguments() {
    const Words arguments = in_.list();
    failure_.fail_if_over_limit(arguments.size(), kStepArgumentsMax, "arguments of a step");
    return arguments;
  }

  std::vector<SortKey> sort_keys(ArgumentReader& in) {
    std::vector<SortKey> keys;
    while (in.more()) {
      // Behind LOAD * every word could name a field of the hash. A misspelt ASC, DESC or MAX must not pass for one.
      const std::string_view word = in.read_word();
      const bool known = word.starts_with('@') || column_called_.contains(word) || index_.find_field_by_alias(word);
      if (!keys.empty() && !known && word != "__key" && !takes_any_name_) failure_.fail("ERR unknown argument ", word);
      keys.push_back({slot_of(strip_leading_at_sign(word)), in.take_descending()});
    }
    return keys;
  }

  void sort_rows() {
    // As in RediSearch, a LIMIT directly before SORTBY is applied after the sort.
    const bool limited = std::exchange(lone_limit_, false) && stage().steps.empty();
    if (limited) plan_.stages.pop_back();
    const Words arguments = step_arguments();
    // node-redis counts MAX and its number among the arguments.
    const bool inside = arguments.size() > 2 && ascii_lower(arguments[arguments.size() - 2]) == "max";
    ArgumentReader keys(arguments.first(arguments.size() - (inside ? 2 : 0)), failure_);
    stage().by = sort_keys(keys);
    ArgumentReader last(arguments.last(inside ? 1 : 0), failure_);
    const uint64_t most = inside ? last.read_count() : in_.try_consume("MAX") ? in_.read_count() : 0;
    failure_.fail_if_over_limit(most, kRowsMax, "rows in the MAX of a SORTBY");
    if (!limited) stage().to = most > 0 ? most : kUsualRows;
    sorting_ = limited ? std::nullopt : std::optional(plan_.stages.size() - 1);
    plan_.stages.emplace_back();
  }

  void group() {
    std::vector<std::string> names;
    for (const std::string_view name : step_arguments())
      stage().by.push_back({slot_of(names.emplace_back(strip_leading_at_sign(name)))});
    while (in_.try_consume("REDUCE")) {
      const std::string_view function = in_.read_word();
      const Words arguments = step_arguments();
      stage().reducers.push_back(reducer(function, arguments));
      failure_.fail_if_over_limit(stage().reducers.size(), kStepArgumentsMax, "reducers in a GROUPBY");
      std::string usual = std::string("__generated_alias").append(function);
      for (const std::string_view& word : arguments)
        usual.append(&word == arguments.data() ? "" : ",").append(strip_leading_at_sign(word));
      names.push_back(in_.try_consume("AS") ? std::string(in_.read_word()) : ascii_lower(usual));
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
      ArgumentReader({&function, 1}, failure_).reject_next_argument({"RANDOM_SAMPLE", "COLLECT", "HLL", "HLL_SUM"});
      return {};
    }
    Reducer made{known->second};
    if (arguments.size() < (made.kind == kCount ? 0U : made.kind == kQuantile ? 2U : 1U))
      failure_.fail("ERR wrong number of arguments for ", function);
    ArgumentReader in(arguments, failure_);
    if (made.kind != kCount) made.slot = slot_of(strip_leading_at_sign(in.read_word()));
    if (made.kind == kQuantile) made.quantile = in.read_number();
    if (made.quantile < 0 || made.quantile > 1) failure_.fail("ERR a QUANTILE is a number from 0 to 1");
    if (made.kind == kFirstValue && in.try_consume("BY")) made.by = sort_keys(in);
    if (in.more())
      failure_.fail("ERR wrong number of arguments for ", function, ", at " + quote_for_error(in.read_word()));
    return made;
  }

  const Definition& index_;
  Failure failure_;
  ArgumentReader in_;
  QueryOptions options_;
  Plan plan_;
  std::map<std::string, size_t, std::less<>> column_called_;
  std::optional<Query> query_;
  std::map<std::string, size_t, std::less<>> distance_called_;  // The slot of each distance of the query.
  bool takes_any_name_ = false;    // The names of the distances are not known yet, so no name is refused.
  std::optional<Words> returned_;  // The arguments of RETURN.
  std::bitset<kSlotsMax> early_, computed_with_;
  size_t closed_stages_ = 0;
  std::optional<size_t> sorting_;  // the stage of a SORTBY that has no LIMIT yet
  bool lone_limit_ = false;        // The stage before the open one is a LIMIT that had no SORTBY.
};

}  // namespace

bool Stage::has_filter_step() const {
  return std::ranges::any_of(steps, [](const Step& step) { return !step.slot; });
}

Result<Plan> parse_plan(const Definition& index, Words argv) { return PlanParser::parse(index, argv); }

}  // namespace cairn::server::search
