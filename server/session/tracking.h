// CLIENT TRACKING: which connections of this node cache which keys (docs/internals/decisions/messages.md).
#pragma once

#include <map>
#include <set>
#include <string>
#include <string_view>
#include <unordered_map>

#include "server/commands/rows/notice.h"

namespace cairn::server {

class Session;
class SessionHub;

// Leaders tell this node every key that is written while it has a tracked connection. Thread safety: on the range loop.
class Tracking {
 public:
  static constexpr size_t kReadsMax = 1'000'000;  // above either, keys are invalidated to make room
  static constexpr size_t kKeyBytesMax = 64u << 20;
  static constexpr size_t kPrefixesMax = 1000;  // of one connection
  static constexpr std::string_view kChannel = "__redis__:invalidate";

  struct Mode {
    bool broadcast = false, opt_in = false, opt_out = false, no_loop = false;
    uint64_t redirect = 0;
    std::set<std::string, std::less<>> prefixes;
    bool redirect_broken = false;
    bool caching = false;    // CLIENT CACHING was the last command
    bool reads = false;      // those of the present command are tracked
    bool confirmed = false;  // the other nodes know
  };

  explicit Tracking(SessionHub& hub) : hub_(hub) {}

  Mode* find(uint64_t session);  // null: tracking is off
  bool tracks(uint64_t session) const { return modes_.contains(session); }
  void start(uint64_t session, Mode mode);
  void stop(uint64_t session);
  void closed(uint64_t session);
  bool is_remote(uint64_t session) const;  // it is a connection of another node

  // The command with this place among the replies of its connection is about to read the key.
  void read(uint64_t session, uint64_t sequence, std::string_view key);
  void take(const Notice& notice);

  size_t connections() const { return modes_.size(); }
  size_t keys() const { return readers_.size(); }

 private:
  using Key = const std::string*;                // null: all keys
  using Readers = std::map<uint64_t, uint64_t>;  // connection -> sequence of its last read

  void changed(const std::string& key, uint64_t writer);
  void tell_readers(const std::string& key, uint64_t writer);
  void all_changed();
  void invalidate(Session& session, Key key, bool behind_replies);
  bool redirected(uint64_t target, Key key);  // false: there is no such connection
  void redirect_broken(uint64_t session, uint64_t target);

  SessionHub& hub_;
  std::map<uint64_t, Mode> modes_;
  std::map<std::string, std::set<uint64_t>, std::less<>> prefixes_;
  std::unordered_map<std::string, Readers> readers_;  // may name connections that are gone
  size_t reads_ = 0, key_bytes_ = 0;
  std::set<uint64_t> targets_;  // connections here that get the invalidations of another node's
};

}  // namespace cairn::server
