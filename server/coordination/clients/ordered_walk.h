// CAIRN.RANGE, SCAN, KEYS and RANDOMKEY in an ordered keyspace: asks one range after another for pages of keys.
// CAIRN.RANGE in a compound keyspace: asks the range of its tag.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "server/commands/generic/ordered_page.h"
#include "server/routing/range_walk.h"
#include "sharding/range_map.h"

namespace cairn::server {

class OrderedWalk final : public RangeWalk {
 public:
  using RangeWalk::RangeWalk;
  void start(Argv argv, const sharding::RangeMap& map);  // The map must outlive the walk.

 private:
  struct Item {
    std::string key;
    std::optional<std::string> value = {};
    bool long_value = false;  // The value was too long for its page, and needs a GET of its own.
  };
  using Step = void (OrderedWalk::*)(std::string_view reply);

  void parse_walk_arguments(Argv argv);
  void send_to_range_of_key(const std::vector<std::string>& words, Step next);
  void resume_from_cursor_position(std::string_view position);
  void ask() override;
  void rewind() override;
  void on_page_reply(std::string_view reply);
  bool parse_page_items(std::string_view items, uint64_t count);
  void fetch_long_values();
  void on_long_value_reply(std::string_view reply);
  void continue_or_finish();
  void send_final_reply();

  const sharding::RangeMap* map_ = nullptr;
  std::string tag_;      // The {tag} whose keys are walked, in a compound keyspace.
  KeyInterval left_;     // The keys that are still to be looked at.
  KeyInterval all_;      // What `left_` was at first.
  uint64_t passed_ = 0;  // The number of keys that CAIRN.RANGE has looked at and left out of its reply.
  bool ended_ = false;
  bool has_long_values_ = false;
  bool from_first_ = true;  // RANDOMKEY has searched from the first key, so it need not wrap around.
  uint64_t cursor_ = 0;
  std::vector<Item> items_;
  size_t complete_ = 0;  // The number of leading items that have their values.
  uint64_t bytes_ = 0;
};

}  // namespace cairn::server
