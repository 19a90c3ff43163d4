#include "server/cluster/clients/ask_all.h"

#include "server/call/outcome.h"
#include "server/cluster/clients/range_walk.h"
#include "server/cluster/ranges/ranges.h"
#include "sharding/key_encoding.h"

namespace cairn::server {
namespace {
// A write has run on these rows, and must not run on them a second time.
class WrittenRows {
 public:
  enum class Share : uint8_t { kNone, kPart, kAll };
  void add(KeyspaceId keyspace, const sharding::RangeMap::Span& span) {
    auto [start, end] = bounds_of(keyspace, span);
    by_end_.emplace(std::move(end), std::move(start));
  }
  Share share_of(KeyspaceId keyspace, const sharding::RangeMap::Span& span) const {
    const auto [start, end] = bounds_of(keyspace, span);
    auto next = by_end_.upper_bound(start);
    if (next == by_end_.end() || next->second >= end) return Share::kNone;
    std::string_view reached = start;
    for (; reached < end && next != by_end_.end() && next->second <= reached; ++next) reached = next->first;
    return reached < end ? Share::kPart : Share::kAll;
  }

 private:
  static std::pair<std::string, std::string> bounds_of(KeyspaceId keyspace, const sharding::RangeMap::Span& span) {
    if (is_ordered(keyspace)) return {span.start_key, span.end_key};
    return {sharding::slot_bound(keyspace, span.first_slot), sharding::slot_bound(keyspace, span.last_slot + 1)};
  }
  std::map<std::string, std::string> by_end_;  // -> start
};

// Each round asks the ranges as they are known then.
class Rounds : public std::enable_shared_from_this<Rounds> {
 public:
  Rounds(const Loop& loop, const Ranges& ranges, RangeRouter& range_router, AskAll question)
      : loop_(loop), ranges_(ranges), range_router_(range_router), question_(std::move(question)) {}

  void begin() {
    if (!writes_) replies_.clear();
    error_ = range_router_.ranges_known(keyspace_) ? "" : kReshaped;
    if (range_router_.deleted(keyspace_)) error_ = kKeyspaceDeleted;
    std::vector<sharding::RangeMap::Span> spans;
    for (const sharding::RangeMap::Span& span : ranges_.map().spans(keyspace_)) {
      const WrittenRows::Share written = written_.share_of(keyspace_, span);
      if (written == WrittenRows::Share::kNone) spans.push_back(span);
      if (written == WrittenRows::Share::kPart) error_ = kFlushedInPart;
    }
    open_ = 1;
    for (const sharding::RangeMap::Span& span : spans) send(span, question_.part_for(span));
    loop_.run_later([self = shared_from_this()] { self->end_one(); });
  }

 private:
  void send(const sharding::RangeMap::Span& span, const AskAll::Part& part) {
    if (part.spec == nullptr) return;
    std::vector<std::string_view> argv{part.spec->name};
    argv.insert(argv.end(), part.arguments.begin(), part.arguments.end());
    CommandCall call{part.spec, argv, question_.call.place, question_.call.proto, question_.call.target};
    call.target.reply_to(
        range_router_.callback([self = shared_from_this(), span](std::string_view reply) { self->take(span, reply); }));
    ++open_;
    range_router_.route(stream_of(question_.call.target), span.range, call, question_.deadline);
  }

  void take(const sharding::RangeMap::Span& span, std::string_view reply) {
    if (!reply.starts_with('-')) {
      replies_.emplace_back(reply);
      if (writes_) written_.add(keyspace_, span);
    } else if (error_.empty() || outcome_of(error_) == Outcome::kRangeChanged) {
      error_ = reply;
    }
    end_one();
  }

  void end_one() {
    if (--open_ > 0) return;
    if (!error_.empty() && range_router_.deleted(keyspace_)) error_ = kKeyspaceDeleted;  // nothing is left in doubt
    if (outcome_of(error_) != Outcome::kRangeChanged || loop_.now() >= question_.deadline ||
        !range_router_.awaited(question_.call.target))
      return question_.done(replies_, error_);
    loop_.run_after(kRangesChangePause, [self = shared_from_this()] { self->begin(); });
  }

  const Loop& loop_;
  const Ranges& ranges_;
  RangeRouter& range_router_;
  const AskAll question_;
  const KeyspaceId keyspace_ = question_.call.place.keyspace;
  const bool writes_ = (question_.call.spec->flags & kWrite) != 0;
  size_t open_ = 0;  // answers of this round
  std::vector<std::string> replies_;
  std::string error_;
  WrittenRows written_;
};
}  // namespace

void ask_all(const Loop& loop, const Ranges& ranges, RangeRouter& range_router, AskAll question) {
  std::make_shared<Rounds>(loop, ranges, range_router, std::move(question))->begin();
}

}  // namespace cairn::server
