// What the connections of one node have in common: who is connected, pauses, the slow log, latencies, and the settings
// that may change while they live.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <unordered_map>
#include <utility>
#include <vector>

#include "base/executor.h"
#include "base/result.h"
#include "base/types.h"
#include "config/settings/clients.h"
#include "server/call/keyspace_choices.h"
#include "server/call/peers.h"
#include "server/commands/command.h"
#include "server/resp/long_command.h"
#include "server/session/buffers/input_buffer.h"
#include "server/session/cluster_client_detector.h"
#include "server/session/large_commands.h"
#include "server/session/listeners.h"
#include "server/session/shared/cross_slot_scripts.h"
#include "server/session/shared/scan_share.h"
#include "server/session/shared/script_cache.h"
#include "server/session/stats/client_census.h"
#include "server/session/stats/command_stats.h"
#include "server/session/stats/key_sample.h"
#include "server/session/stats/latency.h"
#include "server/session/stats/slow_log.h"
#include "server/session/users/users.h"

namespace cairn::server {

namespace acl {
struct NodePasswords;
}
struct ClientState;
class CommandSink;
class Exporter;
class AccessGuard;
struct SentinelView;
class Session;
class Tracer;
enum class Unblock : uint8_t;

// The parameters of CONFIG GET and SET. Thread safety: on the range loop.
class Parameters {
 public:
  using Changes = std::vector<std::pair<std::string, std::string>>;
  // Stores changes for the whole cluster. Its argument gets +OK once all nodes that answer follow them, or an error.
  using Storing = std::function<void(ReplyDone)>;

  virtual ~Parameters() = default;
  virtual std::map<std::string, std::string> list() const = 0;
  // Checks all of them, and returns what remains to be done, or null. It is always null unless the caller `can_wait`.
  // After an error nothing has changed. Its message is what CONFIG SET answers, without "ERR ".
  virtual Result<Storing> set(const Changes& changes, bool can_wait) = 0;
  // Makes what runs now what is started with next time. The error is what CONFIG REWRITE answers, without "ERR ".
  virtual Result<void> rewrite() = 0;
};

// Parameters that nobody can change.
class FixedParameters final : public Parameters {
 public:
  explicit FixedParameters(std::map<std::string, std::string> values) : values_(std::move(values)) {}
  std::map<std::string, std::string> list() const override { return values_; }
  Result<Storing> set(const Changes& changes, bool can_wait) override;
  Result<void> rewrite() override;

 private:
  std::map<std::string, std::string> values_;
};

using config::SharedSettings;

enum class PauseMode : uint8_t { kNone, kWrites, kAll };

// CLIENT PAUSE and UNPAUSE for all nodes. Thread safety: on the range loop.
class ClusterPauses {
 public:
  virtual ~ClusterPauses() = default;
  // With kNone it ends the present pause. `done` gets an error, or +OK once all nodes that answer hold back their
  // clients, and have finished the commands that they had begun.
  virtual void set_pause(PauseMode mode, Duration time, ReplyDone done) = 0;
  // Answers the question that another node's set_pause() has sent with Peers::ask_about_clients().
  virtual std::string answer_peer(std::string_view serial) = 0;
};

// Why connections were closed by the node.
struct ClientLimitMetrics {
  Counter query_buffer, output_buffer, idle, login, killed;
};

// The memory of large commands that arrive slowly.
struct SlowUploads {
  size_t bytes = 0;
  size_t bytes_max = kSlowUploadBytesMax;  // A small memory budget lowers it.
};

// Thread safety: on the range loop. Ownership: of none of the sessions; they outlive their registration.
class SessionHub {
 public:
  SharedSettings settings;
  ServerFacts server;
  SlowLog slow_log;
  LatencyMonitor latency;
  KeySample key_sample;
  ClientLimitMetrics limits;
  ClientCensus census;
  InputMemory input_memory;
  ClusterClientDetector cluster_clients;
  ScanShare scan_share;
  Listeners listeners{*this};
  Users users;
  ScriptCache scripts;
  CrossSlotScripts cross_slot_scripts;
  KeyspaceChoices keyspaces;  // as the directory has them
  KeyspaceTimes keyspace_times;
  std::shared_ptr<LongCommand> long_command;  // that a session runs just now; null: another one, or none
  SlowUploads slow_uploads;
  Counter failures;               // The replies that tell of a failure of the cluster, and not of the command.
  CommandStats* stats = nullptr;  // for the commands of scripts; null: nobody counts
  Peers* peers = nullptr;         // the node sets these three when it has loaded
  ClusterWideValues* shared = nullptr;
  Exporter* exporter = nullptr;
  Tracer* tracer = nullptr;               // Null while the node loads.
  KeyspaceLimits* size_limits = nullptr;  // Null while the node loads.
  SaveCommands* saves = nullptr;          // null: there is no process around the node
  // Set by the node. Null in tests that need none of them: then a pause ends when somebody asks.
  std::function<void(Duration, Task)> run_after;
  std::function<void(uint64_t session)> output_ready;
  std::function<bool(uint64_t session, Unblock reason)> unblock;  // Does CommandSink::unblock() for another node.
  std::function<void(std::string_view host, std::string_view library)> cluster_client_met;  // for the other nodes
  std::function<SentinelView(ListenerKind)> sentinel_view;  // The argument is the kind of the client's connection.

