// Rate-limits the log lines about refused connections, because a refused peer retries at once and indefinitely.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <utility>

#include "base/types.h"

namespace cairn::server {

// Thread safety: none.
class Refusals {
 public:
  static constexpr Duration kPause = 60 * kSecond;
  // This many pairs of host and reason are remembered. All further pairs share one rate limit for their log lines.
  static constexpr size_t kKnownMax = 1000;

  // Notes that `host` was refused for `reason`. If a log line is due, it returns the number of such refusals since the
  // last line, this one included.
  std::optional<uint64_t> note(const std::string& host, const std::string& reason, Instant now) {
    std::pair key(host, reason);
    if (!known_.contains(key) && known_.size() >= kKnownMax) {
      std::erase_if(known_, [&](const auto& item) { return now - item.second.said >= kPause; });
      if (known_.size() >= kKnownMax) key = {};
    }
    const auto [found, fresh] = known_.try_emplace(std::move(key));
    Known& known = found->second;
    ++known.times;
    if (!fresh && now - known.said < kPause) return std::nullopt;
    known.said = now;
    return std::exchange(known.times, 0);
  }

  // Notes a refusal, and returns the log line if one is due. `what` is, for example, "a peer connection".
  std::optional<std::string> line(const std::string& what, const std::string& host, const std::string& reason,
                                  Instant now) {
    const auto times = note(host, reason, now);
    if (!times) return std::nullopt;
    const std::string more = *times > 1 ? " (" + std::to_string(*times) + " times since the last such line)" : "";
    return what + " from " + host + " was refused: " + reason + more;
  }

 private:
  struct Known {
    Instant said = 0;
    uint64_t times = 0;
  };
  std::map<std::pair<std::string, std::string>, Known> known_;
};

}  // namespace cairn::server
