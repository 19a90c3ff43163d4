#include "server/commands/search/query/search_request.h"

#include <algorithm>
#include <ranges>

#include "server/commands/search/query/query_matcher.h"
#include "server/commands/search/query/reply.h"
#include "server/commands/search/text.h"
#include "server/resp/messages.h"

namespace cairn::server::search {
namespace {

constexpr size_t kSkippedHitsMin = 32;  // Fewer cost less than a second trip to the ranges.
constexpr std::string_view kGathersTooMuch = "ERR the query would gather more than 268435456 bytes; ask for less";

class PlanPageMaker final : public SearchPageBuilder {
 public:
  PlanPageMaker(const Definition& index, const Plan& plan, std::string_view hint, PageContent content)
      : index_(index),
        plan_(plan),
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
    if (!judge_.accepts(document, work)) return 1 + work.done;
    if (load(document, true, work) && gathering_.admit(row_, document.key(), work)) {
      if (content_ == PageContent::kRanks) {
        gathering_.keep_key(document.key());
      } else if (load(document, false, work)) {
        gathering_.keep(row_, work);
      }
    }
    failure_ = gathering_.bytes() > kGatheredBytesMax ? kGathersTooMuch : work.failure;
    return 1 + work.done;
  }

  size_t bytes() const override { return gathering_.bytes(); }

  Result<std::string> finish() override {
    if (!failure_.empty()) return Error{ErrorCode::kInvalidArgument, std::string(failure_)};
    return gathering_.page();
  }

 private:
  bool load(Document& document, bool early, Work& work) {
    for (const Source& source : plan_.sources)
      if (source.early == early && work.ok()) row_[source.slot] = read(source, document, work);
    return work.ok();
  }

  // Before bytes of the document are copied.
  bool has_room(size_t bytes, Work& work) {
    if (bytes > room_) work.failure = kGathersTooMuch;
    if (!work.ok()) return false;
    room_ -= bytes;
    work.add_free(1, bytes);
    return true;
  }

  Value read(const Source& source, Document& document, Work& work) {
    using enum Source::Kind;
    Value list{Value::Kind::kList};
    if (source.kind == kAllFields) {
      document.visit_fields([&](std::string_view name, std::string_view value) {
        if (!has_room(name.size() + value.size(), work)) return;
        put_text(list.text, name);
        put_text(list.text, value);
      });
      return list;
    }
    const auto text = source.kind == kKey ? document.key()
                      : source.field      ? judge_.value(*source.field)
                                          : document.value(source.name);
    if (!has_room(text.value_or("").size(), work) || !text) return {};
    if (source.kind == kNumber) {
      const auto number = number_in(*text);
      return number ? Value::of_number(*number) : Value{};
    }
    if (source.kind == kTags) {
      std::string buffer;
      work.add_free(0, 4 * text->size());
      for (const std::string_view tag : Pieces(index_, index_.fields[*source.field], *text, buffer).distinct(kTermsMax))
        put_text(list.text, tag);
      return list;
    }
    Value value = Value::of_text(*text);
    if (source.kind == kFolded) fold_case(value.text);
    return value;
  }

  const Definition& index_;
  const Plan& plan_;
  const PageContent content_;
  QueryMatcher judge_;
  Gathering gathering_;
  Row row_;
  size_t room_ = 0;  // bytes, for the present row
  std::string_view failure_;
};

class PlanReplyMaker final : public SearchReplyBuilder {
 public:
  explicit PlanReplyMaker(const Plan& plan) : plan_(plan), first_(std::in_place, plan.stages[0]) {}

  Result<void> take(std::string_view page) override {
    if (!failure_ && !first_->merge(page)) failure_ = {ErrorCode::kCorruption, "ERR a range sent a damaged page"};
    if (!failure_ && bytes() > kGatheredBytesMax)
      failure_ = {ErrorCode::kInvalidArgument, std::string(kGathersTooMuch)};
    if (failure_) return *failure_;
    return {};
  }

