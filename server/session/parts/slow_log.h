// The newest commands that took long, as SLOWLOG shows them.
#pragma once

#include <cstdint>
#include <deque>
#include <string>
#include <string_view>
#include <vector>

#include "base/types.h"
#include "server/commands/command.h"

namespace cairn::server {

// pack_arguments() shortens the arguments of a command as Redis does for its log: to at most 32, each of at most 128
// bytes and then "... (N more bytes)". It packs them into one string, so that a slot of the reply queue can keep them
// without allocating.
inline constexpr size_t kLoggedArgumentsMax = 32;
void pack_arguments(Argv argv, std::string& out, size_t arguments_max = kLoggedArgumentsMax);
std::vector<std::string_view> unpack_arguments(std::string_view packed);

// The log is bounded by its number of entries, and one entry takes at most some 5 KiB. Thread safety: none.
class SlowLog {
 public:
  struct Entry {
    uint64_t id = 0;
    uint64_t second = 0;    // The Unix time at which the command was answered.
    uint64_t us = 0;        // The command's own time, without the wait for its commit.
    std::string arguments;  // As pack_arguments() writes them.
    std::string client;     // The address of the client.
    std::string name;       // The name that the client has given its connection.
  };
  void add(Entry entry, uint64_t length_max);  // Gives the entry its id.
  void shorten(uint64_t length_max);
  void clear() { entries_.clear(); }
  const std::deque<Entry>& entries() const { return entries_; }  // The newest entry comes first.

 private:
  std::deque<Entry> entries_;
  uint64_t next_id_ = 0;
};

}  // namespace cairn::server
