// The sender brings each admitted command of a connection to where it runs, and keeps what later ones wait for.
#pragma once

#include "server/session/accounting.h"
#include "server/session/parts/key_places.h"

namespace cairn::server {

class Session;
struct LateAnswer;

// Later commands wait at a barrier until all replies have come: what one connection sends happens in its order.
struct Barrier {
  enum class Kind : uint8_t {
    kNone,
    kScans,      // SCANs change nothing, so further ones may join them.
    kAcross,     // The node keeps transactions across ranges in order, so further ones may join them.
    kHeld,       // `spec` waits with its `words` too, and then runs alone.
    kAlone,      // A command runs that may touch any key, or changes what later ones mean.
    kBlocked,    // `spec` with its `words` has `sequence`, and blocks the connection.
    kRewritten,  // The reply of `sequence` passes `rewrite`.
  };
  // It returns what the client gets, or nothing if another reply will come.
  using Rewrite = std::function<std::optional<std::string>(uint64_t sequence, std::string_view reply)>;

  Kind kind = Kind::kNone;
  const CommandSpec* spec = nullptr;
  std::vector<std::string> words = {};
  uint64_t sequence = 0;
  Rewrite rewrite = {};
  std::string denial = {};  // the reply of a blocked command that is being withdrawn
};

// Thread safety: none; part of its session, which it only shows to the connection's own commands.
class CommandSender {
 public:
  CommandSender(const Session& session, ClientState& client, CommandSink& sink, ReplyQueue& replies,
                CommandAccounting& accounts)
      : session_(session),
        client_(client),
        sink_(sink),
        hub_(sink.hub()),
        replies_(replies),
        accounts_(accounts),
        places_(client, sink, hub_.keyspaces) {}

  const KeyPlaces& places() const { return places_; }
  Barrier::Kind barrier() const { return barrier_.kind; }
  const Barrier& waiting() const { return barrier_; }
  Barrier lift_barrier() { return std::exchange(barrier_, {}); }
  // CAIRN.WITH has chosen this for the command that runs.
  std::optional<Consistency> with() const { return with_; }
  void set_with(std::optional<Consistency> consistency) { with_ = consistency; }
  bool deliver(uint64_t sequence, std::string_view bytes, Instant at = 0);  // false: no reply has become complete

  // A command takes one of these ways.
  void answer_own(const Invocation& command);
  void send_to_range(const Invocation& command);
  void send_everywhere(const CommandSpec& spec, Argv argv);
  void send_blocking(const CommandSpec& spec, Argv argv);
  void deny_blocked(std::string_view error);  // An element that was popped already is delivered.
  void send_swap(const CommandSpec& spec, Argv argv);
  void send_script(const CommandSpec& spec, Argv argv);
  void send_message(const CommandSpec& spec, Argv argv);

  // The ways are made of these steps.
  void answer_error(std::string_view text);
  void refuse(std::string_view error);  // the command, and its transaction
  void write_answer(const Invocation& command, std::string& target, LateAnswer* late = nullptr);
  bool redirected(const CommandSpec& spec, KeyPlace place);  // true: MOVED was answered
  bool run_alone(const CommandSpec& spec, Argv argv);        // false: it is held until the earlier replies have come
  bool run_across(const CommandSpec& spec, Argv argv);       // the same for a transaction across ranges
  // For a command that may use keys of any slot. True: `place` now leads to a sole range, which keeps the order by
  // itself.
  bool choose_sole_range(KeyPlace& place, std::string_view key) const;
  bool may_follow_across(const Invocation& command) const;  // it may begin while such transactions run
  // Of MGET and its kin. None: one range has all keys, or they go in parts.
  std::optional<KeyPlace> atomic_place(const CommandSpec& spec, Argv argv) const;
  void send(const CommandSpec& spec, Argv argv, KeyPlace place, const Account& account);
  void send_rewritten(const CommandSpec& spec, Argv argv, KeyPlace place, const Account& account,
                      Barrier::Rewrite rewrite);
  // The sink gets one command under `sequence`, which was just opened.
  void hand_over(const CommandSpec& spec, Argv argv, KeyPlace place, uint64_t sequence, const Account& account);
  std::string queued_script(const QueuedCommand& command, KeyPlace place);
  bool stays_in_slot(const QueuedCommand& script, KeyPlace place, bool runs_alone);

 private:
  uint64_t open(const CommandSpec& spec, Argv argv, KeyspaceId keyspace);
  ReplySlot slot_for(const CommandSpec& spec, uint64_t sequence, Instant* served_at = nullptr);
  void track_reads(const CommandSpec& spec, Argv argv, uint64_t sequence);
  std::optional<std::string> send_script_on(std::vector<std::string>& script, KeyPlace place, uint64_t sequence,
                                            std::string_view reply);
  bool deliver_in_place(uint64_t sequence, std::string_view bytes, Instant at);
  void note_written(KeyPlace place) {
    place.slot == kAcrossRanges || place.needs_all_keys ? written_.add_all(place.keyspace) : written_.add(place);
  }
  void take_back_script(uint64_t sequence, std::string_view reply);
  void send_scripts_across();

  const Session& session_;
  ClientState& client_;
  CommandSink& sink_;
  SessionHub& hub_;
  ReplyQueue& replies_;
  CommandAccounting& accounts_;
  KeyPlaces places_;
  Barrier barrier_;
  std::optional<Consistency> with_;
  WrittenSlots written_;
  std::map<uint64_t, std::string> leaving_;  // by sequence: what follows kLeavesSlot, until earlier replies have come
  std::string moved_to_;                     // scratch
};

// A command takes about so much memory.
inline size_t bytes_of(Argv argv) {
  size_t bytes = 0;
  for (const std::string_view argument : argv) bytes += argument.size() + 16;
  return bytes;
}
bool blocks(const CommandSpec& spec, Argv argv);
// `word` names the script or function of EVAL or its kin.
bool declares_no_writes(SessionHub& hub, const CommandSpec& spec, std::string_view word);

// These subcommands run on the leader of a range: MEMORY USAGE, CLUSTER COUNTKEYSINSLOT and GETKEYSINSLOT.
bool runs_in_range(const Invocation& command, const CommandSink& sink);
void send_subcommand(const Invocation& command, CommandSender& sender, ReplyQueue& replies);

}  // namespace cairn::server
