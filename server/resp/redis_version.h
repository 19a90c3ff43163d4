// The versions of Redis as which a cluster can behave (docs/using/clients.md#redis-version).
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "base/version.h"

namespace cairn::server {

enum class RedisVersion : uint8_t { k70, k74 };

inline constexpr RedisVersion kRedisVersionOfNewCluster = RedisVersion::k74;

// The release that HELLO, INFO and scripts report, such as "7.0.15".
constexpr std::string_view release_name(RedisVersion version) {
  return version == RedisVersion::k70 ? kEarlierRedisVersion : kRedisVersion;
}

// The release with one byte for each of its three parts, as in redis.REDIS_VERSION_NUM.
constexpr int release_number(RedisVersion version) {
  int number = 0, part = 0;
  for (const char letter : release_name(version)) {
    if (letter == '.') number = (number + part) * 256;
    part = letter == '.' ? 0 : (part * 10) + (letter - '0');
  }
  return number + part;
}

// The value of the setting `redis-version`, such as "7.0". It is stored in this form.
constexpr std::string_view setting_name(RedisVersion version) {
  return release_name(version).substr(0, release_name(version).rfind('.'));
}

constexpr std::optional<RedisVersion> parse_redis_version(std::string_view setting) {
  for (const RedisVersion version : {RedisVersion::k70, RedisVersion::k74}) {
    if (setting == setting_name(version)) return version;
  }
  return std::nullopt;
}

// Takes the row of the system range. A cluster that was founded below kRedisVersionLevel has none until it is changed.
constexpr RedisVersion recorded_redis_version(std::string_view row) {
  return parse_redis_version(row).value_or(RedisVersion::k70);
}

}  // namespace cairn::server
