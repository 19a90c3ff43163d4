#include "server/commands/generic/scan.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <functional>
#include <utility>
#include <vector>

#include "base/codec.h"
#include "base/key_place.h"
#include "server/commands/generic/ordered_page.h"
#include "server/commands/hash/hash_commands.h"
#include "server/commands/hash/hash_elements.h"
#include "server/commands/hash/hash_fields.h"
#include "server/commands/keyspaces/database_zero.h"
#include "server/commands/keyspaces/known_fences.h"
#include "server/commands/rows/glob.h"
#include "sharding/key_encoding.h"
#include "sharding/slot.h"
#include "storage/rows/row_page.h"

namespace cairn::server {
namespace {

constexpr uint64_t kPageBytesMax = 1u << 20;  // of one evaluation, but for its last row
constexpr uint64_t kMetaBytesRead = 64;       // of a meta row: its type, expiry and numbers
constexpr uint64_t kRowsExpected = 64;        // memory is taken for at once
constexpr size_t kCursorBytes = 6;            // the slot and the hash in a row key
constexpr std::string_view kEveryKey = "*";
constexpr std::string_view kInvalidSlot = "ERR Invalid slot";
// A SCAN that asks for more has turns of the loop of its own.
constexpr uint64_t kCountAtOnceMax = 100;
constexpr size_t kPatternAtOnceMax = 64;

// ---- walking in the order of a hash ----

// Rows under `prefix` are sorted by the big-endian number of `width` bytes behind it. Those of one number come
// together, unless they are the keys of a tag.
struct Walk {
  std::string prefix;
  size_t width = 4;
  uint64_t position = 0;  // number to begin with
  uint64_t end = 0;       // the number behind the last one
  uint64_t rows = 10;     // to look at, more or less
  uint64_t value_bytes_max = ~0ull;
  std::string (*skip)(std::string_view) = nullptr;
  bool by_tags = false;
  std::string after;  // the last row that was looked at, if more of its tag may follow
};

uint64_t number_of(const Walk& walk, std::string_view row_key) {
  if (row_key.size() >= walk.prefix.size() + 8) {
    return get_big_u64(row_key.data() + walk.prefix.size()) >> (64 - 8 * walk.width);
  }
  uint64_t number = 0;
  for (size_t i = 0; i < walk.width; ++i) {
    const size_t at = walk.prefix.size() + i;
    number = number << 8 | (at < row_key.size() ? static_cast<uint8_t>(row_key[at]) : 0u);
  }
  return number;
}

std::string first_row(const Walk& walk, uint64_t number) {
  std::string key = walk.prefix;
  for (size_t i = walk.width; i-- > 0;) key.push_back(static_cast<char>(number >> 8 * i));
  return key;
}

// Collects rows from the position on and moves it behind them. A page may end among the rows of one number: those are
// left for the next call, unless it began with them, which would bring them for ever. Then it reads on, or within a
// tag it says where it has stopped. Of `found`, add() takes a row, mark() says that those of another number follow, and
// cut() drops what came since.
template <class Found>
RowState walk_rows(RowView& view, Walk& walk, Found& found) {
  if (walk.position >= walk.end) return RowState::kFound;
  storage::RowPage page;
  page.prefix = walk.prefix;
  page.start_after = first_row(walk, walk.position);
  page.start_included = true;  // the row of an empty field has no more than this
  if (std::string after = std::exchange(walk.after, {}); after > page.start_after) {
    page.start_after = std::move(after);
    page.start_included = false;
  }
  page.rows_max = walk.rows + 1;
  page.bytes_max = kPageBytesMax;
  page.value_bytes_max = walk.value_bytes_max;
  page.skip = walk.skip;
  page.written_from_ms = storage::kNoBlocks;
  uint64_t last = ~0ull;  // number
  const auto take = [&](std::string_view key, std::string_view value) {
    if (const uint64_t number = number_of(walk, key); number != last) {
      last = number;
      found.mark();
    }
    found.add(key, value);
    return true;
  };
  for (;;) {
    RowView::PageEnd end;
    const RowState state = view.page(page, std::ref(take), end);
    if (state != RowState::kFound) return state;
    if (end.complete) {
      walk.position = walk.end;
      return state;
    }
    const uint64_t reached = number_of(walk, end.reached);
    if (reached > walk.position) {
      walk.position = reached;
      if (last == reached) found.cut();
      return state;
    }
    if (walk.by_tags) {
      walk.after = std::move(end.reached);
      return state;
    }
    page.start_after = std::move(end.reached);
    page.start_included = false;
    page.rows_max = kScanPageKeysMax;
  }
}

bool passes_pattern(const std::optional<std::string_view>& pattern, std::string_view text) {
  return !pattern || *pattern == kEveryKey || glob_matches(*pattern, text);
}

// ---- keys ----

using SlotTag = std::array<char, 3>;

// For every slot some letters and digits that are in it.
std::vector<SlotTag> make_slot_tags() {
  constexpr std::string_view kDigits = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
  std::vector<SlotTag> tags(sharding::kSlots, SlotTag{});
  for (const char a : kDigits) {
    for (const char b : kDigits) {
      for (const char c : kDigits) {
        const SlotTag tag{a, b, c};
        SlotTag& known = tags[sharding::key_slot({tag.data(), tag.size()})];
        if (known[0] == '\0') known = tag;
      }
    }
  }
  return tags;
}

bool is_of_type(const MetaRow& meta, std::string_view type) {
  const auto lower = [](char c) { return c >= 'A' && c <= 'Z' ? static_cast<char>(c + 32) : c; };
  return std::ranges::equal(type, to_string(meta.type()), {}, lower, lower);
}

// The keys of meta rows, as they are sent.
class KeysFound {
 public:
  KeysFound(EvalContext& ctx, const ScanOptions& options)
      : ctx_(ctx), options_(options), writer_(keys_, ctx.reply.proto()) {}
  void add(std::string_view row_key, std::string_view value) {
    ++now_.rows;
    if (!is_shown(ctx_, options_, row_key, value, key_)) return;
    writer_.bulk(key_);
    ++now_.shown;
  }
  void mark() {
    marked_ = now_;
    marked_bytes_ = keys_.size();
  }
  void cut() {
    now_ = marked_;
    keys_.resize(marked_bytes_);
  }
  uint64_t rows() const { return now_.rows; }
  void write(RespWriter& reply) const {
    reply.array(now_.shown);
    reply.raw(keys_);
  }

