// Drives the background work on the indexes of the ranges that this node leads: passes that build an index, and drains
// that publish terms from the outbox (server/commands/index/maintenance_step.h). All progress is in the ranges' rows,
// so the next leader continues with it. The steps of feeds take their turns here too.
#pragma once

#include <deque>
#include <map>

#include "server/coordination/feed/feed_publisher.h"
#include "server/routing/range_router.h"

namespace cairn::server {

class SystemRowStore;
class TransactionCoordinator;

// Thread safety: on the range loop.
class IndexMaintenance : DataPlanePart {
 public:
  IndexMaintenance(const DataPlanePart& part, Ranges& ranges, RangeRouter& range_router, SystemRowStore& system_rows,
                   TransactionCoordinator& transactions)
      : DataPlanePart(part),
        ranges_(ranges),
        range_router_(range_router),
        system_rows_(system_rows),
        transactions_(transactions) {}

  // Schedules the publishing of the range's pending index updates (its outbox). With `with_full_pass` it also schedules
  // a pass that indexes the range's rows. It calls no replica.
  void schedule_index_updates(RangeId range, bool with_full_pass);
  void schedule_feed_publishing(RangeId range, bool maintains_stream);  // See ReplicaHost::schedule_feed_publishing().

 private:
  enum Kind : uint8_t { kDrain, kPass, kPublishFeed, kMaintainStream, kKinds };
  using Name = std::pair<RangeId, Kind>;  // Identifies a background task of a range.
  // A background task that builds indexes or publishes index updates. It goes through its range once, and once more if
  // it is woken meanwhile.
  struct TaskState {
    std::string position = {};
    bool again = false;
    std::vector<std::string> published = {};  // The keys whose terms the last step has published.
    std::string trouble = {};                 // The last error that was logged.
  };

  void add_task(Name name);
  void enqueue_after_pause(Name name, Duration pause);
  void start_queued_task_steps();
  void run_task_step(Name name);
  Duration count_step_and_choose_pause(Duration step_time);
  uint64_t count_key_uses() const;
  bool other_commands_ran_recently();
  void on_step_reply(Name name, std::string_view reply);
  void publish_index_terms(Name name, KeyspaceId keyspace, std::vector<std::string> keys, std::string next);
  void continue_or_finish_task(Name name, std::string next, Duration pause = 0);
  void end_step_and_requeue(Name name, Duration pause);

  Ranges& ranges_;
  RangeRouter& range_router_;
  SystemRowStore& system_rows_;
  TransactionCoordinator& transactions_;
  std::map<Name, TaskState> tasks_;
  FeedPublisher feeds_{*this, ranges_, range_router_};
  std::array<std::deque<Name>, kKinds> queued_;  // The tasks that wait to run.
  std::array<size_t, kKinds> running_{};
  uint64_t publications_ = 0;
  uint64_t key_uses_ = 0;     // What count_key_uses() returned at the last step of a pass.
  uint64_t pass_steps_ = 0;   // The steps of all passes since the newest one began.
  Instant yields_until_ = 0;  // Until then a pass takes short steps, and rests between them.
};

}  // namespace cairn::server
