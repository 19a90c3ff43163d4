// Brings each admitted command of a connection to where it runs, and keeps the commands of the connection in order.
#pragma once

#include <set>

#include "server/session/accounting.h"
#include "server/session/connection/key_locator.h"
#include "server/session/connection/pipeline_order.h"
#include "server/session/traced_command.h"

namespace cairn::server {

class Session;
struct LateAnswer;

// Makes later commands of a connection wait until all earlier replies have come. It is raised for a command that others
// could otherwise overtake.
struct Barrier {
  enum class Kind : uint8_t {
    kNone,
    kScans,      // SCANs are under way. They change nothing, so further SCANs may join them.
    kAcross,     // Transactions across ranges are under way. The node keeps them in order, so further ones may join.
    kHeld,       // The command in `spec` and `words` waits for the earlier replies, and then runs alone.
    kAlone,      // A command runs that may touch any key, or changes what later ones mean.
    kBlocked,    // The command in `spec` and `words` blocks the connection. Its reply has `sequence`.
    kRewritten,  // The reply of `sequence` goes through `rewrite` before the client gets it.
  };
  // A Rewrite returns what the client gets, or nothing if another reply will come.
  using Rewrite = std::function<std::optional<std::string>(uint64_t sequence, std::string_view reply)>;

  Kind kind = Kind::kNone;
  const CommandSpec* spec = nullptr;
  std::vector<std::string> words = {};
  uint64_t sequence = 0;
  Rewrite rewrite = {};
  // The error for a blocked command that is being withdrawn because its user has lost a right.
  std::string denial = {};
  bool ends_without_reply = false;  // The blocked command is being withdrawn because the node stops.
};

// What CAIRN.TRACE and CAIRN.WITH in front of the current command ask for.
struct CommandPrefixes {
  std::optional<Consistency> with = {};
  bool traces = false;
  uint8_t words = 0;  // The command itself begins behind this many words.
};

// Takes the commands that a Session has admitted. It opens a slot for each in the ReplyQueue, and answers the command
// itself, redirects the client, or hands the command to the CommandSink.
// Invariant: the commands of a connection take effect in their order. A command on the keys of one range passes the
// PipelineOrder, and any other command on data raises the Barrier.
// Thread safety: none; part of its session.
class CommandSender {
 public:
  CommandSender(const Session& session, ClientState& client, CommandSink& sink, const InputBuffer& input,
                ReplyQueue& replies, CommandAccounting& accounts)
      : session_(session),
        client_(client),
        sink_(sink),
        hub_(sink.hub()),
        replies_(replies),
        accounts_(accounts),
        places_(client, sink, hub_.keyspaces),
        order_(client, sink, input, replies, places_) {}

  const KeyLocator& places() const { return places_; }
  KeyLocator& places() { return places_; }
  PipelineOrder& order() { return order_; }
  const PipelineOrder& order() const { return order_; }
  // Starts commands that have waited for earlier ones, but only so many that other connections get their turn.
  void start_queued_commands();
  Barrier::Kind barrier() const { return barrier_.kind; }
  const Barrier& waiting() const { return barrier_; }
  Barrier lift_barrier() { return std::exchange(barrier_, {}); }
  // Makes later commands of the connection wait for all replies that are still to come.
  void await_replies() {
    if (barrier_.kind < Barrier::Kind::kHeld) barrier_.kind = Barrier::Kind::kAlone;
  }
  // Whether a barrier is raised, and the replies that it waits for have not all come.
  bool awaits_replies() const { return barrier_.kind != Barrier::Kind::kNone && !replies_.empty(); }
  const CommandPrefixes& prefixes() const { return prefixes_; }
  void set_prefixes(CommandPrefixes prefixes) { prefixes_ = prefixes; }
  TracedCommand& traced() { return traced_; }
  const TracedCommand& traced() const { return traced_; }
  // Takes a late reply. Returns false if that has completed no reply.
  bool deliver(uint64_t sequence, std::string_view bytes, Instant at = 0);

  // The session calls one of these functions for each command.
  void answer_own(const Invocation& command);
  void send_to_range(const Invocation& command);
  // A flush with `import` empties a range only while its keyspace follows the import or restore of that number.
  void send_everywhere(const CommandSpec& spec, Argv argv, uint64_t import = 0);
  void send_blocking_command(const CommandSpec& spec, Argv argv);
  // Withdraws the blocked command, and answers it with `error`. An element that was popped already is still delivered.
  void unblock_with_acl_error(std::string_view error);
  void unblock_for_shutdown();
  void send_swapdb(const CommandSpec& spec, Argv argv);
  void send_script(const CommandSpec& spec, Argv argv);
  void send_publish(const CommandSpec& spec, Argv argv);

