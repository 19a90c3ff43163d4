// CAIRN.RANGE, SCAN, KEYS and RANDOMKEY in an ordered keyspace: asks one range after another for pages of keys.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "server/cluster/forward/keyspace_walk.h"
#include "server/cluster/forward/waiting_host.h"
#include "server/commands/generic/ordered_page.h"
#include "sharding/range_map.h"

namespace cairn::server {

// One command. Lives until its reply is given, or nobody wants it any more. Thread safety: on the range loop.
class OrderedWalk : public std::enable_shared_from_this<OrderedWalk> {
 public:
  // They outlive the walk.
  struct Hosts {
    KeyspaceWalkHost& ranges;
    WaitingHost& time;
    const sharding::RangeMap& map;
  };
  // As KeyspaceWalk::start().
  static void start(const Hosts& hosts, uint64_t id, const CommandCall& call, KeyspaceWalk::Done done);

  OrderedWalk(const Hosts& hosts, uint64_t id, const CommandCall& call, KeyspaceWalk::Done done);

 private:
  enum class Kind : uint8_t { kRange, kScan, kKeys, kRandomKey };
  struct Item {
    std::string key;
    std::optional<std::string> value = {};
    bool long_value = false;  // it is still to be asked for
  };
  using Step = void (OrderedWalk::*)(std::string_view reply);

  void set_out(Argv argv);
  void send(const std::vector<std::string>& words, KeyspaceId keyspace, Step next);
  void resumed(std::string_view reply);
  void ask();
  void ask_again(std::string_view error);
  void page(std::string_view reply);
  bool take_items(std::string_view items, uint64_t count);
  void ask_long_values();
  void long_value(std::string_view reply);
  void more();
  void finish(std::string_view unused = {});
  void fail(std::string_view error);
  std::string cursor_key() const;

  const Hosts hosts_;
  const uint64_t id_;
  const KeyspaceId keyspace_;
  const int proto_;
  const Consistency level_;
  const KeyspaceWalk::Done done_;
  Kind kind_ = Kind::kRange;
  KeyInterval left_;  // to be looked at
  bool ended_ = false;
  bool from_first_ = true;  // RANDOMKEY: it has begun with the first key
  std::string pattern_ = "*", type_;
  uint64_t cursor_ = 0;
  Instant scan_until_ = kNever, ask_until_ = kNever;
  std::vector<Item> items_;
  size_t complete_ = 0;  // items that have their values
  uint64_t bytes_ = 0;
};

}  // namespace cairn::server
