// A connection may select a number from 1 to 15 that has no keyspace (docs/design/commands.md#databases-on-demand).
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "server/call/peers.h"
#include "server/session/connection/client_state.h"

namespace cairn::server {

// A number from 1 to 15 gets its keyspace with the first write. Until then the number is unused. This class
// holds a command on an unused number back until the system range has made the keyspace, or has confirmed
// that there was none after the command arrived. So a read never misses a write that has just made the keyspace through
// another node.
// Thread safety: none; part of its session.
class LazyKeyspaces {
 public:
  // Where a command stands in its connection's input. Both offsets count all bytes that the connection has received.
  struct Input {
    uint64_t command_end = 0;
    uint64_t received = 0;
    bool ended = false;      // The client has closed its side, and sends no more.
    bool has_token = false;  // The command has a CAIRN.ONCE token, which is written even if the command only reads.
  };

  LazyKeyspaces(ClientState& client, const KeyspaceChoices& choices) : client_(client), choices_(choices) {}

  // Returns false if the command needs neither switch_to_created_keyspaces() nor ensure_keyspace_for().
  bool concern(const CommandSpec& spec) const {
    return is_placeholder_keyspace(client_.selected.keyspace) || is_placeholder_keyspace(selection().keyspace) ||
           in_transaction_ != 0 || question_ != nullptr || spec.form == CommandForm::kAllKeyspaces;
  }
  // Switches the connection over to keyspaces that were created meanwhile for its database numbers. The commands of an
  // open transaction were routed when they were queued, so they are passed to `queue` once more.
  void switch_to_created_keyspaces(const std::function<void(const Invocation&)>& queue);
  // Returns an empty text if the command may run, or the error that refuses it, which is valid until the next call.
  // Returns nothing if the command must wait until `resume` is called.
  std::optional<std::string_view> ensure_keyspace_for(const Invocation& command, Input input, ClusterWideValues& shared,
                                                      const std::function<void()>& resume);

 private:
  // A request to the system range: the database number that is to get a keyspace, or 0 to learn only which keyspaces
  // exist.
  using Need = uint32_t;
  struct Question {
    Need need = 0;
    uint64_t received = 0;                  // The connection had received this many bytes when the question was asked.
    std::optional<std::string> error = {};  // Has no value until the answer comes, and is empty after a success.
  };

  const Selection& selection() const {
    return client_.transaction.selected() ? *client_.transaction.selected() : client_.selected;
  }
  void note_uncreated_database_in_multi();
  std::optional<Need> keyspace_needed_by(const Invocation& command) const;
  std::optional<Need> keyspace_needed_by_exec() const;
  bool is_covered_by_last_request(Need need, Input input) const;

  ClientState& client_;
  const KeyspaceChoices& choices_;
  // The database numbers without a keyspace under which the open transaction has queued commands.
  DatabaseSet in_transaction_ = 0;
  std::shared_ptr<Question> question_;  // The connection's newest request to the system range.
};

}  // namespace cairn::server
