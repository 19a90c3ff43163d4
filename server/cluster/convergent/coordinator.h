// Runs the commands of clients on the keys of convergent ranges (docs/using/convergent.md). The replica here is their
// origin: it gathers the row from a read quorum, runs the command on it, and sends the result to all replicas.
#pragma once

#include <boost/container/small_vector.hpp>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "server/cluster/convergent/hinted_handoff.h"
#include "server/cluster/convergent/range_table.h"
#include "server/cluster/convergent/values/key_run.h"

namespace cairn::server {

class Coordinator : ShardPart {
 public:
  using Done = std::function<void(std::string_view reply)>;
  Coordinator(const ShardPart& part, ConvergentHost& host, PeerExchange& exchange, RangeTable& ranges,
              HintedHandoff& hints, ConvergentMetrics& metrics)
      : ShardPart(part), host_(host), exchange_(exchange), ranges_(ranges), hints_(hints), metrics_(metrics) {}

  // Requires: merge_refusal() has none. The reply goes to `done`, or without it to the target; maybe inside this call.
  void start(const CommandCall& command, RangeId range, Done done = {});
  // An earlier command of that connection on its first key is under way here.
  bool is_behind(const CommandCall& command) const;
  bool owes_peers() const { return for_peers_ > 0; }
  void tick(Instant now);
  void stop();

 private:
  using Nodes = boost::container::small_vector<NodeId, 4>;
  struct Call {
    enum class Phase : uint8_t { kWaiting, kReading, kWriting, kPassedOn, kOver };
    OwnedCommand command;
    std::string key;
    RangeId range;
    Done done;
    Instant deadline = 0;        // It moves on while the calls in front of it succeed.
    uint64_t line = 0;           // of its connection and key
    std::shared_ptr<Call> next;  // in that line
    uint64_t parts = 0;          // of commands with several keys that have entered the line, up to this call

    Phase phase = Phase::kWaiting;
    uint64_t round = 0;  // answers of earlier ones are not counted
    uint64_t epoch = 0, actor = 0;
    Instant asked_at = 0;
    uint64_t ran_at_ms = 0;
    uint64_t writer = 0;  // the session of a write, for caches
    Nodes asked, answered;
    size_t outstanding = 0;
    OtherRows others;
    std::string row, reply;
    size_t large = 0;       // bytes, if it is too large for the loop
    bool admitted = false;  // as a large one
    bool given_up = false;
    bool evaluated = false;
    bool wrote = false;
    bool restamped = false;
    uint64_t newer = 0;  // time of a write that a blind one has not replaced

    Consistency level() const { return command.target().consistency; }
    void begin(Phase next_phase);
  };
  using CallPointer = std::shared_ptr<Call>;
  struct Speculation {
    Instant at = 0;
    std::weak_ptr<Call> call;
    uint64_t round = 0;
  };

  // coordinator.cc
  void start_each_key(const CommandCall& command, RangeId range);
  void begin(const CallPointer& call);
  void pass_on(const CallPointer& call);
  bool can_reach_quorums(const ConvergentRange& range, const Call& call, bool reads) const;
  bool is_met(const ConvergentRange& range, const Call& call) const;
  void again_later(const CallPointer& call, void (Coordinator::*step)(const CallPointer&));
  void give_up(const CallPointer& call, std::string_view refusal);
  void finish(const CallPointer& call, std::string_view reply);
  void leave_line(const CallPointer& call);

  // coordinator_large.cc
  bool is_large(Call& call, const ConvergentRange& range, std::string_view row);
  bool admit_large(const CallPointer& call);
  bool may_take_longer(const Call& call, Instant now);
  void begin_soon(const CallPointer& call);
  void leave_large(Call& call);
  void answer_from_rows(const CallPointer& call, const ConvergentRange& range);
  void evaluate_large(const CallPointer& call, ConvergentRange& range);

  // coordinator_reads.cc
  void read(const CallPointer& call, ConvergentRange& range);
  void ask_readers(const CallPointer& call, ConvergentRange& range, bool all);
  void on_read(const CallPointer& call, const Note& answer, const Source& source);
  void judge_read(const CallPointer& call, bool failed);
  void speculate();

  // coordinator_writes.cc
  KeyContext context_of(Call& call, const ConvergentRange& range);
  void evaluate(const CallPointer& call, ConvergentRange& range);
  bool may_edit(const Call& call, const ConvergentRange& range) const;
  std::optional<std::string> edit(const CallPointer& call, std::string_view own);
  std::optional<std::string> take_run(const CallPointer& call, std::string_view own, KeyRun run);
  void spread(const CallPointer& call, ConvergentRange& range, std::string_view row);
  void send_to(const CallPointer& call, NodeId receiver, NodeId replica, const Note& request);
  void owe(const Call& call, NodeId replica);
  void spread_again(const CallPointer& call);
  void on_stored(const CallPointer& call, uint64_t round, std::string_view error);
  void judge_write(const CallPointer& call);

  ConvergentHost& host_;
  PeerExchange& exchange_;
  RangeTable& ranges_;
  HintedHandoff& hints_;
  ConvergentMetrics& metrics_;
  std::unordered_map<uint64_t, CallPointer> lines_;  // the last call of each
  std::deque<std::weak_ptr<Call>> begun_;            // the first ones of their lines, and some that are over
  std::deque<CallPointer> large_waiting_;
  size_t large_bytes_ = 0;      // of the admitted ones
  Instant large_deadline_ = 0;  // No call that waits for its turn is overdue before it: one has succeeded.
  std::deque<CallPointer> first_in_line_;
  bool beginning_ = false;
  bool stopped_ = false;
  uint64_t bytes_ = 0;
  size_t for_peers_ = 0;
  std::deque<Speculation> speculations_;
  bool speculating_ = false;
  Duration usual_read_ = kMillisecond;    // of another replica
  std::map<NodeId, Instant> slow_until_;  // they are asked last
  std::vector<std::string_view> argv_;    // scratch
};

}  // namespace cairn::server