  std::string hint() const override { return first_->hint(); }
  size_t bytes() const override { return first_->bytes(); }
  bool computes() const override {
    return std::ranges::any_of(std::span(plan_.stages).subspan(1),
                               [](const Stage& stage) { return !stage.steps.empty() || stage.groups; });
  }

  std::vector<std::string> end_ranks() override {
    ranked_total_ = first_->total();
    ranked_ = first_->finish();
    first_.emplace(uncut_);
    std::vector<std::string> keys;
    for (const auto& [rank, key] : ranked_) keys.push_back(key);
    return keys;
  }
  bool has_ranked_rows() const override {
    return std::ranges::equal(std::views::keys(ranked_), std::views::keys(first_->rows()));
  }

  std::string finish(int proto) override {
    if (failure_) return error_reply(failure_->message);
    uint64_t total = ranked_total_.value_or(first_->total());
    RankedRows rows = first_->finish();
    Work work{kReplyWorkMax};
    for (const Stage& stage : std::span(plan_.stages).subspan(1)) {
      Gathering gathering(stage);
      Row row(stage.width);
      for (uint64_t position = 0; !rows.empty(); rows.erase(rows.begin())) {
        std::string order;
        put_big_u64(order, position++);
        take_row(rows.begin()->second, row);
        Work of_row{kDocumentWorkMax + rows.begin()->second.size()};  // A group may be far larger than a document.
        of_row.add_free(1 + row.size() / 4, rows.begin()->second.size());
        if (gathering.admit(row, order, of_row)) gathering.keep(row, of_row);
        if (!of_row.ok() || !work.add(of_row.done)) return error_reply(of_row.ok() ? work.failure : of_row.failure);
        if (gathering.bytes() > kGatheredBytesMax) return error_reply(kGathersTooMuch);
      }
      if (stage.groups || stage.filters()) total = gathering.total();
      rows = gathering.finish();
    }
    return rows_reply(plan_, total, std::move(rows), proto);
  }

 private:
  const Plan& plan_;
  const Stage uncut_{};  // Gathers the rows of `ranked_`, and drops none of them.
  std::optional<Gathering> first_;
  RankedRows ranked_;  // The key of each rank that the reply has.
  std::optional<uint64_t> ranked_total_;
  std::optional<Error> failure_;
};

class PlannedQuestion final : public SearchRequest {
 public:
  PlannedQuestion(const Definition& index, Plan plan)
      : index_(index), plan_(std::move(plan)), lookup_(lookup_of(index, plan_.query)) {}

  const Definition& index() const override { return index_; }
  const Lookup& lookup() const override { return lookup_; }
  const std::optional<std::vector<std::string>>& keys() const override { return plan_.keys; }
  bool by_scan() const override { return plan_.by_scan; }
  uint64_t timeout_ms() const override { return plan_.timeout_ms; }
  std::string explain() const override {
    std::string lines;
    explain_clause(index_, plan_.query, 0, lines);
    return lines;
  }
  bool skips_content() const override {
    const Stage& first = plan_.stages[0];
    const auto is_content = [](const Source& source) { return !source.early && source.kind != Source::Kind::kKey; };
    return !first.groups && first.from >= kSkippedHitsMin && std::ranges::any_of(plan_.sources, is_content);
  }
  std::unique_ptr<SearchPageBuilder> page_maker(std::string_view hint, PageContent content) const override {
    return std::make_unique<PlanPageMaker>(index_, plan_, hint, content);
  }
  std::unique_ptr<SearchReplyBuilder> reply_maker() const override { return std::make_unique<PlanReplyMaker>(plan_); }

 private:
  const Definition index_;
  const Plan plan_;
  const Lookup lookup_;
};

}  // namespace

Result<std::shared_ptr<const SearchRequest>> SearchRequest::parse(const Definition& index, Words argv) {
  CAIRN_TRY(Plan plan, parse_plan(index, argv));
  return std::shared_ptr<const SearchRequest>(std::make_shared<PlannedQuestion>(index, std::move(plan)));
}

}  // namespace cairn::server::search
