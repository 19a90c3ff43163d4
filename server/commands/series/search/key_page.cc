#include "server/commands/series/search/key_page.h"

#include <algorithm>

#include "base/fields.h"
#include "server/commands/databases.h"
#include "server/commands/index/candidates.h"
#include "server/commands/index/catalog.h"
#include "server/commands/index/index_rows.h"
#include "server/commands/series/search/filter.h"
#include "sharding/key_encoding.h"
#include "sharding/range_descriptor.h"
#include "sharding/slot.h"

namespace cairn::server::series {
namespace {
constexpr uint64_t kKeyPageWork = 8192;  // A page ends after this many units of a WorkBudget.
constexpr size_t kKeyspaceIdBytes = 4, kSlotAt = 5;

// The rows of a database have another id than their keyspace, and a FLUSHDB changes it.
std::string with_keyspace_id(KeyspaceId id, std::string_view row_key) {
  std::string changed;
  put_big_u32(changed, id.value);
  return changed.append(row_key.substr(std::min(kKeyspaceIdBytes, row_key.size())));
}

// A walk goes through the series that the index of labels names, or else through all, and reads their labels. The rows
// that a step misses are fetched together.
class KeyWalk {
 public:
  KeyWalk(EvalContext& ctx, const Filter& filter, Stretch stretch, KeyPage& page)
      : ctx_(ctx), filter_(filter), left_(std::move(stretch)), page_(page) {}

  // False: rows are missing for the first step. A later step that misses some begins the next page.
  bool run() {
    if (!step()) return false;
    while (left_.from < left_.to && work_ < kKeyPageWork && step()) {
    }
    page_.next = left_.from;
    return true;
  }

 private:
  bool step() {
    std::vector<std::string> metas;
    std::string next;
    if (!list_series(metas, next)) return false;
    const size_t keys_before = page_.keys.size();
    bool complete = true;
    for (size_t i = 0; i < metas.size(); ++i) {
      if (i > 0 && work_ >= kKeyPageWork) {
        next = metas[i].substr(0, metas[i].size() - 1);
        break;
      }
      complete = look_at(metas[i]) && complete;
    }
    if (complete) left_.from = std::move(next);
    if (!complete) page_.keys.resize(keys_before);
    return complete;
  }

  bool list_series(std::vector<std::string>& metas, std::string& next) {
    const indexing::Catalog* catalog = ctx_.rows.catalog;
    const indexing::Wanted wanted{ValueType::kSeries, catalog != nullptr ? catalog->find_series_label_index() : nullptr,
                                  &filter_.lookup()};
    const std::string end = position_in(left_.to);
    const auto found = indexing::find_candidates(ctx_, wanted, position_in(left_.from), end);
    if (!found) return false;
    work_ += found->work;
    for (const std::string& position : found->positions)
      metas.push_back(indexing::row_key_at_position(ctx_.keyspace, position) +
                      static_cast<char>(sharding::RowKind::kMeta));
    next = found->next == end ? left_.to : indexing::row_key_at_position(ctx_.keyspace, found->next);
    return true;
  }

  // The end of a keyspace lies behind its prefix.
  std::string position_in(std::string_view row_key) const {
    if (row_key.starts_with(indexing::row_key_at_position(ctx_.keyspace, "")))
      return std::string(indexing::strip_keyspace_prefix(row_key));
    return is_ordered(ctx_.keyspace) ? std::string() : indexing::first_key_position_in_slot(sharding::kSlots);
  }

  // Returns false if rows must be fetched first. A series that cannot be read is named too, so that the second step
  // tells why.
  bool look_at(std::string_view meta_key) {
    if (!sharding::user_key_of_meta_row(meta_key, key_)) return true;
    std::string unused;
    RespWriter reply(unused, 2);
    EvalContext of_key{ctx_.rows, reply, ctx_.keyspace, sharding::key_slot(key_), nullptr, false, ctx_.database};
    Call call(of_key, {});
    const std::optional<Labels> labels = read_series_labels(call, key_);
    work_ += 2 * WorkBudget::kRow;
    const EvalStatus status = call.finish();
    if (status == EvalStatus::kNeedsRows) return false;
    if (labels) {
      for (const Label& label : *labels) work_ += (label.name.size() + label.value.size()) / 256;
    }
    const uint64_t cost = labels ? filter_.estimate_match_work(*labels) : 0;
    // Costly filtering is left to kSamplePageCommand, which can run on a background thread.
    const bool dear = cost > kKeyPageWork;
    if (!dear) work_ += cost;
    if (status == EvalStatus::kRefused || dear || (labels && filter_.matches_labels(*labels)))
      page_.keys.push_back(key_);
    return true;
  }

  EvalContext& ctx_;
  const Filter& filter_;
  Stretch left_;
  KeyPage& page_;
  uint64_t work_ = 0;
  std::string key_;
};

// Fills `page` with the keys of matching series. Returns false if rows must be fetched first.
bool find_matching_series_keys(EvalContext& ctx, const Filter& filter, const Stretch& stretch, KeyPage& page) {
  return KeyWalk(ctx, filter, stretch, page).run();
}

// A node that has missed a key move would not search the keyspace that has the series now.
bool has_unknown_fence(const sharding::RangeDescriptor& range, std::string_view encoded_prefixes) {
  const auto known = from_bytes<std::vector<std::string>>(encoded_prefixes).value_or(std::vector<std::string>());
  return std::ranges::any_of(range.fenced, [&](const auto& prefix) { return std::ranges::count(known, prefix) == 0; });
}

EvalStatus evaluate_key_page(EvalContext& ctx, Argv argv) {
  const auto filter = argv.size() >= 5 ? Filter::decode_cached(argv[4]) : nullptr;
  if (filter == nullptr) return fail(ctx, kSyntaxError);
  const sharding::RangeDescriptor& range = *ctx.rows.range;
  if (!range.holds(ctx.slot, argv[1])) return fail(ctx, kRangeReshaped);
  if (argv.size() > 5 && ctx.database == 0 && has_unknown_fence(range, argv[5])) return fail(ctx, kFenced);
  const std::string range_end =
      is_ordered(range.keyspace_id) ? range.end_key : sharding::slot_bound(range.keyspace_id, range.last_slot + 1);
  const Stretch here{with_keyspace_id(ctx.keyspace, argv[2]),
                     with_keyspace_id(ctx.keyspace, std::min<std::string_view>(argv[3], range_end))};
  KeyPage page;
  if (!find_matching_series_keys(ctx, *filter, here, page)) return EvalStatus::kNeedsRows;
  page.next = with_keyspace_id(range.keyspace_id, page.next);
  return answer(ctx, page.encode());
}
}  // namespace

void fields(auto& io, KeyPage& page) {
  io(page.next);
  io.until_end(page.keys);
}
std::string KeyPage::encode() const { return to_bytes(*this); }
std::optional<KeyPage> KeyPage::decode(std::string_view bytes) { return from_bytes<KeyPage>(bytes); }

uint16_t first_slot(const Stretch& stretch) {
  const bool has_slot = stretch.from.size() >= kSlotAt + 2 && !is_ordered({get_big_u32(stretch.from.data())});
  return has_slot ? get_big_u16(&stretch.from[kSlotAt]) : 0;
}

std::vector<std::string> key_page_arguments(const Stretch& stretch, std::string_view filter) {
  return {sharding::key_of_bound(stretch.from).value_or(""), stretch.from, stretch.to, std::string(filter)};
}

const CommandSpec kKeyPageCommand =
    internal_command("\x01TSKEYS", -5, kReadOnly | kPlacedByArgument, &evaluate_key_page);

}  // namespace cairn::server::series
