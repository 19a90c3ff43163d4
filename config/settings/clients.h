// What the configuration decides about clients.
#pragma once

#include <cstdint>
#include <string>

#include "base/types.h"

namespace cairn::config {

inline constexpr uint64_t kDefaultCommandBytesMax = 40u << 20;
inline constexpr uint64_t kDefaultValueBytesMax = 32u << 20;

// Of the sockets.
struct ConnectionSettings {
  uint64_t clients_max = 10'000;
  Duration idle_timeout = 0;              // 0: never
  Duration login_timeout = 60 * kSecond;  // for a client that does not authenticate; 0: never
  Duration keepalive = 300 * kSecond;     // silence before the host is probed; 0: never
  // Unsent replies of one client, bytes; 0: no limit. Above `hard` it is closed; above `soft` if that lasts for
  // `soft_time` and the client took less than `soft` meanwhile.
  uint64_t output_hard = 512ull << 20;  // twice the longest reply
  uint64_t output_soft = 320ull << 20;  // a slow reader of one reply stays below
  Duration output_soft_time = 60 * kSecond;
};

enum class ClientMode : uint8_t { kAuto, kStandalone };
enum class SentinelMaster : uint8_t { kShared, kSelf };

// Of all sessions.
struct SharedSettings {
  bool latency_tracking = true;                      // histograms of commands
  Duration slowlog_slower_than = 10 * kMillisecond;  // kNever: nothing is logged
  uint64_t slowlog_max_len = 128;
  Duration latency_threshold = 0;           // of the latency monitor; below 1 ms: off
  uint64_t query_buffer_max = 64ull << 20;  // bytes of one connection that wait to be read as commands
  // As output_hard, output_soft and output_soft_time, for subscribers and monitors. The first also holds for tracking.
  uint64_t listener_output_hard = 32u << 20;
  uint64_t listener_output_soft = 8u << 20;
  Duration listener_output_soft_time = 60 * kSecond;
  bool close_if_indeterminate = false;
  bool cross_range_parts = false;    // no transactions across ranges: MGET and DEL go in parts, others get CROSSSLOT
  Duration users_staleness_max = 0;  // without an answer of group 0; then commands are refused. 0: no limit
  std::string second_password;       // accepted like requirepass; empty: there is none
  std::string sentinel_names = {};   // The names of the master for SENTINEL, separated by blanks or commas.
  SentinelMaster sentinel_master = SentinelMaster::kShared;
  ClientMode mode = ClientMode::kAuto;

  uint64_t latency_threshold_ms() const { return latency_threshold / kMillisecond; }
  // For the slow log or the latency monitor.
  bool notable(Duration took) const {
    return took >= slowlog_slower_than ||
           (latency_threshold_ms() != 0 && took >= latency_threshold_ms() * kMillisecond);
  }
  bool timing() const { return latency_tracking || slowlog_slower_than != kNever || latency_threshold_ms() != 0; }
};

}  // namespace cairn::config
