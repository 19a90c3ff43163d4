#include "server/commands/feed/feed_steps.h"

#include "base/plant.h"
#include "server/commands/eviction.h"
#include "server/commands/import.h"
#include "server/commands/rows/row_class.h"
#include "server/commands/rows/token_row.h"
#include "server/commands/stream/stream_rows.h"
#include "sharding/key_encoding.h"
#include "sharding/range_descriptor.h"
#include "sharding/token_keys.h"
#include "storage/rows/row_page.h"

namespace cairn::server::feeds {
namespace {
constexpr char kRowFormat = 'Q';  // No meta row and no TokenRow begins with it.
constexpr uint64_t kPageRowsMax = 8192, kTrimmedAtOnce = 4096;
// The record of how far a queue is published is kept this much longer than its stream entries. A range that was offline
// may send published rows again.
constexpr uint64_t kMarkLifeMs = uint64_t{30} * 24 * 60 * 60 * 1000;
constexpr std::string_view kGapEvent = "gap";
constexpr std::string_view kMalformedBatch = "ERR internal error: a step of a feed could not be read";

// Feeds share the row kind of idempotency tokens. These numbers replace the byte that is 0 in a token's row key.
enum class FeedRow : uint8_t { kQueue = 1, kState = 2, kQueueMark = 3, kStreamMark = 4 };

std::string feed_row_prefix(KeyspaceId keyspace, std::string_view key, FeedRow kind) {
  std::string row_key = sharding::token_row_key(prefix_of_key(keyspace, key), {});
  row_key.back() = static_cast<char>(kind);
  return row_key;
}

std::string with_big_endian_suffix(std::string prefix, uint64_t number) {
  put_big_u64(prefix, number);
  return prefix;
}

EvalStatus evaluate_queue_read_and_delete(EvalContext& ctx, Argv argv) {
  Decoder in(argv[2]);
  const uint64_t feed = in.varint(), generation = in.varint(), after = in.varint();
  if (!in.ok() || ctx.rows.leader == nullptr) return fail(ctx, kMalformedBatch);
  const std::string prefix = queue_row_prefix(ctx.rows.range->keyspace_id, feed, {generation, std::string(argv[1])});
  std::string rows(1, '\0');
  const auto take = [&](std::string_view row_key, std::string_view value) {
    put_varint(rows, get_big_u64(&row_key[prefix.size()]));
    put_bytes(rows, value);
    return true;
  };
  const storage::RowPage page{.prefix = prefix,
                              .start_after = with_big_endian_suffix(prefix, after),
                              .rows_max = kPageRowsMax,
                              .bytes_max = ctx.rows.feed_page_bytes};
  RowView::PageEnd end;
  if (ctx.rows.leader->applied_page(page, take, end) == RowState::kNeedsRows) return EvalStatus::kNeedsRows;
  rows.front() = end.complete ? 1 : 0;
  while (in.ok() && !in.at_end()) ctx.rows.remove(with_big_endian_suffix(prefix, in.varint()));
  return answer(ctx, std::optional<std::string_view>(rows));
}

// One evaluation of kAppendCommand, kTendCommand or kEndCommand.
class StreamKeeper {
 public:
  explicit StreamKeeper(Call& call) : call_(call), rows_(call.ctx.rows), stream_(call, call.argv[1]) {
    Decoder in(call.argv[2]);
    delivery_ = {in.varint(), in.varint(), in.u8() != 0, {in.varint(), std::string(in.bytes())}};
    if (!in.ok()) call.refuse(kMalformedBatch);
    rows_.entry_rows_max = UINT32_MAX;  // The size of a page bounds the rows of this evaluation.
  }

  void append() {
    const auto page = Page::decode(call_.argv[3]);
    if (!page || page->rows.empty()) return call_.refuse(kMalformedBatch);
    if (rows_.cache.full) return call_.refuse(kOutOfMemory);
    const std::string marks = feed_row_prefix(call_.ctx.keyspace, call_.argv[1], FeedRow::kQueueMark);
    const std::string mark_key = with_big_endian_suffix(with_big_endian_suffix(marks, delivery_.feed),
                                                        delivery_.queue.generation) += delivery_.queue.anchor;
    const uint64_t reached = TokenRow::decode(read(mark_key)).value_or(TokenRow()).fingerprint;
    if (!open()) return;
    for (const Page::Row& row : page->rows) {
      if (row.number <= reached && !CAIRN_PLANTED("feed-without-mark")) continue;
      for (Decoder in(row.events); in.ok() && !in.at_end();) {
        const std::string_view event = in.bytes(), key = in.bytes();
        add(event, key, in.u8());
      }
    }
    if (const uint64_t last = page->rows.back().number; last > reached)
      rows_.put(mark_key, TokenRow{rows_.now_ms() + delivery_.keep_ms + kMarkLifeMs, last, 2, {}}.encode());
    close(false);
    call_.count(0);
  }

