#include "server/replica/commit/feed_queue.h"

#include <algorithm>

#include "base/assert.h"
#include "base/plant.h"
#include "server/replica/commit/replica_state.h"
#include "server/replica/evaluation/pending_effects.h"
#include "sharding/slot.h"
#include "storage/tablet/tablet.h"

namespace cairn::server {
namespace {
// The feed's state is stored twice, and this second row sorts after all keys. So a split leaves one row to each half,
// and a merge keeps one from each parent.
constexpr std::string_view kLastStateRow = "\xff\xff\xff\xff\007feed";
// The first format is only read. It lacks the flags, and the sizes of inherited queues.
constexpr char kFirstStateFormat = 'S', kStateFormat = 'T';
constexpr uint8_t kWasWeak = 1;                // The leader has answered writes before their commit.
constexpr uint8_t kHandedOver = 2;             // The leader has stopped taking writes, to transfer its leadership.
constexpr size_t kQueueRowBytes = 16U << 10U;  // A fuller row takes no further event.
constexpr size_t kQueueRowOverhead = 64;
// The largest entry that fits into a network frame together with its write receipts.
constexpr size_t kEntryWithEventsMax = 72U << 20U;
constexpr unsigned kRowOfEntryBits = 16;
// The queue's size is saved when it has changed by 1/64 of its limit. At 1/4 of the limit, the feed counts as lagging.
constexpr uint64_t kSavedShare = 64, kWarningShare = 4;
// Writes wait when the backlogs of a keyspace's ranges add up to 1/16 of the limit (4 MiB by default), so the stream
// can catch up quickly. Each range is allowed at least 1/512, or its batches would be too small.
constexpr uint64_t kPacedShare = 16, kLeastPacedShare = 512;
constexpr Duration kLagsAfter = 5 * kSecond;
constexpr uint64_t kDropToldMs = 300'000;

size_t feed_queue_row_bytes(std::string_view events) { return events.size() + kQueueRowOverhead; }
}  // namespace

uint64_t FeedQueue::range_time_ms() const {
  return replica_.clock.time_ms(replica_.loop.wall_ms(), replica_.loop.now());
}

bool FeedQueue::is_healthy() const { return pace_.is_healthy(replica_.loop.now()); }

bool FeedQueue::has_weak_durability() const { return is_weak(replica_.log.rule().mode); }

// Whether the command has to wait for a lagging feed. A transaction across ranges waits only before it prepares,
// because afterwards it must be able to finish. Expiry and eviction check throttles_expiry_and_eviction() themselves.
bool FeedQueue::may_produce_events(const CommandSpec& spec) {
  return (spec.flags & (kWrite | kUpkeep)) == kWrite &&
         (spec.step_kind == StepKind::kNone || spec.step_kind == StepKind::kPrepare);
}

void FeedQueue::split_backlog_limit_among(size_t ranges) {
  const uint64_t most = replica_.options.feed_queue_bytes_max;
  const uint64_t limit = std::max(most / kPacedShare / std::max<size_t>(ranges, 1), most / kLeastPacedShare);
  if (!CAIRN_PLANTED("feed-without-pace")) pace_.set_limit(std::max<uint64_t>(limit, 2));
}

bool FeedQueue::has_current_settings() const {
  return encoded_ == replica_.shape.feed && (encoded_.empty() || is_weak_ == has_weak_durability());
}

void FeedQueue::follow() {
  if (has_current_settings()) return;
  is_weak_ = has_weak_durability();
  // If only the durability has changed, wake the publisher, which saves that in the stored state.
  if (encoded_ == replica_.shape.feed) return replica_.host.schedule_feed_publishing(replica_.range, false);
  CAIRN_ASSERT_MSG(open_rows_.empty(), "the feed changes while commands run");
  const bool is_first_look = encoded_.empty();
  const uint64_t before = feed_.id;
  feed_ = Feed::decode(encoded_ = replica_.shape.feed);
  if (is_first_look || feed_.id != before) {
    own_ = feeds::feed_queue_name_for_range(replica_.shape);
    stored_ = Stored::kUnknown;
    bytes_ = inherited_bytes_ = dropped_ms_ = after_ = 0;
    next_page.clear();
    undeleted_.clear();
    troubles_ = {};
    is_everywhere = false;
    oldest_ms_ = feed_.is_on() ? range_time_ms() : 0;
    pace_ = {};
    pace_.begin_waiting(replica_.loop.now());
    split_backlog_limit_among(1);
  }
  replica_.host.schedule_feed_publishing(replica_.range, is_stream_maintainer());
}

bool FeedQueue::is_stream_maintainer() const {
  return (feed_.is_on() || !feed_.ended.empty()) &&
         (is_ordered(replica_.shape.keyspace_id) ? own_.anchor.empty() : replica_.shape.first_slot == 0);
}

void FeedQueue::extract_feed_events(Notices& notices) {
  const auto is_for_feed = [](const Notice& notice) {
    return notice.kind == Notice::Kind::kFeedEvent || notice.kind == Notice::Kind::kFeedGap;
  };
  for (const Notice& notice : notices) {
    if (is_for_feed(notice) && feed_.is_on()) capture_event_or_gap(notice);
  }
  std::erase_if(notices, is_for_feed);
}

void FeedQueue::capture_event_or_gap(const Notice& notice) {
  const uint64_t backlog_before = backlog();
  if (open_rows_.empty() || open_rows_.back().size() >= kQueueRowBytes) {
    open_rows_.emplace_back();
    open_bytes_ += 2 * (kQueueRowOverhead + own_.anchor.size());
  }
  std::string& row = open_rows_.back();
  const size_t before = row.size();
  if (notice.kind == Notice::Kind::kFeedEvent) {
    feeds::encode_feed_event(row, notice.data, notice.name, static_cast<uint8_t>(notice.number));
    replica_.metrics.feed_events.add_owned();
  } else if (!CAIRN_PLANTED("feed-without-gap")) {
    feeds::encode_feed_gap_event(row, notice.name);
  }
  const std::string_view event = notice.data;
  open_bytes_ += row.size() - before;
  pace_.added(row.size() - before, backlog_before, event.ends_with("expired") || event == "evicted");
  if (notice.kind == Notice::Kind::kFeedGap && notice.number != 0) {
    is_erased_ = true;
    bytes_ = 0;
  }
}

void FeedQueue::append_captured_events(std::string& payload) {
  const std::string prefix = feeds::queue_row_prefix(replica_.shape.keyspace_id, feed_.id, own_);
  const uint64_t now_ms = range_time_ms();
  const bool was_empty = oldest_ms_ == 0;
  if (was_empty) {
    oldest_ms_ = now_ms;
    pace_.begin_waiting(replica_.loop.now());
  }
  for (const std::string& events : open_rows_) bytes_ += feed_queue_row_bytes(events);
  // While the publisher is healthy, nothing is dropped: throttling bounds the queue, apart from very large writes.
  const bool may_drop = CAIRN_PLANTED("feed-without-pace") || !is_healthy();
  const bool drops = (bytes_ > replica_.options.feed_queue_bytes_max && may_drop) ||
                     payload.size() + open_bytes_ > kEntryWithEventsMax;
  storage::WriteBatch rows;
  if (drops) {
    rows.remove_prefix(prefix);
    open_rows_.assign(1, {});
    feeds::encode_feed_gap_event(open_rows_.front(), "overflow");
    bytes_ = feed_queue_row_bytes(open_rows_.front());
    dropped_ms_ = now_ms;
    replica_.metrics.feed_gaps.add_owned();
    if (stored_ == Stored::kCurrent) stored_ = Stored::kOutdated;
  }
  CAIRN_ASSERT(open_rows_.size() >> kRowOfEntryBits == 0);
  sealed_ = replica_.core().last_index().next();
  uint64_t number = sealed_.value << kRowOfEntryBits;
  for (const std::string& events : std::exchange(open_rows_, {})) {
    const std::string value = feeds::feed_row_header(drops ? oldest_ms_ : now_ms) + events;
    if (CAIRN_PLANTED("feed-publishes-before-commit") && was_empty && next_page.empty()) {
      put_varint(next_page = "\1", number);
      put_bytes(next_page, value);
    }
    std::string row_key = prefix;
    put_big_u64(row_key, number++);
    rows.put(row_key, value);
  }
  open_bytes_ = 0;
  if (has_failover_gap_) replica_.succession.is_unsettled = false;
  payload += rows.bytes();
  replica_.host.schedule_feed_publishing(replica_.range, false);
}

// ---- the stored state ----

bool FeedQueue::sync_stored_state(bool is_leader_transfer) {
  follow();
  if (stored_ == Stored::kUnknown) load_stored_state();
  if (stored_ < Stored::kOutdated) return false;
  if (replica_.succession.is_unsettled && !has_failover_gap_) add_gap_if_failover();
  const uint8_t flags = !feed_.is_on() || !is_weak_ ? 0 : is_leader_transfer ? kWasWeak | kHandedOver : kWasWeak;
  const bool has_other_flags = feed_.is_on() && std::exchange(saved_flags_, flags) != flags;
  const auto distance = [](uint64_t a, uint64_t b) { return std::max(a, b) - std::min(a, b); };
  const uint64_t drift = distance(bytes_, saved_bytes_) + distance(inherited_bytes_, saved_inherited_bytes_);
  // While publishing fails, every change of size is saved. The size matters most then, and retries are rare.
  const uint64_t drift_max = troubles_[0].error.empty() ? replica_.options.feed_queue_bytes_max / kSavedShare : 0;
  if (stored_ == Stored::kOutdated || is_erased_ || has_other_flags ||
      (drift > drift_max && replica_.admission.has_room()))
    write_state_to_batch();
  return true;
}

// Decides whether a new leader adds a gap marker to the feed. Under a weak durability, a failover may undo a write that
// a consumer has read, and no event would correct that. A planned transfer loses nothing, but only the request to take
// over and the stored kHandedOver together prove one: a failing leader sends the same request, and a failed transfer
// leaves the flag behind. kWasWeak is stored because a node that has just started may not know the durability yet.
void FeedQueue::add_gap_if_failover() {
  const bool was_transfer = replica_.succession.was_asked && (saved_flags_ & kHandedOver) != 0;
  if (!feed_.is_on() || was_transfer || (!is_weak_ && (saved_flags_ & kWasWeak) == 0)) {
    replica_.succession.is_unsettled = false;
    return;
  }
  // Only append_captured_events() clears `is_unsettled`, so the gap is written again if the open batch is discarded.
  has_failover_gap_ = true;
  capture_event_or_gap({.kind = Notice::Kind::kFeedGap, .name = "failover"});
  stored_ = Stored::kOutdated;  // This forces a log entry, which carries the gap.
}

void FeedQueue::recount_inherited_bytes() {
  inherited_bytes_ = CAIRN_PLANTED("feed-counts-own-queue-twice") ? bytes_ : 0;
  for (const Queue& queue : queues_) inherited_bytes_ += queue.bytes;
}

void FeedQueue::load_stored_state() {
  stored_ = Stored::kLoading;
  storage::FetchRequest request;
  request.rows = {feeds::feed_state_row_key(replica_.shape.keyspace_id, own_.anchor), std::string(kLastStateRow)};
  replica_.tablet.fetch(std::move(request), life_.guard([this, id = feed_.id](Result<storage::FetchResult> result) {
    if (id != feed_.id || stored_ != Stored::kLoading) return;
    stored_ = Stored::kUnknown;
    if (!result) return record_or_clear_error(false, to_string(result.error()));
    const std::string first = result->rows[0].value_or(""), last = result->rows[1].value_or("");
    queues_ = {{own_}};
    saved_bytes_ = 0;
    // The first format has no flags, so the request to take over is accepted as proof of a transfer.
    saved_flags_ = kHandedOver;
    merge_stored_state(first);
    if (last != first) merge_stored_state(last);
    std::ranges::sort(queues_, {}, &Queue::name);
    CAIRN_ASSERT_MSG(queues_.back().name == own_, "a range has a higher generation than all that it stems from");
    if (CAIRN_PLANTED("feed-split-forgets-queue") && replica_.shape.made_from.empty()) queues_ = {{own_}};
    bytes_ += saved_bytes_;
    recount_inherited_bytes();
    saved_inherited_bytes_ = inherited_bytes_;
    const bool is_stored = first == last && first == (feed_.is_on() ? encode_state() : "");
    stored_ = is_stored ? Stored::kCurrent : Stored::kOutdated;
    replica_.touch();
  }));
}

void FeedQueue::merge_stored_state(std::string_view row) {
  const sharding::RangeDescriptor& shape = replica_.shape;
  Decoder in(row);
  const uint8_t format = in.u8();
  if (format != kFirstStateFormat && format != kStateFormat) return;
  const uint64_t id = in.u64(), last_bytes = in.varint(), dropped_ms = in.varint();
  if (format == kStateFormat) saved_flags_ = in.u8();
  if (id == feed_.id) dropped_ms_ = std::max(dropped_ms_, dropped_ms);
  while (in.ok() && !in.at_end()) {
    const feeds::QueueName queue{in.varint(), std::string(in.bytes())};
    const uint64_t listed_bytes = format == kStateFormat ? in.varint() : 0;
    const uint64_t bytes = in.at_end() ? last_bytes : listed_bytes;
    const bool is_here = shape.holds(sharding::key_slot(queue.anchor), queue.anchor);
    if (is_here && in.at_end() && queue.anchor != own_.anchor)
      void_prefixes_.push_back(feeds::feed_state_row_key(shape.keyspace_id, queue.anchor));
    if (id != feed_.id) {
      if (is_here) void_prefixes_.push_back(feeds::queue_row_prefix(shape.keyspace_id, id, queue));
    } else if (queue == own_) {
      saved_bytes_ = bytes;
    } else if (std::ranges::count(queues_, queue, &Queue::name) == 0) {
      queues_.push_back({queue, bytes});
    }
  }
}

std::string FeedQueue::encode_state() const {
  std::string row(1, kStateFormat);
  put_u64(row, feed_.id);
  for (const uint64_t number : {saved_bytes_, dropped_ms_}) put_varint(row, number);
  put_u8(row, saved_flags_);
  for (const Queue& queue : queues_) {
    put_varint(row, queue.name.generation);
    put_bytes(row, queue.name.anchor);
    put_varint(row, queue.bytes);
  }
  return row;
}

void FeedQueue::write_state_to_batch() {
  stored_ = Stored::kCurrent;
  saved_bytes_ = bytes_;
  saved_inherited_bytes_ = inherited_bytes_;
  is_erased_ = false;
  storage::WriteBatch& batch = pending_.open_batch();
  for (const std::string& prefix : std::exchange(void_prefixes_, {})) batch.remove_prefix(prefix);
  const std::string first = feeds::feed_state_row_key(replica_.shape.keyspace_id, own_.anchor);
  for (const std::string_view row_key : {std::string_view(first), kLastStateRow})
    feed_.is_on() ? batch.put(row_key, encode_state()) : batch.remove(row_key);
}

// ---- the progress of publishing ----

FeedQueue::Turn FeedQueue::next_publish_position() const {
  const feeds::QueueName& queue = queues_.front().name;
  return {feed_.id, queue, queue == own_, replica_.tablet.applied().index, after_, undeleted_};
}

// Whether a publishing step still matches the current position. It may have been started by an earlier FeedQueue of
// this range, and accepting its result could then skip rows that were never deleted.
bool FeedQueue::matches_position(const Turn& position) const {
  return stored_ >= Stored::kOutdated && position.feed == feed_.id && position.queue == queues_.front().name &&
         position.after == after_;
}

bool FeedQueue::retire_queue_if_drained(const Turn& position, const feeds::Page& page) {
  if (!matches_position(position)) return true;
  undeleted_.clear();
  if (!page.rows.empty()) oldest_ms_ = page.rows.front().time_ms;
  if (!page.rows.empty() || !page.is_last) return true;
  if (backlog() != 0) replica_.touch();  // The sizes are estimates, so writes may wait for a queue that is empty.
  if (!position.is_own) {                // An inherited queue gets no new rows, so it is finished.
    queues_.erase(queues_.begin());
    recount_inherited_bytes();
    after_ = 0;
    stored_ = Stored::kOutdated;
    return true;
  }
  if (position.queue != own_ || sealed_ > position.applied) return true;
  bytes_ = oldest_ms_ = 0;
  pace_.drained();
  return false;
}

void FeedQueue::advance_past_published_page(const Turn& position, const feeds::Page& page, std::string following) {
  if (!matches_position(position)) return;
  if (const auto next = feeds::Page::decode(following)) {
    undeleted_.clear();
    if (!next->rows.empty()) {
      oldest_ms_ = next->rows.front().time_ms;
      next_page = std::move(following);
    }
  }
  uint64_t& bytes = position.queue == own_ ? bytes_ : queues_.front().bytes;
  for (const feeds::Page::Row& row : page.rows) {
    undeleted_.push_back(after_ = row.number);
    bytes -= std::min(bytes, feed_queue_row_bytes(row.events));
  }
  recount_inherited_bytes();
  pace_.published(page.event_bytes(), replica_.loop.now());
  replica_.touch();  // Lets throttled writes continue.
}

void FeedQueue::record_or_clear_error(bool of_maintenance, std::string_view error) {
  Trouble& trouble = troubles_.at(of_maintenance ? 1 : 0);
  trouble = {std::string(error), error.empty() ? kNever : std::min(trouble.since, replica_.loop.now())};
  if (of_maintenance || error.empty()) return;
  pace_.failed();
  replica_.touch();  // Lets throttled writes continue, since none waits for a broken stream.
}

FeedQueue::Facts FeedQueue::lag_and_error_status() const {
  const uint64_t now_ms = range_time_ms();
  Facts facts{oldest_ms_ == 0 ? 0 : now_ms - std::min(now_ms, oldest_ms_), bytes_};
  if (inherited_bytes_ != 0) facts.bytes = std::max(bytes_, std::ranges::max(queues_, {}, &Queue::bytes).bytes);
  facts.lags =
      facts.lag_ms >= kLagsAfter / kMillisecond || facts.bytes >= replica_.options.feed_queue_bytes_max / kWarningShare;
  facts.has_dropped = dropped_ms_ != 0 && now_ms < dropped_ms_ + kDropToldMs;
  for (const Trouble& trouble : troubles_) {
    if (trouble.error.empty()) continue;
    if (facts.trouble.empty()) facts.trouble = trouble.error;
    facts.lags = facts.lags || replica_.loop.now() >= trouble.since + kLagsAfter;
  }
  return facts;
}

const char* FeedQueue::check_invariants() const {
  if (open_rows_.empty() != (open_bytes_ == 0)) return "the size of the captured events does not match their rows";
  if (!undeleted_.empty() && undeleted_.back() != after_) return "the rows to delete are not those published last";
  if (stored_ < Stored::kOutdated) return nullptr;  // The list of queues has not been loaded yet.
  if (std::ranges::adjacent_find(queues_, std::ranges::greater_equal(), &Queue::name) != queues_.end())
    return "the queues are not ordered from oldest to newest";
  if (queues_.empty() || queues_.back().name != own_) return "the last queue is not the range's own";
  uint64_t bytes = 0;
  for (const Queue& queue : queues_) bytes += queue.bytes;
  return bytes == inherited_bytes_ ? nullptr : "the size of the inherited queues is not the sum of their sizes";
}

}  // namespace cairn::server
