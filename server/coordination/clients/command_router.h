// The entry point for the commands of a node's client connections. It decides which way a command takes: to one range
// (RangeRouter), to a convergent range, to the blocked connections, into a transaction across ranges, or to all ranges.
// It also answers what sessions want to know about the cluster.
#pragma once

#include <string>
#include <utility>
#include <vector>

#include "server/cluster/state/data_plane_host.h"
#include "server/coordination/blocking/blocked_in_range.h"
#include "server/coordination/clients/database_commands.h"
#include "server/coordination/clients/flush_guard.h"
#include "server/coordination/clients/range_lanes.h"
#include "server/coordination/clients/row_prefetcher.h"
#include "server/coordination/clients/time_series_command_runner.h"
#include "server/coordination/indexes/search_command_runner.h"
#include "server/session/hub.h"
#include "server/session/large_commands.h"

namespace cairn::server {

class SystemRowStore;
struct Request;

class CommandRouter final : DataPlanePart, public CommandSink {
 public:
  CommandRouter(const DataPlanePart& part, DataPlaneHost& host, Ranges& ranges, RangeRouter& range_router,
                SystemRowStore& system_rows, TransactionCoordinator& transactions, SessionHub& hub);

  // Registers a connection of this node. The session must live until remove_session().
  void add_session(Session& session) { hub_.add(session); }
  void remove_session(uint64_t id);
  uint64_t new_session_id() { return host_.new_session_id(); }

  // Takes up a command that has waited for this node to learn its ranges. False: it has to wait longer.
  bool retry_unrouted_command(const CommandCall& waited, Instant deadline);
  void tick(Instant now);
  BlockedConnections& blocked_connections() { return blocked_; }
  // Runs a command that walks over keys (CommandPlace::kWalk), such as SCAN. Requires: its arguments are valid. `done`
  // gets its reply in a later iteration of the event loop.
  void run_internal_key_scan(KeyPlace place, Argv argv, ReplyDone done);
  TimeSeriesCommandRunner& series() { return series_; }
  FlushGuard& flush_guard() { return flush_guard_; }

  // CommandSink
  void expect(KeyspaceId keyspace, Argv keys, std::span<const uint16_t> slots, bool on_followers) override {
    prefetcher_.prefetch_key_rows(keyspace, keys, slots, on_followers);
  }
  void expect_members(KeyPlace place, std::string_view key, Argv members, bool on_followers) override {
    prefetcher_.prefetch_member_rows(place, key, members, on_followers);
  }
  bool reads_ahead() const override { return prefetcher_.should_read_ahead(); }
  void read_ahead(KeyPlace place, std::string_view key, bool on_followers) override {
    prefetcher_.queue_key_for_read_ahead(place, key, on_followers);
  }
  bool await_blocks(uint64_t session) override;
  bool execute(const CommandSpec& spec, Argv argv, KeyPlace place, ReplySlot where, int proto,
               RespWriter& reply) override;
  void execute_run(std::vector<OwnedCommand>& run) override;
  Lanes& lanes() override { return lanes_; }
  void execute_everywhere(const CommandSpec& spec, Argv argv, KeyPlace place, ReplySlot where, int proto) override;
  bool scan_at_once(Argv argv, KeyPlace place, uint64_t session, RespWriter& reply) override;
  void client_closed(uint64_t session) override;
  bool unblock(uint64_t session, Unblock reason) override { return blocked_.unblock(session, reason); }
  int64_t certain_followers(const WrittenSlots& written) const override;
  bool await_copies(const CopyRequest& request, const WrittenSlots& written, ReplySlot where) override;
  bool whole() const override;
  uint32_t level() const override;
  bool runs_across_ranges() const override;
  bool has_sole_range(KeyspaceId keyspace) const override;
  bool flush_needs_backup(KeyspaceId keyspace) const override { return flush_guard_.requires_backup_of(keyspace); }
  RedirectMode redirect_mode() const override;
  bool advertised_here(KeyPlace place, ListenerKind kind, std::string* moved_to) const override;
  bool has_replica(KeyPlace place) const override;
  Topology topology() const override { return host_.topology(); }
  void decommission(NodeId node, Done done) override;
  void lead_one_more(Done done) override;
  bool reserve_room(uint64_t session, size_t bytes) override { return large_commands_.reserve(session, bytes, now()); }
  void release_room(uint64_t session) override { large_commands_.release(session); }
  MemoryBudget& memory_budget() const override;
  bool crowded() const override;
  bool leads_here(KeyPlace place) const override;
  void check_for_clock_jump() override { loop_.check_for_clock_jump(); }
  Instant now() const override { return loop_.now(); }
  uint64_t wall_us() const override { return loop_.own_clock().wall_us(); }
  InfoSections info_sections(Argv wanted) const override { return host_.info_sections(wanted); }
  SessionHub& hub() override { return hub_; }
  std::string_view requirepass() const override;

