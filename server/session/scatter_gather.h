// Runs MGET, DEL and similar commands whose keys lie in several slots.
#pragma once

#include "server/session/sender.h"

namespace cairn::server {

// Sends such a command as one transaction where that is possible, and otherwise as one part for each slot. The
// ReplyQueue merges the replies of the parts.
// Invariant: the command stays at the front of the session's input until its last part is sent, which may take several
// iterations of the event loop.
class ScatterGather {
 public:
  ScatterGather(CommandSender& sender, CommandSink& sink, ReplyQueue& replies, CommandAccounting& accounts)
      : sender_(sender), sink_(sink), replies_(replies), accounts_(accounts) {}

  void start_multi_key_command(const CommandSpec& spec, Argv argv, std::string_view input);
  bool under_way() const { return spec_ != nullptr; }
  // Sends more parts. `argv` must be the one that start_multi_key_command() had.
  void go_on(Argv argv, std::string_view input);
  void cancel() {
    spec_ = nullptr;
    held_.reset();
  }

 private:
  Argv keys_of_multi_key_command(const CommandSpec& spec, Argv argv);
  bool group_keys_by_slot(Argv keys);  // Sorts the keys into parts. Returns false if one command can take them all.
  bool group_keys_across_keyspaces(Argv keys);

  CommandSender& sender_;
  CommandSink& sink_;
  ReplyQueue& replies_;
  CommandAccounting& accounts_;
  const CommandSpec* spec_ = nullptr;
  // Set while the command waits for earlier replies before it runs as one transaction. It says where to send it.
  std::optional<KeyPlace> held_;
  // The address of the input at start_multi_key_command(). The buffer may have moved since.
  const char* input_ = nullptr;
  uint64_t parent_ = 0;
  uint32_t part_ = 0;
  size_t next_ = 0;  // The index in `order_` of the next key to send.
  // For each key, its part in the upper 32 bits and its index in the lower ones; sorted.
  std::vector<uint64_t> order_;
  std::vector<uint16_t> slots_;
  // The keyspace and slot of each part. If this is empty, the number of a part is its slot.
  std::vector<KeyPlace> places_;
  std::vector<uint32_t> part_of_key_;
  std::vector<std::string_view> part_argv_;
  std::string now_;  // All parts of TS.MADD get this time for `*`.
};

}  // namespace cairn::server
