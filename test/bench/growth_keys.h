// The keys of `cairn-bench growth` at one size, and commands that are drawn for them.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "test/bench/growth_node.h"

namespace cairn::bench {

class GrowthKeys {
 public:
  // Each type gets two keys of `items` items, and a tenth as many keys of ten items. So many further keys are strings.
  GrowthKeys(GrowthNode& node, uint64_t items);

  void delete_most();  // All but the first and last five items and strings go, one by one.
  static std::span<const std::string_view> types();

  struct Form {
    uint64_t seed = 0;
    bool many = false;           // What may be repeated is so a tenth of `items` times, and keys are the small ones.
    std::string_view type = {};  // of its first key; empty: that of the command
  };
  // The same form gives the same command at each size, but for its numbers.
  Words draw(const server::CommandSpec& spec, const Form& form) const;
  uint64_t length_of(const std::string& key);  // in items

 private:
  void fill(std::string_view type, const std::string& key, uint64_t first, uint64_t count);
  void for_each_piece(const Words& head, uint64_t first, uint64_t end, const std::function<Words(uint64_t)>& item);
  std::string key_of(std::string_view type, uint64_t number) const;
  std::string small_key(std::string_view type, uint64_t number) const;
  std::string expand(std::string_view word) const;

  GrowthNode& node_;
  const uint64_t items_;
  const std::string prefix_;  // of all keys; it is a hash tag unless commands are to cross ranges
  std::string dumped_;
  bool deleting_ = false;
};

}  // namespace cairn::bench
