// Moves a range's queued change events into the stream of its feed (docs/design/replication.md#change-feeds).
// IndexMaintenance schedules the steps. All progress is stored in the ranges, so a new leader can continue.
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

  // Publishes one page, and deletes those that earlier steps have published. If more rows wait, it takes the next page
  // meanwhile. A range never has two pages on their way, for the stream would skip the first if the second came sooner.
  void publish_next_page(RangeId range, Done done);
  // Makes the stream if it is missing, and trims it. So an idle feed notices a fault of its stream too.
  // Before that, it tells the streams of ended feeds that they have ended.
  void end_old_feeds_and_trim_stream(RangeId range, Done done);

 private:
  FeedQueue* queue_of(RangeId range);  // Null: this node takes no commands for the range.
  void read_page(RangeId range, const FeedQueue::Turn& turn, uint64_t after, ReplyDone done);
  void publish_page_from_reply(RangeId range, const FeedQueue::Turn& turn, std::string_view reply, const Done& done);
  void append_page_to_stream(RangeId range, const FeedQueue::Turn& turn, std::string page, const Done& done);
  void create_or_trim_stream(RangeId range, bool has_unannounced_ends, Done done);
  feeds::Delivery refresh_and_get_delivery_settings(RangeId range, FeedQueue& queue);
  bool record_or_clear_feed_error(RangeId range, bool of_maintenance, std::string_view reply);
  void send_feed_command_at_quorum(const CommandSpec& spec, KeyspaceId keyspace, const std::vector<std::string>& words,
                                   ReplyDone done);

  Ranges& ranges_;
  RangeRouter& range_router_;
};

}  // namespace cairn::server