  // The functions above are made of the following steps, which TransactionCommands and ScatterGather use too.
  void answer_error(std::string_view text);
  void refuse(std::string_view error);  // Answers an error, and makes the open transaction fail.
  void write_answer(const Invocation& command, std::string& target, LateAnswer* late = nullptr);
  // Answers MOVED if the client is to go elsewhere, and returns whether it did.
  bool redirected(const CommandSpec& spec, KeyPlace place);
  // Makes later commands of the connection wait for this one. Returns false if the command is held until the earlier
  // replies have come.
  bool set_barrier_or_hold(const CommandSpec& spec, Argv argv);
  // Does what set_barrier_or_hold() does, but lets further transactions across ranges follow at once.
  bool set_cross_range_barrier_or_hold(const CommandSpec& spec, Argv argv);
  // Call this for a command that may use keys of any slot. If the keyspace has only one range, which keeps the commands
  // in order by itself, this points `place` at that range and returns true.
  bool choose_sole_range(KeyPlace& place, std::string_view key) const;
  // Whether the command may begin while transactions across ranges are under way.
  bool may_pipeline_behind_cross_range(const Invocation& command) const;
  // Returns the KeyPlace with which a command like MGET runs as one transaction across ranges. Returns nothing if one
  // range has all its keys, or if it must go in parts.
  std::optional<KeyPlace> place_for_atomic_multi_key(const CommandSpec& spec, Argv argv) const;
  void send(const CommandSpec& spec, Argv argv, KeyPlace place, const Account& account);
  void send_rewritten(const CommandSpec& spec, Argv argv, KeyPlace place, const Account& account,
                      Barrier::Rewrite rewrite);
  // Passes a command to the CommandSink. Its reply goes into the slot `sequence`, which was just opened.
  void hand_over(const CommandSpec& spec, Argv argv, KeyPlace place, uint64_t sequence, const Account& account);
  // `included_shas` collects the SHA-1 of each script whose text the transaction has already. That text is left out.
  std::string queued_script(const QueuedCommand& command, KeyPlace place, bool follows_rules,
                            std::set<std::string, std::less<>>* included_shas = nullptr);
  bool stays_in_slot(const QueuedCommand& script, KeyPlace place, bool runs_alone);

 private:
  uint64_t open_reply_slot(const CommandSpec& spec, Argv argv, KeyspaceId keyspace);
  ReplySlot reply_slot_with_consistency(const CommandSpec& spec, uint64_t sequence, Instant* served_at = nullptr);
  void track_reads_for_client_caching(const CommandSpec& spec, Argv argv, uint64_t sequence);
  std::optional<std::string> resend_script_to_named_slot(std::vector<std::string>& script, KeyPlace place,
                                                         uint64_t sequence, std::string_view reply);
  // Does what CommandSink::execute() does, but only when it is the command's turn.
  bool execute_in_order(const CommandSpec& spec, Argv argv, KeyPlace place, const ReplySlot& where, RespWriter& reply);
  void execute_queued(const OwnedCommand& command, std::vector<std::string_view>& argv, std::string& reply);
  bool deliver_to_reply_slot(uint64_t sequence, std::string_view bytes, Instant at);
  void note_written(KeyPlace place) {
    place.slot == kAcrossRanges || place.needs_all_keys ? written_.add_all(place.keyspace) : written_.add(place);
    if (place.slot == kAcrossRanges && is_default(place.keyspace)) note_written_behind_rules();
  }
  void note_written_behind_rules();
  void queue_script_for_cross_range_retry(uint64_t sequence, std::string_view reply);
  void retry_script_across_ranges();

  const Session& session_;
  ClientState& client_;
  CommandSink& sink_;
  SessionHub& hub_;
  ReplyQueue& replies_;
  CommandAccounting& accounts_;
  KeyLocator places_;
  PipelineOrder order_;
  Barrier barrier_;
  CommandPrefixes prefixes_;
  TracedCommand traced_{client_, hub_, replies_};
  WrittenSlots written_;
  const uint64_t switches_at_start_ = hub_.keyspaces.switches;
  // Scripts that have used keys outside of their slot and must run again as transactions, by sequence. The value is the
  // call as the leader has returned it. Each waits until the earlier replies have come.
  std::map<uint64_t, std::string> leaving_;
  std::string moved_to_;  // Reused for the address in a MOVED reply.
};

// Estimates the memory that a command takes.
inline size_t bytes_of(Argv argv) {
  size_t bytes = 0;
  for (const std::string_view argument : argv) bytes += argument.size() + 16;
  return bytes;
}
bool is_valid_blocking_call(const CommandSpec& spec, Argv argv);
// Whether the script or function that `script_sha_or_name` names, in a command like EVAL or FCALL, is declared not to
// write.
bool declares_no_writes(SessionHub& hub, const CommandSpec& spec, std::string_view script_sha_or_name);

// These subcommands run on the leader of a range: MEMORY USAGE, CLUSTER COUNTKEYSINSLOT and GETKEYSINSLOT.
bool runs_in_range(const Invocation& command, const ClientState& client, CommandSink& sink);
void send_subcommand(const Invocation& command, CommandSender& sender, ReplyQueue& replies);

}  // namespace cairn::server
