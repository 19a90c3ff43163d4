#include "server/commands/search/query/search_request.h"

#include <algorithm>
#include <ranges>

#include "server/commands/search/json_access.h"
#include "server/commands/search/query/query_matcher.h"
#include "server/commands/search/query/reply.h"
#include "server/commands/search/text.h"
#include "server/resp/messages.h"

namespace cairn::server::search {
namespace {

constexpr size_t kSkippedHitsMin = 32;  // Reading fewer skipped hits costs less than a second round trip to the ranges.
constexpr std::string_view kGathersTooMuch = "ERR the query would gather more than 268435456 bytes; ask for less";

// Returns the indexed NUMERIC field by which the first stage sorts first, if there is one.
std::optional<size_t> numeric_sort_field(const Definition& index, const Plan& plan) {
  const std::vector<SortKey>& by = plan.stages[0].by;
  const auto source = by.empty() ? plan.sources.end() : std::ranges::find(plan.sources, by[0].slot, &Source::slot);
  const bool is_number = source != plan.sources.end() && source->kind == Source::Kind::kNumber;
  return is_number && !index.fields[*source->field].no_index ? source->field : std::nullopt;
}

// A global index is left out, because its postings stay as they were when it cannot take a document.
HitCounting counting_of(const Definition& index, const Plan& plan) {
  const Stage& first = plan.stages[0];
  if (index.scope != Scope::kLocal || plan.keys || plan.nearest || first.groups || !first.steps.empty() ||
      first.to == Stage::kAll || !is_decided_by_terms(plan.query))
    return {};
  if (first.by.empty() || first.to == 0) return {HitCounting::Order::kByKey, first.to};
  return numeric_sort_field(index, plan) ? HitCounting{HitCounting::Order::kByNumber, first.to} : HitCounting{};
}

class PlanPageMaker final : public SearchPageBuilder {
 public:
  PlanPageMaker(const Definition& index, const Plan& plan, const Lookup& lookup, std::string_view hint,
                PageContent content)
      : index_(index),
        plan_(plan),
        lookup_(lookup),
        content_(content),
        judge_(index, plan.query),
        gathering_(plan.stages[0], hint),
        row_(plan.stages[0].width) {}

  uint64_t offer(Document& document) override {
    if (!failure_.empty() ||
        (plan_.keys && !std::binary_search(plan_.keys->begin(), plan_.keys->end(), document.key())))
      return 1;
    Work work;
    room_ = kGatheredBytesMax - gathering_.bytes();
    if (!judge_.matches_document(document, work) || is_too_far(work) || !judge_.is_current_document_indexed())
      return 1 + work.done;
    if (load(document, true, work) && has_distance() &&
        gathering_.filter_then_group_or_rank(row_, document.key(), work)) {
      if (content_ == PageContent::kRanks) {
        gathering_.keep_key(document.key());
      } else if (load(document, false, work)) {
        gathering_.keep_ranked_row(row_, work);
      }
    }
    failure_ = gathering_.bytes() > kGatheredBytesMax ? kGathersTooMuch : work.failure;
    return 1 + work.done;
  }

  size_t bytes() const override { return gathering_.bytes(); }
  double farthest() const override { return gathering_.first_sort_key_cutoff(); }

  Result<std::string> finish() override {
    if (!failure_.empty()) return Error{ErrorCode::kInvalidArgument, failure_};
    return gathering_.encode_partial_result();
  }

  uint64_t hits() const override { return gathering_.total(); }
  void count_hits_beyond_limit(uint64_t hits) override { gathering_.count_rows_beyond_limit(hits); }
  bool is_key_within_limit(std::string_view key) const override { return gathering_.is_rank_within_limit(key); }

  // The interval includes the number at the cutoff, because keys decide between equal numbers.
  std::optional<Lookup> terms_within_limit() const override {
    const std::optional<double> cutoff = gathering_.number_at_cutoff();
    if (!cutoff) return std::nullopt;
    const size_t field = *numeric_sort_field(index_, plan_);
    Lookup terms = lookup_for_prefix(field, {});
    // A query for an interval of the same field would otherwise read the postings of all numbers before its own. A JSON
    // document may match by one number, and be sorted by another.
    for (const Lookup& part : lookup_.kind == Lookup::Kind::kEach ? std::span(lookup_.parts) : std::span(&lookup_, 1)) {
      if (!index_.on_json && part.kind == Lookup::Kind::kInterval && part.from[0] == terms.from[0]) terms = part;
    }
    if (plan_.stages[0].by[0].descending) {
      terms.from = number_term(field, *cutoff);
    } else {
      terms.to = number_term(field, *cutoff) + '\0';
    }
    return terms;
  }

 private:
  bool load(Document& document, bool early, Work& work) {
    for (const Source& source : plan_.sources)
      if (source.early == early && work.ok()) row_[source.slot] = read(source, document, work);
    return work.ok();
  }

