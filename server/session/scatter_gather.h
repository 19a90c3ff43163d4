// MGET and its kin: where they cannot be one transaction, they become one command for each slot.
#pragma once

#include "server/session/sender.h"

namespace cairn::server {

// The command stays at the front of the input until its last part is out, which may take several turns.
class ScatterGather {
 public:
  ScatterGather(CommandSender& sender, CommandSink& sink, ReplyQueue& replies, CommandAccounting& accounts)
      : sender_(sender), sink_(sink), replies_(replies), accounts_(accounts) {}

  void begin(const CommandSpec& spec, Argv argv, std::string_view input);
  bool under_way() const { return spec_ != nullptr; }
  void go_on(Argv argv, std::string_view input);  // `argv` as in begin()
  void cancel() {
    spec_ = nullptr;
    held_.reset();
  }

 private:
  Argv keys_of(const CommandSpec& spec, Argv argv);
  bool order_by_slot(Argv keys);  // false: one command takes them all
  bool order_by_place(Argv keys);

  CommandSender& sender_;
  CommandSink& sink_;
  ReplyQueue& replies_;
  CommandAccounting& accounts_;
  const CommandSpec* spec_ = nullptr;
  std::optional<KeyPlace> held_;  // of a transaction that waits for earlier replies
  const char* input_ = nullptr;   // where the input was at the beginning
  uint64_t parent_ = 0;
  uint32_t part_ = 0;
  size_t next_ = 0;  // in order_
  std::vector<uint64_t> order_;
  std::vector<uint16_t> slots_;
  std::vector<KeyPlace> places_;  // of the parts, by the upper half in order_; empty: that is a slot
  std::vector<uint32_t> part_of_key_;
  std::vector<std::string_view> part_argv_;
  std::string now_;  // All parts of TS.MADD get this time for `*`.
};

}  // namespace cairn::server
