// The checks that every command of a connection passes before it runs or is queued.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

#include "server/session/buffers/input_buffer.h"
#include "server/session/connection/moving_key_gate.h"
#include "server/session/lazy_keyspaces.h"
#include "server/session/login_check.h"
#include "server/session/session_transaction.h"

namespace cairn::server {

// A parsed command on its way through the checks.
struct IncomingCommand {
  IncomingCommand(const Invocation& parsed, size_t bytes) : received(parsed), command(parsed), input_bytes(bytes) {}

  const Invocation& received;  // The command with all its prefixes, as the client has sent it.
  Invocation command;          // The same without CAIRN.TRACE, CAIRN.WITH and CAIRN.ONCE.
  size_t input_bytes;          // The command takes this many bytes at the front of the input buffer.
  bool has_token = false;      // It has the prefix CAIRN.ONCE.
  bool traced = false;         // It has asked for a trace, which must be ended even if the command is refused.

  // Returns the command with its CAIRN.ONCE and its token in front. Requires: has_token.
  Invocation with_token() const { return look_up(received.argv.last(command.argv.size() + 2)); }
};

// Decides whether a command runs now, waits, or is refused. check() lists the checks in their order, and the first one
// that does not return kRun decides. This class sends no reply; CommandDispatcher acts on the verdict.
// Invariant: a command that waits stays in the input buffer, and later passes all checks again from the beginning.
// Thread safety: none; part of its session.
class CommandAdmission {
 public:
  enum class Verdict : uint8_t { kRun, kWait, kRefuse };
  struct Refusal {
    enum class Cause : uint8_t {
      kNoSuchCommand,
      kUnavailable,  // The same command could succeed later, or on another node.
      kNotAllowed,   // The command is malformed, or this connection may not run it.
    };
    Cause cause = Cause::kNotAllowed;
    std::string error;
  };

  CommandAdmission(ClientState& client, CommandSink& sink, const InputBuffer& input, ReplyQueue& replies,
                   CommandSender& sender, TransactionCommands& transactions, LoginCheck& login)
      : client_(client),
        sink_(sink),
        hub_(sink.hub()),
        input_(input),
        replies_(replies),
        sender_(sender),
        transactions_(transactions),
        login_(login) {}

  Verdict check(IncomingCommand& incoming);
  // Checks a command of an open MULTI that this session takes over from another one. The client has received QUEUED
  // for it already, so it never waits.
  Verdict check_inherited_multi_command(IncomingCommand& incoming);
  // Checks a command again that was admitted and then held behind earlier replies. Meanwhile its user may have lost a
  // permission, or its client may have given up.
  Verdict recheck_held_command(const Barrier& held);
  // Requires: the last verdict was kRefuse.
  Refusal take_refusal() { return std::move(refusal_); }

  // Whether a command waits for something outside of this connection, such as the end of a CLIENT PAUSE.
  bool postponed() const { return postponed_; }
  // Lets the postponed command be checked again. Returns false if there is none.
  bool resume() { return std::exchange(postponed_, false); }
  // See Session::on_client_end().
  void note_client_end(bool gave_up) {
    client_ended_ = true;
    client_gave_up_ = client_gave_up_ || gave_up;
  }
  bool client_ended() const { return client_ended_; }
  // See Session::uses_moving_keys(). A blocked command follows its keys by itself.
  bool uses_moving_keys() const {
    return sender_.barrier() != Barrier::Kind::kBlocked &&
           moving_keys_.has_unanswered(sender_.barrier() == Barrier::Kind::kHeld);
  }

 private:
  using enum Verdict;
  using enum Refusal::Cause;

  Verdict check_pipeline_order(const Invocation& command);
  Verdict check_pipeline_has_not_failed(const CommandSpec& spec, uint64_t offset);
  Verdict strip_prefixes_or_wait(IncomingCommand& incoming);
  Verdict check_command_exists(IncomingCommand& incoming);
  Verdict check_client_still_waits();
  Verdict check_users_are_current(const Invocation& command);
  Verdict check_client_pause(const IncomingCommand& incoming);
  Verdict check_metadata_is_current(const IncomingCommand& incoming);
  Verdict check_database_has_keyspace(const IncomingCommand& incoming);
  Verdict check_keys_are_not_switching(const IncomingCommand& incoming);
  Verdict begin_trace_or_refuse(IncomingCommand& incoming);
  Verdict check_syntax_and_permissions(const IncomingCommand& incoming);
  Verdict check_subcommand_and_arity(const Invocation& command);
  Verdict check_authenticated(const Invocation& command);
  Verdict check_sentinel_port(const Invocation& command);
  Verdict check_acl(const Invocation& received);
  Verdict check_membership(const Invocation& command);
  Verdict check_subscriber_mode(const Invocation& command);
  Verdict check_once_and_trace_usage(const IncomingCommand& incoming);

  Verdict ensure_keyspace_or_postpone(const IncomingCommand& incoming);
  Verdict follow_key_move_or_postpone(const Invocation& command);
  void queue_again_without_reply(const Invocation& queued);
  bool passes_arity_auth_port_checks(const Invocation& command);
  Verdict postpone();
  Verdict record_refusal(Refusal::Cause cause, std::string_view error);

  ClientState& client_;
  CommandSink& sink_;
  SessionHub& hub_;
  const InputBuffer& input_;
  ReplyQueue& replies_;
  CommandSender& sender_;
  TransactionCommands& transactions_;
  LoginCheck& login_;
  LazyKeyspaces lazy_keyspaces_{client_, hub_.keyspaces};
  MovingKeyGate moving_keys_{client_, replies_, hub_.keyspaces};
  Refusal refusal_;
  bool postponed_ = false;
  bool client_ended_ = false;
  bool client_gave_up_ = false;
};

}  // namespace cairn::server
