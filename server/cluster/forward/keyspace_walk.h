// SCAN, CLUSTERSCAN, KEYS and RANDOMKEY: asks one range after another for pages of keys and puts their replies
// together.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/executor.h"
#include "base/key_place.h"
#include "base/types.h"
#include "server/commands/consistency.h"
#include "server/commands/generic/scan.h"

namespace cairn::server {

class KeyspaceWalkHost {
 public:
  virtual ~KeyspaceWalkHost() = default;
  virtual Instant now() const = 0;
  virtual uint64_t random() = 0;
  // Runs the command on the leader of the place's range. `done` gets the reply, never inside this call; not at all
  // if the node goes first.
  virtual void ask_range(Argv argv, KeyPlace place, Consistency level,
                         std::function<void(std::string_view reply)> done) = 0;
  virtual void run_later(Task task) = 0;  // in a turn of its own
  // Somebody still waits for the reply.
  virtual bool wanted(uint64_t walk) const = 0;
};

// One command. Lives until its reply is given, or nobody wants it any more. Thread safety: on the range loop.
class KeyspaceWalk : public std::enable_shared_from_this<KeyspaceWalk> {
 public:
  using Done = std::function<void(std::string_view reply)>;
  using Slots = std::vector<std::pair<uint16_t, uint16_t>>;  // first and last of each stretch, sorted

  // Goes through `slots`, of which each stretch is of whole ranges. `id`: for KeyspaceWalkHost::wanted(). Requires:
  // scan_error() finds nothing wrong. The arguments are copied; `done` is never called inside this call.
  static void start(KeyspaceWalkHost& host, uint64_t id, KeyPlace place, Slots slots, const CommandSpec& spec,
                    Argv argv, int proto, Done done, Consistency level = Consistency::kDefault);

 private:
  enum class Kind : uint8_t { kScan, kClusterScan, kKeys, kRandomKey };

  KeyspaceWalk(KeyspaceWalkHost& host, uint64_t id, Slots slots, Kind kind, int proto, Done done)
      : host_(host), id_(id), slots_(std::move(slots)), kind_(kind), proto_(proto), done_(std::move(done)) {}
  void set_out(Argv argv);
  uint64_t from(uint64_t cursor) const;  // the first position of slots_ from there on; kScanCursorEnd: none
  uint64_t random_position() const;
  void take_keys(std::string_view keys, uint64_t count);
  void ask();
  void page(std::string_view reply);
  void more(uint64_t looked_at);  // after a page: goes on, or answers
  void finish();
  void fail(std::string_view error);

  KeyspaceWalkHost& host_;
  const uint64_t id_;
  KeyPlace place_;  // without the slot
  Consistency level_ = Consistency::kDefault;
  Slots slots_;
  const Kind kind_;
  const int proto_;
  const Done done_;
  std::string pattern_ = "*";
  std::string type_;
  std::optional<uint16_t> slot_;  // CLUSTERSCAN: the only one
  uint64_t cursor_ = 0;
  uint64_t begin_ = 0;     // RANDOMKEY: where it began
  bool wrapped_ = false;   // RANDOMKEY: it went on at the beginning of the keyspace
  uint64_t count_ = 1000;  // keys that are still to be looked at
  Instant deadline_ = kNever;
  std::string keys_;  // as bulk strings
  uint64_t found_ = 0;
};

}  // namespace cairn::server