  // The last expired entry is kept and rewritten as a `gap` event, so exactly those readers and groups that have not
  // read it see a gap. The newest entry never expires, so a reader that has it can tell that it has missed nothing.
  void trim_by_age() {
    if (!open()) return;
    const uint64_t now_ms = rows_.now_ms() / 1000 * 1000, most = std::min(kTrimmedAtOnce + 1, stream_.size());
    const StreamId oldest_kept{now_ms - std::min(now_ms, delivery_.keep_ms), 0};
    const uint64_t old = most > 1 ? stream_.count_below(oldest_kept, most - 1) : 0;
    if (old > 1 && call_.ok()) stream_.trim_oldest(old - 1);
    const bool rewrites = old > 0 && call_.ok() && !is_gap(stream_.first_id());
    if (rewrites)
      stream_.store_entry_fields(stream_.first_id(),
                                 std::to_array<std::string_view>({"event", kGapEvent, "reason", "trimmed"}));
    close(old > 1 || rewrites);
    call_.count(old == kTrimmedAtOnce ? 1 : 0);
  }

  // Every new leader repeats this, perhaps long after the key has got another use. So it touches only a stream whose
  // mark is that of the feed. No feed has the next id, because the change that ends a feed takes a version too.
  void end() {
    const StreamMark mark = read_mark();
    if (!call_.ok()) return;
    if (mark.feed == delivery_.feed) {
      added_before_ = stream_.added;
      if (stream_.exists() && !stream_.rows.wrong_type() && has_ids_left()) add(kGapEvent, "off", 0);
      close(false);
      write_mark(delivery_.feed + 1);
    }
    call_.count(0);
  }

 private:
  // Records which feed has last written to the stream, and the stream's position after that write.
  struct StreamMark {
    uint64_t feed = 0, added = 0;
    StreamId last_id = {};  // Old rows lack it.
  };

  std::string_view read(const std::string& row_key) {
    const RowResult row = rows_.get(row_key);
    if (row.state == RowState::kNeedsRows) call_.rows_missing();
    return row.value;
  }

  // The mark stays where it is when SWAPDB moves the stream. Otherwise it would come back with an old copy of the
  // stream, and would vouch for it.
  std::string mark_row() const {
    return feed_row_prefix(rows_.range->keyspace_id, call_.argv[1], FeedRow::kStreamMark);
  }

  StreamMark read_mark() {
    Decoder in(read(mark_row()));
    (void)in.u8();
    StreamMark mark{in.u64(), in.u64()};
    if (in.ok() && !in.at_end()) mark.last_id = get_id(in);
    return mark;
  }

  void write_mark(uint64_t feed) {
    std::string row(1, kRowFormat);
    for (const uint64_t number : {feed, stream_.added}) put_u64(row, number);
    put_id(row, stream_.last_id());
    rows_.put(mark_row(), row);
  }

  bool has_ids_left() const { return stream_.last_id().ms != kHighestId.ms; }

  bool is_gap(StreamId id) {
    Decoder in(stream_.read_entry_fields(id).value_or(""));
    (void)in.varint();
    return in.bytes() == "event" && in.bytes() == kGapEvent;
  }

  // Returns false if the command must stop.
  bool open() {
    const StreamMark mark = read_mark();
    if (!stream_.usable() || !call_.ok()) return false;
    if (mark.feed > delivery_.feed)
      return call_.reject_with_error("ERR the feed has ended, or the stream belongs to a newer one");
    if (!has_ids_left()) return call_.reject_with_error("ERR the stream has no ids left");
    added_before_ = stream_.added;
    const bool is_own = mark.feed == delivery_.feed;
    // A reader rescans the keyspace at the first `gap` event. So that event waits until all ranges capture their
    // changes.
    has_begun_ = is_own || delivery_.is_everywhere;
    if (has_begun_ && !is_own) add(kGapEvent, "start", 0);
    if (is_own && (added_before_ < mark.added || stream_.last_id() < mark.last_id)) add(kGapEvent, "deleted", 0);
    return true;
  }

