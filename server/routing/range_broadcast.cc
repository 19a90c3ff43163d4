#include "server/routing/range_broadcast.h"

#include <algorithm>
#include <deque>

#include "base/assert.h"
#include "base/plant.h"
#include "server/call/outcome.h"
#include "server/ranges/ranges.h"
#include "server/routing/range_walk.h"
#include "sharding/key_encoding.h"

namespace cairn::server {
namespace {
constexpr size_t kPagesInFlight = 16;  // The limit for one broadcast.
constexpr std::string_view kAbandoned = "-ERR the connection is closed\r\n";
constexpr std::string_view kFlushedInPart =
    "-INDETERMINATE ranges have split or merged meanwhile, and only some keys are deleted; repeat the command\r\n";

// The key intervals in which a broadcast write has already run, so that a retry after a split or merge skips them.
class WrittenRows {
 public:
  enum class Share : uint8_t { kNone, kPart, kAll };
  void add(KeyspaceId keyspace, const sharding::RangeMap::Span& span) {
    auto [start, end] = row_key_bounds_of_span(keyspace, span);
    by_end_.emplace(std::move(end), std::move(start));
  }
  Share share_of(KeyspaceId keyspace, const sharding::RangeMap::Span& span) const {
    if (by_end_.empty()) return Share::kNone;
    const auto [start, end] = row_key_bounds_of_span(keyspace, span);
    auto next = by_end_.upper_bound(start);
    if (next == by_end_.end() || next->second >= end) return Share::kNone;
    std::string_view reached = start;
    for (; reached < end && next != by_end_.end() && next->second <= reached; ++next) reached = next->first;
    return reached < end ? Share::kPart : Share::kAll;
  }

 private:
  std::map<std::string, std::string> by_end_;  // Maps the end of each interval to its start.
};

// Runs one broadcast. Each round sends the command to the currently known ranges; another follows if one has split or
// merged.
class Rounds : public std::enable_shared_from_this<Rounds> {
 public:
  Rounds(const Loop& loop, const Ranges& ranges, RangeRouter& range_router, RangeBroadcast question)
      : loop_(loop), ranges_(ranges), range_router_(range_router), question_(std::move(question)) {}

  void begin() {
    CAIRN_ASSERT_MSG(open_ == 0, "a round begins only when the last one has ended");
    if (!writes_) replies_.clear();
    error_ = range_router_.has_complete_range_map(keyspace_) ? "" : kReshaped;
    if (range_router_.is_keyspace_deleted(keyspace_)) error_ = range_router_.deleted_keyspace_error(keyspace_);
    std::vector<sharding::RangeMap::Span> spans;
    for (const sharding::RangeMap::Span& span : ranges_.map().spans(keyspace_)) {
      const WrittenRows::Share written = written_.share_of(keyspace_, span);
      if (written == WrittenRows::Share::kNone) spans.push_back(span);
      if (written == WrittenRows::Share::kPart) error_ = kFlushedInPart;
    }
    open_ = 1;
    for (const sharding::RangeMap::Span& span : spans) send(span, question_.part_for(span));
    deadline_ = kNever;
    loop_.run_later([self = shared_from_this()] { self->end_one(); });
  }

 private:
  struct Chain {
    RangeBroadcast::Part part;
    Instant ask_until = kNever;  // The deadline for retrying a page whose range is splitting or merging.
  };
  using ChainPointer = std::shared_ptr<Chain>;

  CommandCall call_of(const RangeBroadcast::Part& part, std::vector<std::string_view>& argv, ReplyDone done) {
    argv.assign(1, part.spec->name);
    argv.insert(argv.end(), part.arguments.begin(), part.arguments.end());
    CommandCall call{part.spec, argv, question_.call.place, question_.call.proto, question_.call.target};
    call.place.slot = part.slot;
    call.target.reply_to(range_router_.register_reply_callback(std::move(done)));
    return call;
  }

  void send(const sharding::RangeMap::Span& span, RangeBroadcast::Part part) {
    if (part.spec == nullptr || (part.next && !error_.empty())) return;
    ++open_;
    if (part.next) return queue(std::make_shared<Chain>(Chain{std::move(part)}));
    std::vector<std::string_view> argv;
    const CommandCall call =
        call_of(part, argv, [self = shared_from_this(), span](std::string_view reply) { self->take(span, reply); });
    const bool of_client = question_.call.target.kind == ReplyTarget::Kind::kSession;
    range_router_.run_locally_or_forward(stream_of(of_client ? question_.call.target : call.target), span.range, call,
                                         deadline_);
  }

  void queue(ChainPointer chain) {
    paged_ = true;
    chains_.push_back(std::move(chain));
    send_page_later();
  }

  void send_page_later() {
    if (chains_.empty() || pages_open_ == kPagesInFlight || std::exchange(page_due_, true)) return;
    loop_.run_later([self = shared_from_this()] {
      self->page_due_ = false;
      self->send_page();
      self->send_page_later();
    });
  }

