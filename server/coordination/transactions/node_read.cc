#include "server/coordination/transactions/node_read.h"

#include <algorithm>

#include "base/assert.h"
#include "base/checksum.h"
#include "server/ranges/ranges.h"
#include "server/replica/replica.h"
#include "server/replica/transaction_participant.h"
#include "sharding/key_encoding.h"
#include "sharding/slot.h"

namespace cairn::server {

struct NodeRead::Range {
  Replica* replica = nullptr;
  UnlockedReads* reads = nullptr;
  UnlockedReads::Pass pass = {};
  const ReadMark* mark = nullptr;      // The mark of a validation.
  EvaluationState* fetched = nullptr;  // Null: nothing was fetched in this range.
};

// The rows that were fetched in a range. They are valid while none of their keys has been written since `mark`.
struct NodeRead::ColdRange {
  ReadMark mark;
  EvaluationState state = {};
};

NodeRead::NodeRead(const Host& host, const CommandCall& client, ReadKeysRequest request)
    : host_(host),
      call_{nullptr, argv_, {client.place.keyspace, 0, client.place.database}, client.proto, {}},
      request_(std::move(request)) {
  call_.target.no_touch = client.target.no_touch;
  call_.target.trace = client.target.trace;
}

NodeRead::~NodeRead() = default;

// ---- one pass over the keys ----

// False: this node does not lead all ranges.
bool NodeRead::locate_keys() {
  constexpr size_t kUsualRangesMax = 16;
  const KeyspaceId keyspace = call_.place.keyspace;
  keys_.clear();
  ranges_.clear();
  for (const std::string_view key : request_.keys) {
    const KeyPlace place{keyspace, sharding::key_slot(key)};
    Replica* replica = is_ordered(keyspace) ? host_.ranges.find_replica_for_key(place, key) : host_.ranges.at(place);
    const auto index = static_cast<size_t>(std::ranges::find(ranges_, replica, &Range::replica) - ranges_.begin());
    if (index == ranges_.size()) {
      TransactionParticipant* leader = replica == nullptr || replica->convergent() ? nullptr : replica->participant();
      if (leader == nullptr) return false;
      keys_.reserve(request_.keys.size());
      ranges_.reserve(std::min(request_.keys.size(), kUsualRangesMax));
      ranges_.push_back({replica, &leader->unlocked_reads()});
    }
    if (!replica->shape().holds(place.slot, key)) return false;
    keys_.push_back({static_cast<uint32_t>(index), place.slot});
  }
  return true;
}

const CommandCall& NodeRead::call_of_key(size_t index) {
  call_.spec = &spec_of(request_.commands[index]);
  call_.place.slot = keys_[index].slot;
  argv_ = {call_.spec->name, request_.keys[index]};
  return call_;
}

NodeRead::Progress NodeRead::make_pass() {
  answer_ = {};
  if (++passes_ > kPassesMax || !locate_keys()) return Progress::kFailed;
  // All keys expire by the latest time of their ranges, so that keys with the same expiry disappear together.
  answer_.time_ms = request_.time_ms;
  for (const Range& range : ranges_) answer_.time_ms = std::max(answer_.time_ms, range.reads->begin());
  const Progress progress = request_.step == ReadKeysRequest::Step::kValidate ? validate_keys() : read_keys();
  if (progress == Progress::kRead) answer_.status = ReadKeysAnswer::Status::kDone;
  return progress;
}

NodeRead::Progress NodeRead::read_keys() {
  const bool marks = request_.step == ReadKeysRequest::Step::kReadAndMark;
  for (Range& range : ranges_) range.pass = {answer_.time_ms, marks ? answer_.time_ms + UnlockedReads::kAliveForMs : 0};
  drop_outdated_rows();
  prefetch_rows();
  bool is_cold = false;
  RespWriter values(answer_.values, call_.proto);
  for (size_t i = 0; i < keys_.size(); ++i) {
    Range& range = ranges_[keys_[i].range];
    const CommandCall& call = call_of_key(i);
    if (range.reads->is_blocked(call)) {
      blocked_key_ = i;
      return Progress::kBlocked;
    }
    const size_t start = values.size();
    const UnlockedReads::Outcome outcome = range.reads->read(call, values, range.pass, range.fetched);
    if (outcome == UnlockedReads::Outcome::kCold) {
      is_cold = true;
      cold_keys_.push_back(i);
    } else if (outcome == UnlockedReads::Outcome::kNeedsLocks || values.size() > kUnlockedValueBytesMax ||
               !convert_reply_to_value(request_.commands[i], answer_.values, start)) {
      return Progress::kFailed;
    }
  }
  if (!reserve_memory()) return Progress::kFailed;
  if (is_cold) return Progress::kCold;
  if (marks) answer_.marks.reserve(ranges_.size());
  for (const Range& range : ranges_) {
    answer_.lookups.hits += range.pass.lookups.hits;
    answer_.lookups.misses += range.pass.lookups.misses;
    if (marks) answer_.marks.push_back(range.reads->mark(range.pass));
  }
  return Progress::kRead;
}

// Lets the CPU load the rows of several keys at a time.
void NodeRead::prefetch_rows() {
  std::string row_key;
  for (size_t i = 0; i < keys_.size(); ++i) {
    Key& key = keys_[i];
    row_key.clear();
    sharding::append_meta_key(row_key, call_.place.keyspace, key.slot, request_.keys[i]);
    key.row_hash = hash64(row_key);
    ranges_[key.range].replica->tablet().expect(key.row_hash, storage::Tablet::Hint::kPlace);
  }
  for (const Key& key : keys_) ranges_[key.range].replica->tablet().expect(key.row_hash, storage::Tablet::Hint::kRow);
}

NodeRead::Progress NodeRead::validate_keys() {
  for (Range& range : ranges_) {
    const auto mark = std::ranges::find(request_.marks, range.replica->range(), &ReadMark::range);
    if (mark == request_.marks.end()) return Progress::kFailed;
    range.mark = &*mark;
    range.pass.seen_batch = mark->seen_batch;
  }
  for (size_t i = 0; i < keys_.size(); ++i) {
    const Range& range = ranges_[keys_[i].range];
    if (range.reads->validate(*range.mark, call_of_key(i), answer_.time_ms)) continue;
    answer_ = {.status = ReadKeysAnswer::Status::kChanged, .changed_key = i};
    return Progress::kFailed;
  }
  return Progress::kRead;
}

// A key that was written after its row was fetched may be on the disk again by now, where the old row would stand in
// for it. So all fetched rows are dropped then.
void NodeRead::drop_outdated_rows() {
  const auto cold_range_of = [&](const Range& range) {
    return std::ranges::find(cold_ranges_, range.replica->range(),
                             [](const ColdRange& cold) { return cold.mark.range; });
  };
  const auto is_current = [&](size_t key) {
    const Range& range = ranges_[keys_[key].range];
    const auto cold = cold_range_of(range);
    return cold != cold_ranges_.end() && range.reads->is_unwritten_since(cold->mark, call_of_key(key));
  };
  if (!std::ranges::all_of(cold_keys_, is_current)) {
    cold_keys_.clear();
    cold_ranges_.clear();
  }
  for (Range& range : ranges_) {
    if (const auto cold = cold_range_of(range); cold != cold_ranges_.end()) range.fetched = &cold->state;
  }
}

bool NodeRead::reserve_memory() {
  uint64_t bytes = answer_.values.size();
  for (const ColdRange& cold : cold_ranges_) bytes += cold.state.fetched.bytes();
  return bytes <= kUncountedBytes || host_.memory.try_reserve(memory_, MemoryConsumer::kCommands, bytes);
}

std::optional<ReadKeysAnswer> NodeRead::read_at_once() {
  const auto is_confirmed = [&](const Range& range) {
    return range.reads->is_confirmed(range.pass.seen_batch, call_.target);
  };
  const std::string_view key = request_.keys.front();
  const Replica* first = host_.ranges.find_replica_for_key({call_.place.keyspace, sharding::key_slot(key)}, key);
  if (first != nullptr && !first->may_read_at_once()) return std::nullopt;
  if (make_pass() != Progress::kRead || !std::ranges::all_of(ranges_, is_confirmed)) return std::nullopt;
  return std::move(answer_);
}

// ---- waiting ----

void NodeRead::start(Done done) {
  done_ = std::move(done);
  run();
}

void NodeRead::run() {
  if (!done_) return;
  switch (make_pass()) {
    case Progress::kRead: return request_.step == ReadKeysRequest::Step::kReadAndMark ? finish() : confirm_ranges();
    case Progress::kBlocked: return wait_until_unblocked();
    case Progress::kCold: return fetch_missing_rows();
    case Progress::kFailed: return answer_.status == ReadKeysAnswer::Status::kChanged ? finish() : give_up();
  }
}

// Prepares for another pass in a later iteration of the event loop.
void NodeRead::keep_keys_and_drop_values() {
  std::string().swap(answer_.values);
  if (!copied_keys_.empty()) return;
  copied_keys_.assign(request_.keys.begin(), request_.keys.end());
  request_.keys.assign(copied_keys_.begin(), copied_keys_.end());
}

// The timer keeps this object alive.
void NodeRead::wait_until_unblocked() {
  keep_keys_and_drop_values();
  if (!patience_) {
    patience_ = host_.loop.run_after(kWaitsForIntents, [self = shared_from_this()] {
      self->patience_.reset();
      self->give_up();
    });
  }
  ranges_[keys_[blocked_key_].range].reads->when_unblocked(call_of_key(blocked_key_), weak_from_this(),
                                                           [this] { shared_from_this()->run(); });
}

void NodeRead::fetch_missing_rows() {
  keep_keys_and_drop_values();
  waits_ = 1;
  for (Range& range : ranges_) {
    if (range.pass.missing_rows.empty()) continue;
    if (range.fetched == nullptr) cold_ranges_.push_back({range.reads->mark({})});
    ++waits_;
    host_.metrics.row_fetches.add_owned();
    storage::FetchRequest request{range.pass.missing_rows, {}, nullptr};
    auto keep_rows = [self = shared_from_this(), id = range.replica->range(),
                      rows = std::move(range.pass.missing_rows)](Result<storage::FetchResult> result) mutable {
      const bool succeeded = result.has_value();
      for (ColdRange& cold : self->cold_ranges_) {
        if (!succeeded || cold.mark.range != id) continue;
        cold.state.fetched.add(std::move(rows), {}, std::move(*result));
        break;
      }
      self->end_wait(succeeded && self->reserve_memory(), &NodeRead::run);
    };
    range.replica->tablet().fetch(std::move(request), host_.loop.unless_stopped(std::move(keep_rows)));
  }
  end_wait(true, &NodeRead::run);
}

void NodeRead::confirm_ranges() {
  cancel_timer();
  waits_ = 1;
  for (const Range& range : ranges_) {
    // A short pipeline has about one key in each range, so a confirmation of its own would cost as much as that read.
    auto readers = call_.target.trace == 0 ? range.reads->find_open_confirmation(range.pass.seen_batch) : nullptr;
    const bool is_first = readers == nullptr;
    if (is_first && range.reads->is_confirmed(range.pass.seen_batch, call_.target)) continue;
    if (is_first) readers = std::make_shared<UnlockedReads::Readers>();
    ++waits_;
    readers->emplace_back(
        [self = shared_from_this()](bool is_confirmed) { self->end_wait(is_confirmed, &NodeRead::finish); });
    if (!is_first) continue;
    ReplyTarget target = call_.target;
    target.reply_to(host_.router.register_reply_callback([readers](std::string_view reply) {
      const bool is_confirmed = reply == UnlockedReads::kConfirmed;
      for (const auto& reader : std::exchange(*readers, {})) reader(is_confirmed);
    }));
    range.reads->confirm(range.pass.seen_batch, target, readers);
  }
  end_wait(true, &NodeRead::finish);
}

void NodeRead::end_wait(bool succeeded, void (NodeRead::*next)()) {
  CAIRN_ASSERT(waits_ > 0);
  if (!succeeded) give_up();
  if (--waits_ == 0) (this->*next)();
}

void NodeRead::give_up() {
  answer_ = {};
  finish();
}

void NodeRead::cancel_timer() {
  if (patience_) host_.loop.cancel(*patience_);
  patience_.reset();
}

void NodeRead::finish() {
  cancel_timer();
  if (done_) std::exchange(done_, nullptr)(std::move(answer_));
}

}  // namespace cairn::server