 private:
  enum class Way : uint8_t { kOneRange, kBlocking, kConvergent, kAcrossRanges, kAllRanges };
  enum class Admission : uint8_t {
    kGoesOn,
    kRefused,  // The reply has the error.
    kQueued,   // The command waits until this node knows its ranges, and then comes to retry_unrouted_command().
  };
  // Every command of a client passes this function, whichever way it takes afterwards. A duty that concerns the order
  // or the consistency of a connection belongs here.
  Admission admit_queue_or_refuse(CommandCall& call, Way route, RespWriter& reply);

  bool can_be_acked_before_commit(const WrittenSlots& written) const;
  // Starts a blocking command. False: the command does not block.
  bool start_blocking_command(const CommandCall& call);

  // command_router_everywhere.cc
  void dispatch_all_ranges_command(const CommandCall& call, Instant deadline);
  // Runs KEYS as a transaction. False: it has to walk over the ranges instead.
  bool list_keys_atomically(const CommandCall& call, Instant deadline, const DatabaseZero* database,
                            ReplyDone done = {});
  void run_key_scan(const CommandCall& call, ReplyDone done);
  std::vector<KeyspaceId> affected_keyspaces(const CommandCall& call) const;
  // Finds out whether these keyspaces have keys or indexes that the flush would remove.
  void probe_if_flush_deletes_data(const CommandCall& flush, std::vector<KeyspaceId> keyspaces,
                                   std::function<void(bool)> done);
  void confirm_flush_of_all_keyspaces(const ReplyTarget& target);
  void flush_after_backup(const CommandCall& call);
  void flush_or_count_keyspaces(CommandCall call, std::vector<KeyspaceId> keyspaces, Instant deadline, bool flushed,
                                uint64_t import = 0);
  void flush_or_count_next_keyspace(CommandCall call, std::vector<KeyspaceId> keyspaces, Instant deadline, bool flushed,
                                    uint64_t import, ReplyDone counted = {});
  // Whether SCAN, KEYS, RANDOMKEY or DBSIZE covers only the slots that are advertised for this node. That is so for
  // cluster clients, which add up the answers of all nodes.
  bool covers_only_own_slots(const CommandCall& call) const;
  void submit_cluster_change_request(const Request& request, Done done);

  DataPlaneHost& host_;
  Ranges& ranges_;
  RangeRouter& range_router_;
  SystemRowStore& system_rows_;
  TransactionCoordinator& transactions_;
  SessionHub& hub_;
  RangeLanes lanes_{*this, ranges_, range_router_, hub_};
  BlockedConnections blocked_{*this, range_router_};
  BlockedInRange::Shared blocked_in_range_{ranges_, transactions_};
  SearchCommandRunner indexes_{*this, ranges_, range_router_, system_rows_};
  TimeSeriesCommandRunner series_{*this, ranges_, range_router_, indexes_, hub_};
  FlushGuard flush_guard_{*this, hub_};
  DatabaseCommands database_{*this, range_router_, hub_};
  RowPrefetcher prefetcher_;
  LargeCommands large_commands_;
};

}  // namespace cairn::server