  // Page requests need no ordering with the connection's other commands, because it runs none until it has the reply.
  void send_page() {
    CAIRN_ASSERT_MSG(!chains_.empty() && pages_open_ < kPagesInFlight, "a page leaves only if there is room for it");
    const ChainPointer chain = std::move(chains_.front());
    chains_.pop_front();
    if (error_.empty() && !range_router_.awaited(question_.call.target)) error_ = kAbandoned;
    if (!error_.empty()) return end_one();
    std::vector<std::string_view> argv;
    const CommandCall call = call_of(chain->part, argv, [self = shared_from_this(), chain](std::string_view reply) {
      self->take_page(chain, reply);
    });
    ++pages_open_;
    range_router_.run_locally_or_forward(stream_of(call.target), range_router_.range_at(call).value_or(kAnyRange),
                                         call);
  }

  void take_page(const ChainPointer& chain, std::string_view reply) {
    --pages_open_;
    send_page_later();
    // The range has split or merged, and the local range map is outdated.
    const bool changed = outcome_of(reply) == Outcome::kRangeChanged;
    chain->ask_until = changed ? std::min(chain->ask_until, loop_.now() + kRangesChangeMax) : kNever;
    if (changed && loop_.now() < chain->ask_until)
      return void(loop_.run_after(kRangesChangePause, [self = shared_from_this(), chain] { self->queue(chain); }));
    note(reply);
    if (error_.empty()) {
      chain->part = chain->part.next(reply);
      error_ = chain->part.error;
    }
    if (error_.empty() && chain->part.spec != nullptr) return queue(chain);
    end_one();
  }

  void take(const sharding::RangeMap::Span& span, std::string_view reply) {
    note(reply);
    if (!reply.starts_with('-')) {
      replies_.emplace_back(reply);
      if (writes_) written_.add(keyspace_, span);
    }
    end_one();
  }

  void note(std::string_view reply) {
    if (!reply.starts_with('-')) {
      changed_data_ = changed_data_ || (question_.call.spec->flags & kWrite) != 0;
    } else if (error_.empty() || outcome_of(error_) == Outcome::kRangeChanged || outweighs(reply, error_)) {
      error_ = reply;
    }
  }

  // Ranges may keep changing for any length of time. The broadcast fails only if the local range map has not changed
  // for a long time.
  bool learns_of_changes() {
    const auto spans = ranges_.map().spans(keyspace_);
    if (ask_until_ == kNever || !std::ranges::equal(spans, known_spans_)) {
      known_spans_.assign(spans.begin(), spans.end());
      ask_until_ = loop_.now() + kRangesChangeMax;
    }
    return loop_.now() < ask_until_;
  }

  void end_one() {
    CAIRN_ASSERT_MSG(open_ > 0, "each part of a round ends once");
    if (--open_ > 0) return;
    if (error_.empty()) return question_.done(replies_, {});
    // The keyspace is gone, so partial effects do not matter.
    if (range_router_.is_keyspace_deleted(keyspace_))
      return question_.done(replies_, range_router_.deleted_keyspace_error(keyspace_));
    if (paged_ || outcome_of(error_) != Outcome::kRangeChanged || !learns_of_changes() ||
        !range_router_.awaited(question_.call.target))
      return question_.done(replies_,
                            error_of_parts(error_, changed_data_ && !CAIRN_PLANTED("partial-flush-says-not-applied")));
    loop_.run_after(kRangesChangePause, [self = shared_from_this()] { self->begin(); });
  }

  const Loop& loop_;
  const Ranges& ranges_;
  RangeRouter& range_router_;
  const RangeBroadcast question_;
  const KeyspaceId keyspace_ = question_.call.place.keyspace;
  const bool writes_ = (question_.call.spec->flags & kWrite) != 0 && !question_.repeatable;
  Instant deadline_ = question_.deadline;
  Instant ask_until_ = kNever;  // After this time, a reply that a range has changed fails the broadcast.
  std::vector<sharding::RangeMap::Span> known_spans_;
  bool changed_data_ = false;
  size_t open_ = 0;  // The unfinished requests and chains of pages in this round.
  std::vector<std::string> replies_;
  std::string error_;
  WrittenRows written_;
  std::deque<ChainPointer> chains_;  // The chains whose next page is ready to be requested.
  size_t pages_open_ = 0;
  bool page_due_ = false;
  bool paged_ = false;  // Some pages were consumed, so the broadcast cannot start over.
};
}  // namespace

std::pair<std::string, std::string> row_key_bounds_of_span(KeyspaceId keyspace, const sharding::RangeMap::Span& span) {
  if (is_ordered(keyspace)) return {span.start_key, span.end_key};
  return {sharding::slot_bound(keyspace, span.first_slot), sharding::slot_bound(keyspace, span.last_slot + 1)};
}

void broadcast_to_ranges(const Loop& loop, const Ranges& ranges, RangeRouter& range_router, RangeBroadcast question) {
  std::make_shared<Rounds>(loop, ranges, range_router, std::move(question))->begin();
}

}  // namespace cairn::server
