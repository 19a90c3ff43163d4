#include "server/commands/generic/ordered_page.h"

#include <algorithm>

#include "server/commands/databases.h"
#include "server/commands/generic/scan.h"
#include "server/commands/key_access.h"
#include "server/commands/keyspaces/known_fences.h"
#include "server/resp/number.h"
#include "sharding/key_encoding.h"
#include "sharding/range_descriptor.h"
#include "sharding/slot.h"
#include "storage/rows/row_page.h"

namespace cairn::server {
namespace {
constexpr uint64_t kOrderedPageBytes = 1U << 20;
constexpr uint64_t kOrderedMetaBytes = 64;  // type, expiry and numbers
// Going backwards the elements of a collection are passed one by one. The next page begins below them.
constexpr uint64_t kElementsPassedMax = 256;
constexpr size_t kOrderedPageWords = 8;

class OrderedPage {
 public:
  // `tag`: empty in an ordered keyspace.
  OrderedPage(EvalContext& ctx, std::string_view tag, const KeyInterval& interval, const ScanOptions& options)
      : ctx_(ctx), range_(*ctx.rows.range), tag_(tag), interval_(interval), options_(options), writer_(items_, 2) {}

  EvalStatus read() {
    const std::string start = bound_at(interval_.start), end = interval_.end ? bound_at(*interval_.end) : open_end();
    if (tag_.empty() ? interval_.reverse && end > range_.end_key : !range_.contains(start))
      return fail(ctx_, kRangeReshaped);
    RowView::PageEnd page_end;
    const auto take = [this](std::string_view key, std::string_view value) { return add(key, value); };
    if (ctx_.rows.page(page_of(start, end), take, page_end) != RowState::kFound) return EvalStatus::kNeedsRows;
    if (has_moved_value_) return fail(ctx_, kFenced);

    std::optional<std::string> next;
    if (looked_at_ == wanted_ || !page_end.complete) {
      next = sharding::key_of_bound(looked_at_ == wanted_ ? last_ : page_end.reached);
      if (next && !interval_.reverse) next->push_back('\0');
    } else if (interval_.reverse ? range_.start_key > start : range_.end_key < end) {
      next = sharding::key_of_bound(interval_.reverse ? range_.start_key : range_.end_key);
    }
    ctx_.reply.array(3);
    ctx_.reply.integer(static_cast<int64_t>(looked_at_));
    answer(ctx_, next);
    ctx_.reply.array(shown_);
    ctx_.reply.raw(items_);
    return EvalStatus::kDone;
  }

 private:
  std::string bound_at(std::string_view key) const {
    return tag_.empty() ? sharding::key_bound(ctx_.keyspace, key) : sharding::tag_bound(ctx_.keyspace, tag_, key);
  }
  std::string open_end() const {
    return tag_.empty() ? sharding::ordered_end(ctx_.keyspace) : sharding::tag_end(ctx_.keyspace, tag_);
  }

  storage::RowPage page_of(const std::string& start, const std::string& end) const {
    storage::RowPage page;
    page.prefix = bound_at({});
    page.reverse = interval_.reverse;
    page.start_after = page.reverse ? end : start;  // no row has the key of a bound
    page.bound = page.reverse ? start : end;
    page.rows_max = wanted_ + (page.reverse ? kElementsPassedMax : 0);
    page.bytes_max = kOrderedPageBytes;
    if (!interval_.values) page.value_bytes_max = kOrderedMetaBytes;
    if (!page.reverse) page.skip = &sharding::meta_row_behind;
    page.written_from_ms = storage::kNoBlocks;
    return page;
  }

  bool add(std::string_view row_key, std::string_view value) {
    if (!sharding::is_meta_row(row_key)) return true;
    if (++looked_at_ == wanted_) last_ = row_key;
    if (is_shown(ctx_, options_, row_key, value, key_) && (tag_.empty() || sharding::hash_tag(key_) == tag_)) {
      const bool is_fenced = is_key_routed_to_other_keyspace(ctx_, key_);
      if (is_fenced && interval_.skips_moved_keys) return looked_at_ < wanted_;
      writer_.bulk(key_);
      if (interval_.values) add_value(value);
      has_moved_value_ = has_moved_value_ || (interval_.values && is_fenced);
      shown_ += interval_.values ? 2 : 1;
    }
    return looked_at_ < wanted_;
  }

  void add_value(std::string_view row) {
    MetaRow meta;
    if (!decode_meta_row(row, meta) || meta.type() != ValueType::kString) return writer_.null();
    meta.encoding == Encoding::kString ? writer_.bulk(meta.payload) : writer_.integer(1);
  }

