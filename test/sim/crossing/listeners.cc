#include "test/sim/crossing/listeners.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>

namespace cairn::sim::crossing {

Listeners::Listeners(Stage& stage, bool subscribes)
    : stage_(stage), subscribes_(subscribes), subject_(stage.connect(0)), plain_(stage.connect_plain(0)) {
  const std::vector<Words> subscriber{{"PSUBSCRIBE", "*"}, {"SSUBSCRIBE", std::string(kChannel)}};
  const std::vector<Words> cache{{"CLIENT", "TRACKING", "ON", "BCAST"}};
  for (const Words& command : subscribes ? subscriber : cache) {
    subject_->require(command);
    plain_->require(command);
  }
  stage.subject().run_for(5 * kMillisecond);  // a new cache is told that all keys have changed
  subject_->take_pushes();
}

void Listeners::collect(Connection& connection, Heard& heard) const {
  for (const Reply& push : connection.take_pushes()) {
    const Reply& last = push.items.back();
    if (!subscribes_) {
      if (last.nil()) heard[""];
      std::set<std::string> keys;
      for (const Reply& key : last.items) {
        if (!keys.insert(key.text).second) throw Violation("one invalidation names a key twice: " + key.text);
        heard[key.text];
      }
      continue;
    }
    std::string channel = push.items[push.items.size() - 2].text;
    if (channel.contains(kEventKey) || last.text.contains(kEventKey)) continue;
    if (const size_t at = channel.find('@'); at != std::string::npos) {
      if (stage_.convergent()) continue;  // such a keyspace has no notifications
      if (!stage_.has_databases() || channel.ends_with(kStranger) || last.text == kStranger)
        channel.erase(at, channel.find('_', at) - at);
    }
    heard[push.items.front().text + " " + channel].push_back(last.text);
  }
}

std::string Listeners::difference(const Latitude& latitude) const {
  if (!subscribes_) {
    for (const auto& [key, nothing] : expected_) {
      if (!got_.contains(key) && !got_.contains("") && !key.empty()) return "a cache is not told of the key " + key;
    }
    return {};
  }
  Heard got = got_, expected = expected_;
  for (const auto& [channel, messages] : got) expected[channel];
  for (auto& [channel, messages] : expected) {
    Words& came = got[channel];
    // Only the events of one key keep their order, and only under one leader.
    if (latitude.reshaped || channel.contains("__keyevent") ||
        (latitude.several_ranges && channel.ends_with(kChannel))) {
      std::ranges::sort(came);
      std::ranges::sort(messages);
    }
    if (messages != came)
      return fmt::format("a subscriber gets as {}: {}; on the plain path: {}", channel, to_text(came),
                         to_text(messages));
  }
  return {};
}

std::string Listeners::compare(const Latitude& latitude, Duration patience) {
  stage_.subject().run_for(5 * kMillisecond);
  stage_.plain().run_for(kMillisecond);
  collect(*plain_, expected_);
  const auto agree = [&] {
    collect(*subject_, got_);
    return broken() || difference(latitude).empty();
  };
  stage_.subject().poll_until(agree, patience);
  return broken() ? "" : difference(latitude);
}

}  // namespace cairn::sim::crossing
