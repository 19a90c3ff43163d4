// The steps that bring the changes of a range into the stream of its feed (docs/internals/decisions/feeds.md).
// IndexMaintenance schedules them, as it does those of the outboxes. All progress is in the ranges' rows.
#pragma once

#include <functional>
#include <optional>

#include "server/replica/commit/feed_queue.h"
#include "server/routing/range_router.h"

namespace cairn::server {

// Thread safety: on the range loop.
class FeedPublisher : DataPlanePart {
 public:
  // Gets the pause before the next step, or none if the work is done. It never runs inside the call that takes it.
  using Done = std::function<void(std::optional<Duration> pause)>;

  FeedPublisher(const DataPlanePart& part, Ranges& ranges, RangeRouter& range_router)
      : DataPlanePart(part), ranges_(ranges), range_router_(range_router) {}

  // Deletes the page that the last step has published, and publishes the next one.
  void publish(RangeId range, Done done);
  // Makes the stream if it is missing, and trims it. So an idle feed notices a fault of its stream too.
  void tend(RangeId range, Done done);

 private:
  FeedQueue* queue_of(RangeId range);  // Null: this node takes no commands for the range.
  void taken(RangeId range, const FeedQueue::Turn& turn, std::string_view reply, const Done& done);
  void append(RangeId range, const FeedQueue::Turn& turn, std::string page, const Done& done);
  feeds::Delivery delivery_of(RangeId range, FeedQueue& queue);
  bool succeeded(RangeId range, bool of_tending, std::string_view reply);
  void ask(const CommandSpec& spec, KeyspaceId keyspace, const std::vector<std::string>& words, ReplyDone done);

  Ranges& ranges_;
  RangeRouter& range_router_;
};

}  // namespace cairn::server
