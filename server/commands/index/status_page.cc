#include "server/commands/index/status_page.h"

#include <algorithm>

#include "base/fields.h"
#include "server/commands/index/candidates.h"
#include "server/commands/index/global_index_writer.h"
#include "server/resp/number.h"
#include "sharding/range_descriptor.h"
#include "storage/rows/row_page.h"

namespace cairn::server::indexing {
namespace {
constexpr uint64_t kCountedAtOnce = 4096, kOutboxRowsLookedAt = 256, kStaleKeysAtOnce = 256;
constexpr uint64_t kStatusPageWork = 8192;  // The page ends after this many units of a WorkBudget.
constexpr std::string_view kCountingWord = "counts";

// Documents are counted by their postings. Where those are not built or out of date, the documents are read.
class StatusWalk {
 public:
  // `told` is the definition that the request has brought, or null.
  StatusWalk(EvalContext& ctx, uint32_t id, bool counts, const search::Definition* told)
      : ctx_(ctx),
        known_(ctx.rows.catalog != nullptr ? ctx.rows.catalog->find(id) : nullptr),
        index_(known_ != nullptr ? known_ : told),
        counts_(counts) {}

  EvalStatus run(std::string_view from, const std::string& to) {
    page_.next = index_ != nullptr ? from : to;
    while (complete_ && page_.next < to && work_ < kStatusPageWork) {
      const Segment segment(ctx_.keyspace, *ctx_.rows.range, slot_of_key_position(page_.next));
      const uint32_t first = slot_of_key_position(page_.next);
      const Head head = head_of(segment);
      if (!complete_) break;
      std::string reached = std::min(to, first_key_position_in_slot(segment.end_slot()));
      if (counts_) head.built >= index_->id ? count_postings(segment, reached) : count_keys(reached);
      page_.next = std::move(reached);
      add_progress(head, first, slot_of_key_position(page_.next));
      if (counts_ && index_->scope != search::Scope::kLocal) look_at_outbox(segment);
    }
    return complete_ ? answer(ctx_, page_.encode()) : EvalStatus::kNeedsRows;
  }

 private:
  Head head_of(const Segment& segment) {
    if (known_ == nullptr) return {};
    const RowResult row = ctx_.rows.get(segment.rows(Part::kHead));
    complete_ = row.state != RowState::kNeedsRows;
    return Head::decode(row.value);
  }

  void add_progress(const Head& head, uint32_t first, uint32_t end) {
    if (known_ == nullptr) return;
    const bool built = head.built >= index_->id, present = head.version == ctx_.rows.catalog->version;
    page_.slots_built += built ? end - first : 0;
    page_.slots_passed +=
        (built ? end : std::clamp(present ? slot_of_key_position(head.cursor) : 0, first, end)) - first;
  }

  void look_at_outbox(const Segment& segment) {
    const auto take = [&](std::string_view /*row_key*/, std::string_view value) {
      page_.lag_ms =
          std::max(page_.lag_ms, ctx_.rows.now_ms() - std::min(ctx_.rows.now_ms(), outbox_row_time_ms(value)));
      return true;
    };
    RowView::PageEnd end;
    const storage::RowPage page{
        .prefix = segment.rows(Part::kOutbox), .start_after = {}, .rows_max = kOutboxRowsLookedAt};
    complete_ = ctx_.rows.page(page, take, end) == RowState::kFound && complete_;
  }

  // The two count functions go from the page's cursor towards `reached`, and lower that if they end before it.
  void count_keys(std::string& reached) {
    const std::optional<Candidates> keys = find_candidates(ctx_, {indexed_key_type(*index_)}, page_.next, reached);
    if (!keys) return void(complete_ = false);
    reached = keys->next;
    count_by_reading(keys->positions, reached);
    work_ += keys->work;
  }

  // The lists come from one snapshot, so a key that is refreshed meanwhile is counted once.
  void count_postings(const Segment& segment, std::string& reached) {
    const auto page_of = [&](const std::string& prefix, uint64_t rows_max) {
      return storage::RowPage{
          .prefix = prefix, .start_after = prefix + page_.next, .start_included = true, .rows_max = rows_max};
    };
    const std::vector pages{page_of(segment.rows(Part::kStale), kStaleKeysAtOnce),
                            page_of(segment.postings_prefix(index_->id, kTakenTerm), kCountedAtOnce),
                            page_of(segment.postings_prefix(index_->id, kLeftOutTerm), kCountedAtOnce)};
    std::vector<RowView::PageKeys> lists;
    if (!ctx_.rows.keys_of_one_moment(pages, lists)) return void(complete_ = false);
    for (size_t i = 0; i < pages.size(); ++i) {
      const size_t prefix_bytes = pages[i].prefix.size();
      for (std::string& row_key : lists[i].keys) row_key.erase(0, prefix_bytes);
      if (!lists[i].end.complete) reached = std::min(reached, behind(lists[i].end.reached.substr(prefix_bytes)));
    }
    std::vector<std::string>&stale = lists[0].keys, &taken = lists[1].keys, &left_out = lists[2].keys;
    count_by_reading(stale, reached);
    work_ += 2 * (taken.size() + left_out.size());
    const auto is_uncounted = [&](const std::string& position) {
      return position >= reached || std::ranges::binary_search(stale, position);
    };
    std::erase_if(taken, is_uncounted);
    std::erase_if(left_out, is_uncounted);
    page_.documents += taken.size();
    page_.failures += left_out.size();
    if (left_out.empty() || !page_.failure.empty()) return;
    StoredDocument document(ctx_.rows, row_key_at_position(ctx_.keyspace, left_out.front()));
    note_failure(document);
    complete_ = complete_ && document.state() != StoredDocument::State::kNeedsRows;
  }