  explicit SessionHub(std::map<std::string, std::string> parameters = {}) : fixed_(std::move(parameters)) {}
  Parameters& parameters() const { return *parameters_; }
  void set_parameters(Parameters& parameters) { parameters_ = &parameters; }  // outlives the hub's sessions
  void set_settings(const SharedSettings& changed);

  void add(Session& session);
  void remove(uint64_t id);
  void recount(const Session& session);  // Call this when a state that the census counts may have changed.
  // Until remove(), notify_owner() calls `wake` for this session, in place of `output_ready`.
  void set_local_owner(uint64_t id, std::function<void()> wake) { local_owners_[id] = std::move(wake); }
  // Tells the owner of a session that the session may have new output, more to run, or wants to close.
  void notify_owner(uint64_t id) const {
    if (!local_owners_.empty() && local_owners_.contains(id)) return local_owners_.at(id)();
    if (output_ready) output_ready(id);
  }
  const std::unordered_map<uint64_t, Session*>& sessions() const { return census.sessions(); }
  Session* find(uint64_t id) const;
  void deliver(uint64_t id, uint64_t sequence, std::string_view reply, Instant at = 0);  // unless the client is gone
  void go_on_with_queued(uint64_t id);     // Starts the commands that the session has taken back, unless it is gone.
  std::vector<Session*> in_order() const;  // by id
  void script_has_run(std::string_view calls);  // as ScriptCommandStats::encode() writes them

  // The table of users has changed. Connections lose what it no longer allows.
  void follow_users();
  // For ACL LOG, the metrics and the audit log. `session` is null if it has gone.
  void note_denial(DenialLog::Entry entry, const Session* session);

  // The commands of this node's clients wait from now on. A pause replaces the one before.
  void pause(PauseMode mode, Instant until, Instant now);
  void unpause();
  ClusterPauses* cluster_pauses() const { return pause_.cluster; }  // Null while the node loads.
  void set_cluster_pauses(ClusterPauses& pauses) { pause_.cluster = &pauses; }
  void resume_postponed();
  void resume(uint64_t id) const;  // Resumes the postponed command of one session, unless the client is gone.
  bool paused() const { return pause_.mode != PauseMode::kNone; }
  bool pauses_all() const { return pause_.mode == PauseMode::kAll; }
  bool pauses(const CommandSpec& spec) const {
    return pause_.mode == PauseMode::kAll ||
           (pause_.mode == PauseMode::kWrites && (spec.flags & (kWrite | kSendsMessages)) != 0);
  }
  size_t postponed() const { return census.count(ClientCensus::kPostponed); }

 private:
  mutable FixedParameters fixed_;
  Parameters* parameters_ = &fixed_;
  std::map<uint64_t, std::function<void()>> local_owners_;
  struct Pause {
    PauseMode mode = PauseMode::kNone;
    uint64_t number = 0;  // Tells a timer whether its pause is still the current one.
    ClusterPauses* cluster = nullptr;
  };
  Pause pause_;
};

acl::NodePasswords node_passwords(CommandSink& sink);
AccessGuard guard_of(ClientState& client, CommandSink& sink);

// True: SELECT takes the numbers up to 15 that have no keyspace.
bool has_lazy_keyspaces(CommandSink& sink);

}  // namespace cairn::server
