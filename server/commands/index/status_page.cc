#include "server/commands/index/status_page.h"

#include <algorithm>

#include "server/commands/index/global_index_writer.h"
#include "server/resp/number.h"
#include "sharding/range_descriptor.h"
#include "storage/rows/row_page.h"

namespace cairn::server::indexing {
namespace {
constexpr uint64_t kCountedAtOnce = 4096, kOutboxRowsLookedAt = 256;

class StatusWalk {
 public:
  StatusWalk(EvalContext& ctx, uint32_t id, bool counts)
      : ctx_(ctx), index_(ctx.rows.catalog != nullptr ? ctx.rows.catalog->find(id) : nullptr), counts_(counts) {}

  EvalStatus run(std::string_view from, const std::string& to) {
    page_.next = index_ != nullptr ? from : to;
    while (complete_ && page_.next < to && page_.documents + page_.failures < kCountedAtOnce) {
      const Segment segment(ctx_.keyspace, *ctx_.rows.range, slot_at(page_.next));
      const uint32_t first = slot_at(page_.next);
      const std::string end = std::min(to, position_of_slot(segment.end_slot()));
      page_.next = counts_ ? count(segment, end) : end;
      look_at_head(segment, first, slot_at(page_.next));
      if (counts_ && index_->scope != search::Scope::kLocal) look_at_outbox(segment);
    }
    return complete_ ? answer(ctx_, page_.encode()) : EvalStatus::kNeedsRows;
  }

 private:
  void look_at_head(const Segment& segment, uint32_t first, uint32_t end) {
    const RowResult row = ctx_.rows.get(segment.rows(Part::kHead));
    complete_ = complete_ && row.state != RowState::kNeedsRows;
    const Head head = Head::decode(row.value);
    const bool built = head.built >= index_->id, present = head.version == ctx_.rows.catalog->version;
    page_.slots_built += built ? end - first : 0;
    page_.slots_passed += (built ? end : std::clamp(present ? slot_at(head.cursor) : 0, first, end)) - first;
  }

  void look_at_outbox(const Segment& segment) {
    const auto take = [&](std::string_view /*row_key*/, std::string_view value) {
      page_.lag_ms = std::max(page_.lag_ms, ctx_.rows.now_ms() - std::min(ctx_.rows.now_ms(), waits_since_ms(value)));
      return true;
    };
    RowView::PageEnd end;
    const storage::RowPage page{
        .prefix = segment.rows(Part::kOutbox), .start_after = {}, .rows_max = kOutboxRowsLookedAt};
    complete_ = ctx_.rows.page(page, take, end) == RowState::kFound && complete_;
  }

  // The positions of a term from the cursor on. They may end before `reached`, which then moves.
  std::vector<std::string> list(const Segment& segment, std::string_view term, std::string& reached) {
    const std::string prefix = segment.postings(index_->id, term);
    const storage::RowPage page{
        .prefix = prefix, .start_after = prefix + page_.next, .start_included = true, .rows_max = kCountedAtOnce};
    std::vector<std::string> positions;
    const auto take = [&](std::string_view row_key, std::string_view /*value*/) {
      positions.emplace_back(row_key.substr(prefix.size()));
      return true;
    };
    RowView::PageEnd end;
    complete_ = ctx_.rows.page(page, take, end) == RowState::kFound && complete_;
    if (complete_ && !end.complete) reached = std::min(reached, behind(end.reached.substr(prefix.size())));
    return positions;
  }

  std::string count(const Segment& segment, std::string reached) {
    const auto taken = list(segment, kTakenTerm, reached), left_out = list(segment, kLeftOutTerm, reached);
    const auto below = [&](const std::vector<std::string>& positions) {
      return static_cast<uint64_t>(std::ranges::lower_bound(positions, reached) - positions.begin());
    };
    page_.documents += below(taken);
    page_.failures += below(left_out);
    if (left_out.empty() || !page_.failure.empty()) return reached;
    StoredDocument document(ctx_.rows, row_at(ctx_.keyspace, left_out.front()));
    page_.failure = document.terms(*index_).failure;
    page_.failed_key = document.key().substr(0, kIndexedKeyBytesMax);
    complete_ = complete_ && document.state() != StoredDocument::State::kNeedsRows;
    return reached;
  }

  EvalContext& ctx_;
  const search::Definition* const index_;  // null: the range does not have it
  const bool counts_;
  StatusPage page_;
  bool complete_ = true;
};

EvalStatus evaluate_index_status(EvalContext& ctx, Argv argv) {
  int64_t id = 0;
  if (argv.size() != 5 || !parse_integer(argv[1], id)) return fail(ctx, kSyntaxError);
  if (!ctx.rows.range->contains_slot(slot_at(argv[2]))) return fail(ctx, kRangeReshaped);
  return StatusWalk(ctx, static_cast<uint32_t>(id), !argv[4].empty())
      .run(argv[2], std::min(std::string(argv[3]), position_of_slot(ctx.rows.range->last_slot + 1)));
}
}  // namespace

void StatusPage::add(const StatusPage& other) {
  slots_built += other.slots_built;
  slots_passed += other.slots_passed;
  documents += other.documents;
  failures += other.failures;
  lag_ms = std::max(lag_ms, other.lag_ms);
  if (other.failure.empty() || (!failure.empty() && failed_key < other.failed_key)) return;
  failed_key = other.failed_key;
  failure = other.failure;
}

std::string StatusPage::encode() const {
  std::string out;
  put_bytes(out, next);
  for (const uint64_t number : {slots_built, slots_passed, documents, failures, lag_ms}) put_varint(out, number);
  put_bytes(out, failed_key);
  put_bytes(out, failure);
  return out;
}

std::optional<StatusPage> StatusPage::decode(std::string_view bytes) {
  Decoder in(bytes);
  StatusPage page{std::string(in.bytes())};
  for (uint64_t* number : {&page.slots_built, &page.slots_passed, &page.documents, &page.failures, &page.lag_ms})
    *number = in.varint();
  page.failed_key = in.bytes();
  page.failure = in.bytes();
  return in.ok() ? std::optional(std::move(page)) : std::nullopt;
}

const CommandSpec kIndexStatusCommand = internal_command("\x01INDEXSTATUS", 5, kReadOnly, &evaluate_index_status);

}  // namespace cairn::server::indexing
