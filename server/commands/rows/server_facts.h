// What a command can learn about the server on which it runs: the cluster's Redis version, and the text of INFO.
#pragma once

#include <atomic>
#include <functional>
#include <span>
#include <string>
#include <string_view>

#include "base/types.h"
#include "server/resp/redis_version.h"

namespace cairn::server {

// Formats the sections of INFO that are asked for, from figures that were captured earlier. Any thread may call it.
using InfoReport = std::function<std::string(std::span<const std::string_view> sections, bool is_standalone)>;

// Thread safety: on the range loop, except that any thread may call redis_version().
class ServerFacts {
 public:
  // A node that has never been a member of a cluster knows no version, and reports that of a new cluster.
  RedisVersion redis_version() const { return redis_version_.load(std::memory_order_relaxed); }
  bool knows_redis_version() const { return knows_redis_version_; }
  void set_redis_version(RedisVersion version) {
    redis_version_ = version;
    knows_redis_version_ = true;
  }

  // Captures the figures of INFO for a client of the keyspace. It may reuse figures that are younger than `age_max`.
  std::function<InfoReport(KeyspaceId keyspace, Duration age_max)> capture_info;

 private:
  std::atomic<RedisVersion> redis_version_ = kRedisVersionOfNewCluster;
  bool knows_redis_version_ = false;
};

}  // namespace cairn::server