  // Most candidates of KNN end here, so their other fields are never read.
  bool is_too_far(Work& work) {
    if (plan_.nearest == nullptr || !work.ok()) return false;
    Work own;
    const std::optional<double> distance =
        plan_.nearest->distance_to(judge_.cached_field_values(plan_.nearest->field()), own);
    work.add_free(own.done);
    return own.ok() && work.ok() && (!distance || *distance > farthest());
  }

  bool has_distance() const { return !plan_.nearest || !row_[plan_.stages[0].by[0].slot].missing(); }

  // Checks the row's size limit. Call it before copying bytes of the document.
  bool has_room(size_t bytes, Work& work) {
    if (bytes > room_) work.failure = kGathersTooMuch;
    if (!work.ok()) return false;
    room_ -= bytes;
    work.add_free(1, bytes);
    return true;
  }

  Value read_path(const Source& source, Document& document, Work& work) {
    if (source.path == nullptr || !work.ok()) return {};
    auto shown = display_value_at_path(document, *source.path, source.kind == Source::Kind::kAllMatches);
    if (!shown) work.failure = path_error_ = shown.error().message;
    // The whole document may be returned, however large it is.
    if (!shown || (!source.path->steps.empty() && !work.add(shown->work))) return {};
    if (!shown->text || !has_room(shown->text->size(), work)) return {};
    // An aggregation sorts and computes with numbers. An integer that a double would round stays text.
    if (shown->number && plan_.form == Plan::Form::kAggregate && number_text(*shown->number) == *shown->text)
      return Value::of_number(*shown->number);
    return {Value::Kind::kText, 0, std::move(*shown->text)};
  }

  Value read_tags(size_t field, Work& work) {
    const FieldValues& values = judge_.cached_field_values(field);
    if (values.items().empty() || !work.ok() || !has_room(values.bytes(), work)) return {};
    work.add_free(0, 4 * values.bytes());
    Value list{Value::Kind::kList};
    std::string buffer;
    for (const std::string_view value : values.items()) {
      for (const std::string_view tag : Pieces(index_, index_.fields[field], value, buffer).collect_distinct(SIZE_MAX))
        put_sortable_text(list.text, tag);
    }
    return list;
  }

  Value read(const Source& source, Document& document, Work& work) {
    using enum Source::Kind;
    if (source.kind == kFirstMatch || source.kind == kAllMatches) return read_path(source, document, work);
    if (source.kind == kTags) return read_tags(*source.field, work);
    if (source.kind == kDistance) {
      const auto distance = source.vector->distance_to(judge_.cached_field_values(source.vector->field()), work);
      return distance ? Value::of_number(*distance) : Value{};
    }
    if (source.kind == kAllFields) {
      Value list{Value::Kind::kList};
      document.visit_fields([&](std::string_view name, std::string_view value) {
        if (!has_room(name.size() + value.size(), work)) return;
        put_sortable_text(list.text, name);
        put_sortable_text(list.text, value);
      });
      return list;
    }
    const auto text = source.kind == kKey ? document.key()
                      : source.field      ? judge_.cached_field_values(*source.field).first()
                                          : document.read_field_value(source.name);
    if (!has_room(text.value_or("").size(), work) || !text) return {};
    if (source.kind == kNumber) {
      const auto number = parse_search_number(*text);
      return number ? Value::of_number(*number) : Value{};
    }
    Value value = Value::of_text(*text);
    if (source.kind == kFolded) fold_case(value.text, index_.folding);
    return value;
  }

  const Definition& index_;
  const Plan& plan_;
  const Lookup& lookup_;
  const PageContent content_;
  QueryMatcher judge_;
  Gathering gathering_;
  Row row_;
  size_t room_ = 0;  // The bytes that the current row may still take.
  std::string failure_, path_error_;
};

class PlanReplyMaker final : public SearchReplyBuilder {
 public:
  explicit PlanReplyMaker(const Plan& plan) : plan_(plan), first_(std::in_place, plan.stages[0]) {}

  Result<void> take(std::string_view page) override {
    if (!failure_ && !first_->merge_partial_result(page))
      failure_ = {ErrorCode::kCorruption, "ERR a range sent a damaged page"};
    if (!failure_ && bytes() > kGatheredBytesMax)
      failure_ = {ErrorCode::kInvalidArgument, std::string(kGathersTooMuch)};
    if (failure_) return *failure_;
    return {};
  }

  std::string hint() const override { return first_->cutoff_rank(); }
  size_t bytes() const override { return computed_ ? bytes_left_ : first_->bytes(); }
  bool computes() const override {
    return std::ranges::any_of(std::span(plan_.stages).subspan(1),
                               [](const Stage& stage) { return !stage.steps.empty() || stage.groups; });
  }

  std::vector<std::string> end_ranks() override {
    ranked_total_ = first_->total();
    ranked_ = first_->take_final_rows();
    first_.emplace(uncut_);
    std::vector<std::string> keys;
    for (const auto& [rank, key] : ranked_) keys.push_back(key);
    return keys;
  }
  bool has_ranked_rows() const override {
    return std::ranges::equal(std::views::keys(ranked_), std::views::keys(first_->rows()));
  }

