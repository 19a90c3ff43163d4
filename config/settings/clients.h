// Settings for client connections and sessions.
#pragma once

#include <cstdint>
#include <string>

#include "base/types.h"

namespace cairn::config {

inline constexpr uint64_t kDefaultCommandBytesMax = 40u << 20;
inline constexpr uint64_t kDefaultValueBytesMax = 32u << 20;

// Limits and timeouts of client sockets.
struct ConnectionSettings {
  uint64_t clients_max = 10'000;
  Duration idle_timeout = 0;              // 0 keeps idle connections open forever.
  Duration login_timeout = 60 * kSecond;  // A client must authenticate within this time. 0 means no limit.
  Duration keepalive = 300 * kSecond;     // The idle time before TCP keepalive probes start. 0 disables them.
  // Limits for the unsent reply bytes of one client, where 0 means no limit. Above the hard limit the connection is
  // closed at once. Above the soft limit it is closed after `output_soft_time`, unless the client has read at least
  // `output_soft` bytes in that time.
  uint64_t output_hard = 512ull << 20;  // The default is twice the largest reply.
  uint64_t output_soft = 320ull << 20;  // The default lets a client read the largest reply slowly.
  Duration output_soft_time = 60 * kSecond;
};

enum class ClientMode : uint8_t { kAuto, kStandalone };
enum class SentinelMaster : uint8_t { kShared, kSelf };

// Settings that all client sessions share.
struct SharedSettings {
  bool latency_tracking = true;                      // Enables per-command latency histograms.
  Duration slowlog_slower_than = 10 * kMillisecond;  // kNever: nothing is logged
  uint64_t slowlog_max_len = 128;
  Duration latency_threshold = 0;           // The threshold of the latency monitor. Less than 1 ms disables it.
  uint64_t query_buffer_max = 64ull << 20;  // Limits the unparsed input bytes of one connection.
  // As output_hard, output_soft and output_soft_time, for subscribers and monitors. The first also holds for tracking.
  uint64_t listener_output_hard = 32u << 20;
  uint64_t listener_output_soft = 8u << 20;
  Duration listener_output_soft_time = 60 * kSecond;
  bool close_if_indeterminate = false;
  // If true, commands across ranges use no transaction: MGET and DEL are split by range, and others get CROSSSLOT.
  bool cross_range_parts = false;
  // Logins are refused if the system range has not confirmed the stored users for this long. 0 means no limit.
  Duration users_staleness_max = 30 * kSecond;
  std::string second_password;      // accepted like requirepass; empty: there is none
  std::string sentinel_names = {};  // The names of the master for SENTINEL, separated by blanks or commas.
  SentinelMaster sentinel_master = SentinelMaster::kShared;
  ClientMode mode = ClientMode::kAuto;

  uint64_t latency_threshold_ms() const { return latency_threshold / kMillisecond; }
  // Whether a command was slow enough for the slow log or the latency monitor.
  bool notable(Duration took) const {
    return took >= slowlog_slower_than ||
           (latency_threshold_ms() != 0 && took >= latency_threshold_ms() * kMillisecond);
  }
  bool timing() const { return latency_tracking || slowlog_slower_than != kNever || latency_threshold_ms() != 0; }
};

}  // namespace cairn::config
