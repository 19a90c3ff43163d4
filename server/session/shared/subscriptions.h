// Which connections of this node listen to which channels and patterns. Pure.
#pragma once

#include <array>
#include <map>
#include <set>
#include <string>
#include <string_view>

#include "server/commands/rows/notice.h"

namespace cairn::server {

class Subscriptions {
 public:
  // The limit on all distinct names together, counting 16 more bytes for each. Every node has to keep these names.
  static constexpr size_t kNameBytesMax = 32u << 20;
  // The limit on distinct patterns. Each message is compared with all of them.
  static constexpr size_t kPatternsMax = 10'000;
  static constexpr size_t kMax = 4'000'000;

  using Sessions = std::set<uint64_t>;
  using Names = std::map<std::string, Sessions, std::less<>>;
  using OwnNames = std::set<std::string_view>;

  // `topic` must be a channel, a pattern or a shard channel. Returns false if a limit is reached.
  bool add(uint64_t session, Topic topic, std::string_view name);
  void remove(uint64_t session, Topic topic, std::string_view name);

  const Names& names(Topic topic) const { return names_[static_cast<size_t>(topic)]; }
  size_t subscriber_count(Topic topic, std::string_view name) const;
  const OwnNames& of(uint64_t session, Topic topic) const;

 private:
  static constexpr size_t kNamedTopics = 3;

  std::array<Names, kNamedTopics> names_;
  std::map<std::pair<uint64_t, Topic>, OwnNames> by_session_;  // The names here are views of the keys of `names_`.
  size_t name_bytes_ = 0, count_ = 0;
};

}  // namespace cairn::server