  void add(std::string_view event, std::string_view key, uint8_t database) {
    const std::string number = database != 0 ? std::to_string(database) : std::string();
    const std::array<std::string_view, 6> fields{"event", event, event == kGapEvent ? "reason" : "key",
                                                 key,     "db",  number};
    stream_.append(std::max(stream_.last_id().next(), StreamId{rows_.now_ms(), 0}),
                   Argv(fields).first(database != 0 ? 6 : 4));
  }

  void close(bool trimmed) {
    const bool grown = stream_.added != added_before_;
    if (!call_.ok() || (!grown && !trimmed)) return;
    stream_.save();
    if (grown) stream_.rows.announce("xadd");
    if (trimmed) stream_.rows.announce("xtrim");
    if (grown && has_begun_) write_mark(delivery_.feed);
  }

  Call& call_;
  RowView& rows_;
  Stream stream_;
  Delivery delivery_;
  uint64_t added_before_ = 0;
  bool has_begun_ = false;
};

void append_page_to_feed_stream(Call& call) { StreamKeeper(call).append(); }
void trim_feed_stream_by_age(Call& call) { StreamKeeper(call).trim_by_age(); }
void mark_feed_stream_ended(Call& call) { StreamKeeper(call).end(); }

constexpr CommandSpec stream_command(std::string_view name, uint64_t flags, EvaluateFn evaluate) {
  CommandSpec spec = internal_command(name, 4, flags | kUpkeep, evaluate, true);
  spec.last_key = 1;
  return spec;
}
}  // namespace

QueueName feed_queue_name_for_range(const sharding::RangeDescriptor& range) {
  if (is_ordered(range.keyspace_id)) return {range.generation, sharding::key_of_bound(range.start_key).value_or("")};
  return {range.generation, std::string(ImportStep::key_of_slot(static_cast<uint16_t>(range.first_slot)))};
}

std::string queue_row_prefix(KeyspaceId keyspace, uint64_t feed, const QueueName& queue) {
  return with_big_endian_suffix(with_big_endian_suffix(feed_row_prefix(keyspace, queue.anchor, FeedRow::kQueue), feed),
                                queue.generation);
}

std::string feed_state_row_key(KeyspaceId keyspace, std::string_view anchor) {
  return feed_row_prefix(keyspace, anchor, FeedRow::kState);
}

std::string feed_row_header(uint64_t time_ms) {
  std::string row(1, kRowFormat);
  put_u64(row, time_ms);
  return row;
}

void encode_feed_event(std::string& row, std::string_view event, std::string_view key, uint8_t database) {
  put_bytes(row, event);
  put_bytes(row, key);
  put_u8(row, database);
}

void encode_feed_gap_event(std::string& row, std::string_view reason) { encode_feed_event(row, kGapEvent, reason, 0); }

size_t Page::event_bytes() const {
  size_t bytes = 0;
  for (const Row& row : rows) bytes += row.events.size();
  return bytes;
}

std::optional<Page> Page::decode(std::string_view bytes) {
  Decoder in(bytes);
  Page page{in.u8() != 0};
  while (in.ok() && !in.at_end()) {
    const uint64_t number = in.varint();
    Decoder row(in.bytes());
    if (row.u8() != kRowFormat) return std::nullopt;
    page.rows.push_back({number, row.u64(), row.rest()});
  }
  return in.ok() ? std::optional(std::move(page)) : std::nullopt;
}

std::vector<std::string> make_take_queue_page_command(uint64_t feed, const QueueName& queue, uint64_t after,
                                                      const std::vector<uint64_t>& published) {
  std::string body;
  for (const uint64_t number : {feed, queue.generation, after}) put_varint(body, number);
  for (const uint64_t number : published) put_varint(body, number);
  return {std::string(kTakeCommand.name), queue.anchor, std::move(body)};
}

std::string Delivery::encode() const {
  std::string out;
  for (const uint64_t number : {feed, keep_ms}) put_varint(out, number);
  put_u8(out, is_everywhere ? 1 : 0);
  put_varint(out, queue.generation);
  put_bytes(out, queue.anchor);
  return out;
}

const CommandSpec kTakeCommand =
    internal_command("\001FEEDTAKE", 3, kWrite | kPlacedByArgument | kUpkeep, &evaluate_queue_read_and_delete);
const CommandSpec kAppendCommand =
    stream_command("\001FEEDADD", kWrite | kDenyOom, &with_call<&append_page_to_feed_stream>);
const CommandSpec kTendCommand = stream_command("\001FEEDTEND", kWrite, &with_call<&trim_feed_stream_by_age>);
const CommandSpec kEndCommand = stream_command("\001FEEDEND", kWrite, &with_call<&mark_feed_stream_ended>);

}  // namespace cairn::server::feeds
