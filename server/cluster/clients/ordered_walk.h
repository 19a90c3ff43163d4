// CAIRN.RANGE, SCAN, KEYS and RANDOMKEY in an ordered keyspace: asks one range after another for pages of keys.
// CAIRN.RANGE in a compound keyspace: asks the range of its tag.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "server/cluster/router/range_walk.h"
#include "server/commands/generic/ordered_page.h"
#include "sharding/range_map.h"

namespace cairn::server {

class OrderedWalk final : public RangeWalk {
 public:
  using RangeWalk::RangeWalk;
  void start(Argv argv, const sharding::RangeMap& map);  // the map outlives the walk

 private:
  struct Item {
    std::string key;
    std::optional<std::string> value = {};
    bool long_value = false;  // it is still to be asked for
  };
  using Step = void (OrderedWalk::*)(std::string_view reply);

  void set_out(Argv argv);
  void send_words(const std::vector<std::string>& words, Step next);
  void resumed(std::string_view position);
  void ask() override;
  void page(std::string_view reply);
  bool take_items(std::string_view items, uint64_t count);
  void ask_long_values();
  void long_value(std::string_view reply);
  void more();
  void finish();

  const sharding::RangeMap* map_ = nullptr;
  std::string tag_;      // in a compound keyspace
  KeyInterval left_;     // to be looked at
  uint64_t passed_ = 0;  // CAIRN.RANGE: keys that were looked at and not shown
  bool ended_ = false;
  bool from_first_ = true;  // RANDOMKEY: it has begun with the first key
  uint64_t cursor_ = 0;
  std::vector<Item> items_;
  size_t complete_ = 0;  // items that have their values
  uint64_t bytes_ = 0;
};

}  // namespace cairn::server