  EvalContext& ctx_;
  const sharding::RangeDescriptor& range_;
  const std::string_view tag_;
  const KeyInterval& interval_;
  const ScanOptions& options_;
  const uint64_t wanted_ = rows_to_look_at(options_);
  uint64_t looked_at_ = 0, shown_ = 0;
  bool has_moved_value_ = false;  // The page has the old value of a key that lives in another keyspace now.
  std::string items_, key_, last_;
  RespWriter writer_;
};

EvalStatus evaluate_ordered_page(EvalContext& ctx, Argv argv) {
  int64_t count = 0;
  if (argv.size() > kOrderedPageWords && is_known_fences(argv.back())) argv = argv.first(argv.size() - 1);
  if (argv.size() != kOrderedPageWords || !parse_integer(argv[5], count) || count < 1) return fail(ctx, kSyntaxError);
  const std::string_view tag = is_compound(ctx.keyspace) ? argv[1] : std::string_view();
  if (tag.empty() && !is_ordered(ctx.keyspace)) return fail(ctx, kSyntaxError);
  KeyInterval interval{std::string(argv[2]), std::nullopt, argv[4].contains('r'), argv[4].contains('v')};
  if (argv[4].contains('e')) interval.end = argv[3];
  interval.skips_moved_keys = argv[4].contains('m');
  ScanOptions options{.count = static_cast<uint64_t>(count), .pattern = argv[6], .type = {}, .slot = {}};
  if (!argv[7].empty()) options.type = argv[7];
  return OrderedPage(ctx, tag, interval, options).read();
}
}  // namespace

KeyInterval interval_of_pattern(std::string_view pattern) {
  KeyInterval interval;
  interval.start = pattern.substr(0, pattern.find_first_of("*?[\\"));
  if (const size_t last = interval.start.find_last_not_of('\xFF'); last != std::string::npos)
    interval.end = interval.start.substr(0, last) + static_cast<char>(interval.start[last] + 1);
  return interval;
}

std::string_view parse_key_interval(Argv argv, KeyInterval& interval) {
  if (!is_open_start(argv[1])) interval.start = argv[1];
  if (!is_open_end(argv[2])) interval.end = argv[2];
  for (size_t at = 3; at < argv.size(); ++at) {
    if (equals_ignoring_case(argv[at], "REV")) {
      interval.reverse = true;
    } else if (equals_ignoring_case(argv[at], "WITHVALUES")) {
      interval.values = true;
    } else if (equals_ignoring_case(argv[at], "LIMIT") && ++at < argv.size()) {
      int64_t limit = 0;
      if (!parse_integer(argv[at], limit) || limit < 0) return "ERR LIMIT is not an integer, or below 0";
      interval.limit = static_cast<uint64_t>(limit);
    } else {
      return kSyntaxError;
    }
  }
  return {};
}

std::string_view common_hash_tag_of_bounds(std::string_view start, std::string_view end) {
  const std::string_view of_start = sharding::hash_tag(start), of_end = sharding::hash_tag(end);
  if (is_open_start(start)) return of_end;
  return is_open_end(end) || of_start == of_end ? of_start : std::string_view();
}

std::string_view key_range_bounds_error(KeyspaceId keyspace, std::string_view start, std::string_view end) {
  if (is_ordered(keyspace)) return {};
  if (!is_compound(keyspace)) return "ERR CAIRN.RANGE needs a keyspace with the sharding range or compound: SELECT one";
  if (!common_hash_tag_of_bounds(start, end).empty()) return {};
  return "ERR in a compound keyspace both bounds need the same {tag}, or one has a tag and the other is open: "
         "CAIRN.RANGE user:{7}:a user:{7}:m, or CAIRN.RANGE user:{7}:a +";
}

std::vector<std::string> make_ordered_page_command(std::string_view routing_key, const KeyInterval& interval,
                                                   std::string_view pattern, std::string_view type) {
  return {std::string(kOrderedPageCommand.name),
          std::string(routing_key),
          interval.start,
          interval.end.value_or(""),
          std::string(interval.end ? "e" : "") + (interval.reverse ? "r" : "") + (interval.values ? "v" : "") +
              (interval.skips_moved_keys ? "m" : ""),
          std::to_string(std::min(interval.limit, kScanPageKeysMax)),
          std::string(pattern),
          std::string(type)};
}

const CommandSpec kOrderedPageCommand = internal_command("\x01ORDERED", -static_cast<int>(kOrderedPageWords),
                                                         kReadOnly | kPlacedByArgument, &evaluate_ordered_page);

}  // namespace cairn::server