 private:
  struct Count {
    uint64_t rows = 0;
    uint64_t shown = 0;
  };
  EvalContext& ctx_;
  const ScanOptions& options_;
  std::string keys_, key_;
  RespWriter writer_;
  Count now_, marked_;
  size_t marked_bytes_ = 0;
};

// One page, from `cursor` and `after` on, which go to the next one; at the end of all slots they are 0 and empty.
RowState walk_keys(EvalContext& ctx, const ScanOptions& options, uint64_t& cursor, std::string& after,
                   KeysFound& found) {
  Walk walk;
  sharding::append_keyspace_prefix(walk.prefix, ctx.keyspace);
  walk.width = kCursorBytes;
  walk.position = cursor;
  const uint32_t slots_end = ctx.rows.leader != nullptr ? ctx.rows.leader->slots_end() : sharding::kSlots;
  walk.end = uint64_t{std::max(slots_end, ctx.slot + 1u)} << 32;
  walk.rows = rows_to_look_at(options);
  walk.value_bytes_max = kMetaBytesRead;
  walk.skip = &sharding::meta_row_behind;
  walk.by_tags = is_compound(ctx.keyspace);
  walk.after = std::move(after);
  const RowState state = walk_rows(ctx.rows, walk, found);
  after = std::move(walk.after);
  cursor = walk.position >= kScanCursorEnd ? 0 : walk.position;
  return state;
}

EvalStatus scan_range(EvalContext& ctx, Argv argv) {
  ScanOptions options;
  uint64_t cursor = 0;
  int64_t count = 0;
  const bool compound = is_compound(ctx.keyspace);
  const size_t words = compound ? 6 : 5;
  if (argv.size() == words + 1 && is_known_fences(argv.back())) argv = argv.first(words);
  if (argv.size() != words || !parse_scan_cursor(argv[1], cursor).empty() || !parse_integer(argv[2], count)) {
    return fail(ctx, kSyntaxError);
  }
  options.count = static_cast<uint64_t>(std::max<int64_t>(count, 1));
  options.pattern = argv[3];
  if (!argv[4].empty()) options.type = argv[4];
  KeysFound found(ctx, options);
  std::string after(compound ? argv[5] : std::string_view());
  if (walk_keys(ctx, options, cursor, after, found) != RowState::kFound) return EvalStatus::kNeedsRows;
  ctx.reply.array(compound ? 4 : 3);
  ctx.reply.integer(static_cast<int64_t>(found.rows()));
  ctx.reply.bulk(std::to_string(cursor));
  if (compound) ctx.reply.bulk(after);
  found.write(ctx.reply);
  return EvalStatus::kDone;
}

EvalStatus scan_at_once(EvalContext& ctx, Argv argv) {
  ScanOptions options;
  uint64_t cursor = 0;
  (void)parse_scan_cursor(argv[1], cursor);
  (void)parse_scan_options(argv.subspan(2), true, options);
  if (options.count > kCountAtOnceMax || (options.pattern && options.pattern->size() > kPatternAtOnceMax)) {
    return EvalStatus::kNeedsRows;
  }
  if (is_kept_cursor(cursor)) return EvalStatus::kNeedsRows;
  cursor = position_of_cursor(ctx.keyspace, ctx.rows.level, cursor);
  KeysFound found(ctx, options);
  std::string after;
  if (walk_keys(ctx, options, cursor, after, found) != RowState::kFound || !after.empty())
    return EvalStatus::kNeedsRows;
  if (cursor != 0 && found.rows() < options.count) return EvalStatus::kNeedsRows;  // it goes on in the next range
  ctx.reply.array(2);
  ctx.reply.bulk(std::to_string(cursor_at_position(ctx.keyspace, ctx.rows.level, cursor)));
  found.write(ctx.reply);
  return EvalStatus::kDone;
}

// ---- fields ----

EvalStatus answer_fields(EvalContext& ctx, uint64_t cursor, const std::vector<HashField>& fields, bool names_only) {
  ctx.reply.array(2);
  ctx.reply.bulk(std::to_string(cursor));
  ctx.reply.array((names_only ? 1 : 2) * fields.size());
  for (const HashField& field : fields) {
    ctx.reply.bulk(field.name);
    if (!names_only) ctx.reply.bulk(field.value);
  }
  return EvalStatus::kDone;
}

struct RowsFound {
  std::vector<std::pair<std::string, std::string>> rows;
  size_t marked = 0;
  void add(std::string_view key, std::string_view value) { rows.emplace_back(key, value); }
  void mark() { marked = rows.size(); }
  void cut() { rows.resize(marked); }
};

// Long values make a page too large that its rows do not: it ends before the number that goes beyond.
void shorten(Walk& walk, RowsFound& found, Encoding encoding) {
  uint64_t bytes = 0, last = ~0ull;
  for (size_t i = 0; i < found.rows.size(); ++i) {
    const auto& [key, row] = found.rows[i];
    const uint64_t number = number_of(walk, key);
    if (bytes > kPageBytesMax && number != last) {
      walk.position = number;
      return found.rows.resize(i);
    }
    last = number;
    ElementValue value;
    if (decode_element(encoding, row, value)) bytes += key.size() + value.size();
  }
}

EvalStatus scan_elements(EvalContext& ctx, const KeyAccess& key, uint64_t cursor, const ScanOptions& options) {
  Walk walk;
  sharding::append_element_prefix(walk.prefix, ctx.keyspace, key.slot(), key.user_key(), key.meta().version);
  walk.position = cursor;
  walk.end = uint64_t{1} << 32;
  walk.rows = rows_to_look_at(options);
  RowsFound found;
  found.rows.reserve(std::min(walk.rows + 1, kRowsExpected));
  if (walk_rows(ctx.rows, walk, found) != RowState::kFound) return EvalStatus::kNeedsRows;
  if (!options.names_only) shorten(walk, found, key.meta().encoding);
  std::vector<HashField> fields;
  bool needs_rows = false;
  for (const auto& [row_key, row] : found.rows) {
    const size_t name_at = walk.prefix.size() + walk.width;
    ElementValue value;
    if (row_key.size() < name_at || !decode_element(key.meta().encoding, row, value)) return fail(ctx, kCorruptRow);
    const std::string_view name = std::string_view(row_key).substr(name_at);
    if (!passes_pattern(options.pattern, name)) continue;
    std::string_view text;
    const Answered answered =
        options.names_only ? Answered() : element_text(ctx, key.key_prefix(), key.meta().version, value, text);
    if (answered == EvalStatus::kDone) return *answered;
    needs_rows = needs_rows || answered.has_value();
    fields.push_back({name, text, 0});
  }
  if (needs_rows) return EvalStatus::kNeedsRows;
  return answer_fields(ctx, walk.position >= walk.end ? 0 : walk.position, fields, options.names_only);
}

}  // namespace

std::string_view tag_of_slot(uint16_t slot) {
  static const std::vector<SlotTag> kTags = make_slot_tags();
  return {kTags[slot].data(), kTags[slot].size()};
}

bool is_row_of_key(std::string_view row_key) { return !sharding::key_prefix_of(row_key).empty(); }

uint64_t cursor_at_position(KeyspaceId keyspace, uint32_t level, uint64_t position) {
  return position != 0 && is_compound(keyspace) && level >= kWholeScansLevel ? position | kCursorByTags : position;
}

uint64_t position_of_cursor(KeyspaceId keyspace, uint32_t level, uint64_t cursor) {
  if (is_kept_cursor(cursor) || (is_default(keyspace) && is_stamped_cursor(cursor))) return 0;
  const uint64_t position = cursor & ~kCursorByTags;
  if (position >= kScanCursorEnd) return kScanCursorEnd - 1;  // As in Redis, any number is a cursor.
  const bool is_foreign =
      position != cursor ? !is_compound(keyspace) : cursor_at_position(keyspace, level, position) != cursor;
  return is_foreign ? position & kSlotOfCursor : position;
}

uint64_t stamp_of_cursors(std::span<const KeyspaceId> keyspaces, uint64_t switches) {
  constexpr uint64_t kStamps = kStampOfCursor / kScanCursorEnd;
  return std::ranges::all_of(keyspaces, &has_positions) ? 0 : ((switches % kStamps) + 1) * kScanCursorEnd;
}

uint64_t position_of_stamped_cursor(uint64_t cursor, uint64_t stamp) {
  const bool is_current = is_stamped_cursor(cursor) && (cursor & kStampOfCursor) == stamp;
  return position_of_cursor({}, kDatabaseZeroLevel, is_current ? cursor & ~kStampOfCursor : cursor);
}

uint64_t cursor_of_row(std::string_view row_key) {
  constexpr size_t kPositionAt = 5;  // behind the keyspace and the kind of its rows
  uint64_t cursor = 0;
  for (size_t at = kPositionAt; at < kPositionAt + kCursorBytes; ++at)
    cursor = cursor << 8 | (at < row_key.size() ? static_cast<uint8_t>(row_key[at]) : 0U);
  return cursor;
}

uint64_t position_of_key(std::string_view key) {
  return uint64_t{sharding::key_slot(key)} << 32U | sharding::key_hash({}, key);
}

std::string row_before_cursor(KeyspaceId keyspace, uint64_t cursor) {
  Walk walk;
  sharding::append_keyspace_prefix(walk.prefix, keyspace);
  walk.width = is_ordered(keyspace) ? 0 : kCursorBytes;
  return first_row(walk, cursor);
}

storage::RowPage page_of_meta_rows(KeyspaceId keyspace, std::string start_after, uint64_t rows_max) {
  storage::RowPage page{.prefix = {},
                        .start_after = std::move(start_after),
                        .rows_max = rows_max,
                        .bytes_max = kPageBytesMax,
                        .value_bytes_max = kMetaBytesRead,
                        .skip = &sharding::meta_row_behind,
                        .written_from_ms = storage::kNoBlocks};
  sharding::append_keyspace_prefix(page.prefix, keyspace);
  return page;
}

bool is_shown(EvalContext& ctx, const ScanOptions& options, std::string_view row_key, std::string_view row_value,
              std::string& key) {
  if (!sharding::user_key_of_meta_row(row_key, key)) return false;
  MetaRow meta;
  const bool known = decode_meta_row(row_value, meta);
  if (known && meta.is_due(ctx.rows.expiry_clock_ms())) return false;
  if (options.type && !(known && is_of_type(meta, *options.type))) return false;
  return passes_pattern(options.pattern, key);
}

std::string cluster_scan_cursor(uint64_t cursor) {
  if (cursor == 0) return "0";
  return "0-{" + std::string(tag_of_slot(slot_of_cursor(cursor))) + "}-" + std::to_string(cursor);
}

std::string_view parse_cluster_scan(Argv argv, uint64_t& cursor, ScanOptions& parsed) {
  std::vector<std::string_view> options;
  for (size_t i = 2; i < argv.size(); i += 2) {
    const bool slot = equals_ignoring_case(argv[i], "SLOT") && i + 1 < argv.size();
    if (!slot) {
      options.insert(options.end(), argv.begin() + static_cast<ptrdiff_t>(i),
                     argv.begin() + static_cast<ptrdiff_t>(std::min(i + 2, argv.size())));
      continue;
    }
    int64_t number = 0;
    if (!parse_integer(argv[i + 1], number) || number < 0 || number >= sharding::kSlots) return kInvalidSlot;
    parsed.slot = static_cast<uint16_t>(number);
  }
  if (const std::string_view error = parse_scan_options(options, true, parsed); !error.empty()) return error;
  const std::string_view text = argv[1];
  cursor = uint64_t{parsed.slot.value_or(0)} << 32;
  if (text == "0") return {};
  const size_t tag = text.find("-{"), end = text.rfind("}-");
  if (tag == std::string_view::npos || end == std::string_view::npos || end < tag + 2) return kInvalidCursor;
  uint64_t position = 0;
  const char* behind = text.data() + text.size();
  const auto [at, error] = std::from_chars(text.data() + end + 2, behind, position);
  if (at != behind || error != std::errc()) return kInvalidCursor;
  const uint16_t slot = sharding::key_slot(text);
  if (position == 0) position = uint64_t{slot} << 32;  // as Valkey goes to the next node: the beginning of the slot
  if ((position & ~kCursorByTags) >= kScanCursorEnd && !is_kept_cursor(position) && !is_stamped_cursor(position))
    return kInvalidCursor;
  if (slot_of_cursor(position) != slot || slot != parsed.slot.value_or(slot)) return kInvalidCursor;
  cursor = position;
  return {};
}

std::string_view scan_error(const CommandSpec& spec, Argv argv) {
  uint64_t cursor = 0;
  ScanOptions options;
  if (spec.form == CommandForm::kClusterScan) return parse_cluster_scan(argv, cursor, options);
  if (KeyInterval interval; spec.form == CommandForm::kKeyInterval) return parse_key_interval(argv, interval);
  if (spec.form != CommandForm::kScan) return {};
  const std::string_view error = parse_scan_cursor(argv[1], cursor);
  return error.empty() ? parse_scan_options(argv.subspan(2), true, options) : error;
}

EvalStatus evaluate_hscan(EvalContext& ctx, Argv argv) {
  uint64_t cursor = 0;
  if (const std::string_view error = parse_scan_cursor(argv[2], cursor); !error.empty()) return fail(ctx, error);
  KeyAccess key(ctx, argv[1], ctx.slot);
  if (const Answered answered = load_hash(ctx, key)) return *answered;
  if (!key.found()) return answer_fields(ctx, 0, {}, false);
  ScanOptions options;
  if (const std::string_view error = parse_scan_options(argv.subspan(3), false, options, "NOVALUES"); !error.empty()) {
    return fail(ctx, error);
  }
  if (key.exploded()) return scan_elements(ctx, key, cursor, options);
  // A small hash comes whole, whatever the cursor and the count, as Redis has it.
  std::vector<HashField> fields;
  if (!decode_fields(key.meta().payload, fields)) return fail(ctx, kCorruptRow);
  std::erase_if(fields, [&](const HashField& field) { return !passes_pattern(options.pattern, field.name); });
  return answer_fields(ctx, 0, fields, options.names_only);
}

const CommandSpec kScanRangeCommand = internal_command("\x01SCAN", -5, kReadOnly | kForOneReplica, &scan_range);
const CommandSpec kScanAtOnceCommand = internal_command("\x01SCANNOW", -2, kReadOnly, &scan_at_once);

}  // namespace cairn::server
