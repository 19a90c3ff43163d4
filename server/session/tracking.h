// CLIENT TRACKING: which connections of this node cache which keys (docs/internals/decisions/messages.md).
#pragma once

#include <deque>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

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
    // With `broadcast`, these reads may lack their reply: their sequences by the hash of the key, and in their order.
    std::unordered_map<size_t, uint64_t> reading = {};
    std::deque<std::pair<size_t, uint64_t>> reading_order = {};
    std::optional<uint64_t> flush = {};  // the sequence of its last command that changes all keys
    size_t told_all = 0;  // It has heard of so many changes of all keys ahead of the others, and read nothing since.
  };
  // One command, transaction or script has written these keys. Each stands once.
  struct Change {
    std::vector<std::string> keys;
    uint64_t writer = 0;  // a connection of this node, or 0
    bool writer_told = false;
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
  void flushes(uint64_t session, uint64_t sequence) {  // and this one to change all keys
    if (Mode* mode = find(session)) mode->flush = sequence;
  }
  void forget_cache(const Session& session);  // Its user has other rights now, or is another one.
  void take(const Notice& notice);
  void changed(const Change& change);
  // A connection hears of its own write before its next reply, so these two are called at once, also during a command.
  bool tell_writer(const Change& change);  // false: it hears of it with the others, or not at all
  void tell_flushers();

  size_t connections() const { return modes_.size(); }
  size_t keys() const { return readers_.size(); }

 private:
  using Keys = std::span<const std::string_view>;  // none: all keys
  using Readers = std::map<uint64_t, uint64_t>;    // connection -> sequence of its last read

  bool is_spared(uint64_t session, const Change& change) const;
  void tell_readers(const std::string& key, const Change& change);
  void tell_reading_writer(Session& session, const std::string& key);
  void all_changed();
  void invalidate(Session& session, Keys keys, bool behind_replies);
  bool redirected(uint64_t target, Keys keys);  // false: there is no such connection
  void redirect_broken(uint64_t session, uint64_t target);

  SessionHub& hub_;
  std::map<uint64_t, Mode> modes_;
  std::map<std::string, std::set<uint64_t>, std::less<>> prefixes_;
  std::unordered_map<std::string, Readers> readers_;  // may name connections that are gone
  size_t reads_ = 0, key_bytes_ = 0;
  std::set<uint64_t> targets_;  // connections here that get the invalidations of another node's
};

}  // namespace cairn::server
