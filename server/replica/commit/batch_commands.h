// The commands whose effects are in a batch, until the log has it: if it refuses them, the commands run elsewhere.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/codec.h"
#include "server/call/command_call.h"

namespace cairn::server {

// They share a buffer, for nearly all of them are forgotten together. Thread safety: none.
class BatchCommands {
 public:
  // Counts from 1.
  uint32_t add(const CommandCall& call) {
    if (OwnedCommand::shares(call)) {
      entries_.push_back({call.spec, call.place, call.proto, true, long_.size()});
      long_.emplace_back(call);
    } else {
      entries_.push_back({call.spec, call.place, call.proto, false, bytes_.size()});
      put_varint(bytes_, call.argv.size());
      for (const std::string_view argument : call.argv) put_bytes(bytes_, argument);
    }
    return static_cast<uint32_t>(entries_.size());
  }
  // Once for each.
  OwnedCommand take(uint32_t number, const ReplyTarget& target) {
    const Entry& entry = entries_[number - 1];
    if (entry.shared) return std::move(long_[entry.at]);
    Decoder in(std::string_view(bytes_).substr(entry.at));
    std::vector<std::string_view> argv(in.varint());
    for (std::string_view& argument : argv) argument = in.bytes();
    return OwnedCommand({entry.spec, argv, entry.place, entry.proto, target});
  }
  void clear() {
    entries_.clear();
    long_.clear();
    bytes_.clear();
    if (bytes_.capacity() <= kKeptMax && entries_.capacity() * sizeof(Entry) <= kKeptMax) return;
    std::string().swap(bytes_);
    std::vector<Entry>().swap(entries_);
  }

 private:
  static constexpr size_t kKeptMax = 64u << 10;  // each replica has one
  struct Entry {
    const CommandSpec* spec;
    KeyPlace place;
    uint8_t proto;
    bool shared;  // `at` is a place in long_, else in bytes_
    size_t at;
  };
  std::vector<Entry> entries_;
  std::vector<OwnedCommand> long_;
  std::string bytes_;
};

}  // namespace cairn::server