  std::string finish(int proto) override {
    const std::string_view error = compute();
    return error.empty() ? build_query_result_reply(plan_, total_, std::move(rows_), proto) : error_reply(error);
  }

  std::string next_rows(uint64_t count, int proto) override {
    const auto bytes_of = [](const RankedRows::value_type& row) {
      return kGatheredRowBytes + row.first.size() + row.second.size();
    };
    if (!computed_) {
      if (const std::string_view error = compute(); !error.empty()) return error_reply(error);
      for (const auto& row : rows_) bytes_left_ += bytes_of(row);
    }
    RankedRows next;
    while (next.size() < count && !rows_.empty()) {
      bytes_left_ -= bytes_of(*rows_.begin());
      next.insert(next.end(), rows_.extract(rows_.begin()));
    }
    std::string reply = build_query_result_reply(plan_, total_, std::move(next), proto);
    if (reply.starts_with('-')) bytes_left_ = 0;
    return reply;
  }

 private:
  // Runs the stages behind the first, and leaves the rows of the reply in `rows_`. Returns an error, or nothing.
  std::string_view compute() {
    computed_ = true;
    if (failure_) return failure_->message;
    total_ = ranked_total_.value_or(first_->total());
    rows_ = first_->take_final_rows();
    if (plan_.nearest) total_ = rows_.size();
    Work work{kReplyWorkMax};
    for (const Stage& stage : std::span(plan_.stages).subspan(1)) {
      Gathering gathering(stage);
      Row row(stage.width);
      for (uint64_t position = 0; !rows_.empty(); rows_.erase(rows_.begin())) {
        std::string order;
        put_big_u64(order, position++);
        decode_result_row(rows_.begin()->second, row);
        Work of_row{kDocumentWorkMax + rows_.begin()->second.size()};  // A group may be far larger than a document.
        of_row.add_free(1 + row.size() / 4, rows_.begin()->second.size());
        if (gathering.filter_then_group_or_rank(row, order, of_row)) gathering.keep_ranked_row(row, of_row);
        if (!of_row.ok() || !work.add(of_row.done)) return of_row.ok() ? work.failure : of_row.failure;
        if (gathering.bytes() > kGatheredBytesMax) return kGathersTooMuch;
      }
      if (stage.groups || stage.has_filter_step()) total_ = gathering.total();
      rows_ = gathering.take_final_rows();
    }
    return {};
  }

  const Plan& plan_;
  const Stage uncut_{};  // Gathers the rows of `ranked_`, and drops none of them.
  std::optional<Gathering> first_;
  RankedRows ranked_;  // The key of each rank that the reply has.
  std::optional<uint64_t> ranked_total_;
  std::optional<Error> failure_;
  bool computed_ = false;
  RankedRows rows_;
  uint64_t total_ = 0;
  size_t bytes_left_ = 0;  // The memory of the rows that a cursor has not read yet.
};

class PlannedQuestion final : public SearchRequest {
 public:
  PlannedQuestion(const Definition& index, Plan plan)
      : index_(index),
        plan_(std::move(plan)),
        lookup_(lookup_for_clause(index, plan_.query)),
        counting_(counting_of(index, plan_)) {}

  const Definition& index() const override { return index_; }
  const Lookup& lookup() const override { return lookup_; }
  const std::optional<std::vector<std::string>>& keys() const override { return plan_.keys; }
  Neighbours neighbours() const override { return {plan_.nearest.get(), plan_.stages[0].to}; }
  HitCounting counting() const override { return counting_; }
  bool by_scan() const override { return plan_.by_scan; }
  uint64_t timeout_ms() const override { return plan_.timeout_ms; }
  const std::optional<CursorOptions>& cursor() const override { return plan_.cursor; }
  std::string explain() const override {
    std::string lines = plan_.nearest ? "KNN " + std::to_string(plan_.stages[0].to) + " of\n" : "";
    explain_clause(index_, plan_.query, plan_.nearest ? 1 : 0, lines);
    return lines;
  }
  bool skips_content() const override {
    const Stage& first = plan_.stages[0];
    const auto is_content = [](const Source& source) { return !source.early && source.kind != Source::Kind::kKey; };
    return !first.groups && first.from >= kSkippedHitsMin && std::ranges::any_of(plan_.sources, is_content);
  }
  std::unique_ptr<SearchPageBuilder> page_maker(std::string_view hint, PageContent content) const override {
    return std::make_unique<PlanPageMaker>(index_, plan_, lookup_, hint, content);
  }
  std::unique_ptr<SearchReplyBuilder> reply_maker() const override { return std::make_unique<PlanReplyMaker>(plan_); }

 private:
  const Definition index_;
  const Plan plan_;
  const Lookup lookup_;
  const HitCounting counting_;
};

}  // namespace

Result<std::shared_ptr<const SearchRequest>> SearchRequest::parse(const Definition& index, Words argv) {
  CAIRN_TRY(Plan plan, parse_plan(index, argv));
  return std::shared_ptr<const SearchRequest>(std::make_shared<PlannedQuestion>(index, std::move(plan)));
}

}  // namespace cairn::server::search
