// The values that clients set for the whole cluster, as rows of the system range.
#pragma once

#include <deque>
#include <map>
#include <memory>
#include <vector>

#include "server/cluster/wire/requests.h"
#include "server/commands/scripting/function_libraries.h"
#include "server/coordination/shared/cluster_pub_sub.h"
#include "server/coordination/shared/import_fence_updater.h"

namespace cairn::server {

// A node reads its own copy under a lease: for a second after it has asked the leader how far the log is committed. A
// writer waits until every node has its change, or until all earlier leases are over. Thread safety: on the range loop.
class SystemRowStore final : DataPlanePart, public ClusterWideValues {
 public:
  SystemRowStore(const DataPlanePart& part, Ranges& ranges, RangeRouter& range_router, ClusterPubSub& pub_sub,
                 SessionHub& hub)
      : DataPlanePart(part), ranges_(ranges), range_router_(range_router), pub_sub_(pub_sub), hub_(hub) {}

  Currency check_freshness_and_renew_lease() override;
  std::string_view value(Name name) const override;
  const FunctionLibraries& libraries() override;
  void change(Name name, Change change, ReplyDone done) override;
  void refresh_keyspaces(ReplyDone done) override;
  void create_keyspace_for_database(uint32_t number, ReplyDone done) override;

  bool has_lease() const { return loop_.now() < lease_end(); }
  // For how long the oldest unanswered change or request has been under way. It takes several round trips, so it
  // can be late although each of them was answered in time.
  Duration longest_wait() const;
  ImportFenceUpdater& import_watch() { return import_watch_; }
  void reload_settings_from_directory();
  // `follow` runs at the end of reload_settings_from_directory(), if the directory is fully loaded.
  void add_follower(std::function<void()> follow) { followers_.push_back(std::move(follow)); }
  // `done` gets true when this node has applied the system range up to `index`, perhaps in this call. It gets false if
  // that takes more than a second.
  void await_system_index_applied(LogIndex index, std::function<void(bool)> done, Duration waited = 0);

  // Sends a request to the leader of the system range. `done` gets the reply, and if the request is granted, only once
  // this node has applied the change.
  void submit_to_system_leader(const Request& request, ReplyDone done);
  // `done` runs when all nodes have what the system range has committed so far, or have been silent for a second.
  void await_visible_on_all_nodes(ReplyDone done);
  // Waits in the same way. `done` gets the other members that have confirmed that they have it all.
  void collect_confirmations(std::function<void(std::vector<NodeId>)> done);
  // Records in ClusterRecord::minority_writes if this write to an eventually consistent range asks for few copies.
  void note_write_level(const CommandCall& call, RangeId range);

 private:
  using WaitStart = std::shared_ptr<Instant>;

  WaitStart count_wait_until(ReplyDone& done);
  void record_minority_writes(KeyspaceId keyspace);
  // `done` gets the index that was committed and is applied here now. 0: that is not known.
  void catch_up_with_system_leader(std::function<void(LogIndex)> done);
  Instant lease_end() const;
  void renew_lease();
  void change_value_retrying_conflicts(Name name, Change change, ReplyDone done, WaitStart began, int conflicts);
  void send_request_until_taken(const std::string& request, Instant deadline, const ReplyDone& done);
  void catch_up_for_waiters();
  void create_keyspace_with_retries(uint32_t number, Instant deadline);

  Ranges& ranges_;
  RangeRouter& range_router_;
  ClusterPubSub& pub_sub_;
  SessionHub& hub_;
  ImportFenceUpdater import_watch_{*this, ranges_, *this, hub_};
  // When the changes and requests began. One that has ended has expired, or has kNever.
  std::deque<std::weak_ptr<Instant>> waits_;
  std::vector<std::function<void()>> followers_;
  Instant lease_end_ = 0;
  bool asking_ = false, failed_ = false;
  FunctionLibraries libraries_;
  uint64_t libraries_hash_ = 0;  // The hash of the row from which `libraries_` was decoded.
  // The callers that wait for this node's next catch-up with the system range, because the one under way began before
  // they came.
  std::vector<ReplyDone> learners_;
  bool learning_ = false;
  // The callers of create_keyspace_for_database(), by the database number for which they wait.
  std::map<uint32_t, std::vector<ReplyDone>> fillers_;
  std::set<KeyspaceId> noted_minority_writes_;  // The keyspaces for which record_minority_writes() has been called.
};

}  // namespace cairn::server