  void count_by_reading(const std::vector<std::string>& positions, std::string& reached) {
    for (const std::string& position : positions) {
      if (position >= reached) return;
      read(row_key_at_position(ctx_.keyspace, position));
      if (work_ >= kStatusPageWork) reached = behind(position);
    }
  }

  // The key is held as in a query (query_pages.cc).
  void read(std::string key_prefix) {
    ++work_;
    if (!index_->has_prefix_matching(user_key_from_row_prefix(key_prefix))) return;
    work_ += 3 * WorkBudget::kRow;
    StoredDocument document(ctx_.rows, std::move(key_prefix));
    if (!document.is_one_live_row() && !ctx_.rows.use_key(document.key())) return void(complete_ = false);
    document.delete_expired_key_or_fields();
    if (document.belongs_to(*index_)) {
      const bool taken = can_take(document);
      ++(taken ? page_.documents : page_.failures);
      if (!taken && page_.failure.empty()) note_failure(document);
    }
    complete_ = complete_ && document.state() != StoredDocument::State::kNeedsRows;
  }

  bool can_take(StoredDocument& document) {
    std::vector<search::FieldValues> values(index_->fields.size());
    for (size_t field = 0; field < values.size(); ++field) {
      if (!index_->fields[field].no_index) values[field].read(document, index_->fields[field]);
      work_ += WorkBudget::kRow + values[field].bytes() / (index_->on_json ? 32 : 256);
    }
    return search::can_be_indexed(*index_, values, work_);
  }

  void note_failure(StoredDocument& document) {
    page_.failure = document.compute_index_terms(*index_).failure;
    if (page_.failure.empty()) page_.failure = "an earlier version has left the document out; recreate the index";
    page_.failed_key = document.key().substr(0, kIndexedKeyBytesMax);
  }

  EvalContext& ctx_;
  const search::Definition* const known_;  // Null: the range does not have the index.
  const search::Definition* const index_;  // Null: the request has not brought it either.
  const bool counts_;
  StatusPage page_;
  uint64_t work_ = 0;
  bool complete_ = true;
};

EvalStatus evaluate_index_status(EvalContext& ctx, Argv argv) {
  int64_t id = 0;
  if (argv.size() != 5 || !parse_integer(argv[1], id)) return fail(ctx, kSyntaxError);
  if (!ctx.rows.range->contains_slot(slot_of_key_position(argv[2]))) return fail(ctx, kRangeReshaped);
  const auto told = search::Definition::decode(argv[4].substr(std::min(argv[4].size(), kCountingWord.size())));
  return StatusWalk(ctx, static_cast<uint32_t>(id), !argv[4].empty(), told ? &*told : nullptr)
      .run(argv[2], std::min(std::string(argv[3]), first_key_position_in_slot(ctx.rows.range->last_slot + 1)));
}
}  // namespace

std::string count_documents_argument(const search::Definition& index) {
  return std::string(kCountingWord) + index.encode();
}

void StatusPage::merge_from(const StatusPage& other) {
  slots_built += other.slots_built;
  slots_passed += other.slots_passed;
  documents += other.documents;
  failures += other.failures;
  lag_ms = std::max(lag_ms, other.lag_ms);
  if (other.failure.empty() || (!failure.empty() && failed_key < other.failed_key)) return;
  failed_key = other.failed_key;
  failure = other.failure;
}

void fields(auto& io, StatusPage& page) {
  io(page.next, page.slots_built, page.slots_passed, page.documents, page.failures, page.lag_ms, page.failed_key,
     page.failure);
  io.ignore_rest();
}
std::string StatusPage::encode() const { return to_bytes(*this); }
std::optional<StatusPage> StatusPage::decode(std::string_view bytes) { return from_bytes<StatusPage>(bytes); }

const CommandSpec kIndexStatusCommand = internal_command("\x01INDEXSTATUS", 5, kReadOnly, &evaluate_index_status);

}  // namespace cairn::server::indexing
