// A connection may select a number from 1 to 15 that has no keyspace (docs/internals/decisions/vacant-numbers.md).
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "server/call/peers.h"
#include "server/session/parts/client_state.h"

namespace cairn::server {

// Holds a command back until its number has a keyspace, or is known to have had none after the command came. Thread
// safety: none; part of its session.
class LazyKeyspaces {
 public:
  // Places among all bytes of the connection.
  struct Input {
    uint64_t command_end = 0;
    uint64_t received = 0;
    bool ended = false;      // the client sends no more
    bool has_token = false;  // the command writes that, even if it only reads
  };

  LazyKeyspaces(ClientState& client, const KeyspaceChoices& choices) : client_(client), choices_(choices) {}

  // False: the command needs neither of the next two calls.
  bool concern(const CommandSpec& spec) const {
    return is_vacant(client_.selected.keyspace) || is_vacant(selection().keyspace) || in_transaction_ != 0 ||
           question_ != nullptr || spec.form == CommandForm::kAllKeyspaces;
  }
  // Numbers that have got a keyspace stand for it from now on. The commands of an open transaction have their places
  // from when they were queued, so they pass `queue` once more.
  void follow_keyspaces(const std::function<void(const Invocation&)>& queue);
  // Empty: the command may run. Else the error that refuses it, valid until the next call. None: it waits for `resume`.
  std::optional<std::string_view> admit(const Invocation& command, Input input, SharedValues& shared,
                                        const std::function<void()>& resume);

 private:
  // What group 0 is asked: to give this number a keyspace, or with 0 only which keyspaces there are.
  using Need = uint32_t;
  struct Question {
    Need need = 0;
    uint64_t received = 0;                  // when it was asked
    std::optional<std::string> error = {};  // none: not answered yet
  };

  const Selection& selection() const {
    return client_.transaction.selected() ? *client_.transaction.selected() : client_.selected;
  }
  void note_selection();
  std::optional<Need> need_of(const Invocation& command) const;
  std::optional<Need> need_of_exec() const;
  bool has_asked(Need need, Input input) const;

  ClientState& client_;
  const KeyspaceChoices& choices_;
  DatabaseSet in_transaction_ = 0;      // the vacant numbers under which commands were queued
  std::shared_ptr<Question> question_;  // the last one
};

}  // namespace cairn::server
