// All that a script can set outside of Lua's own values. Every run starts with the defaults.
#pragma once

#include <cstdint>
#include <optional>

#include "server/lua/vm/engine.h"

namespace cairn::server::lua {

struct JsonSettings {
  enum InvalidNumbers : int { kOff, kOn, kNull };
  int sparse_as_object = kOff;
  int sparse_ratio = 2;
  int sparse_safe = 10;
  int encode_depth_max = 1000;
  int decode_depth_max = 1000;
  int precision = 14;
  int keep_buffer = kOn;  // Scripts can set this, but it has no effect.
  int encode_invalid_numbers = kOff;
  int decode_invalid_numbers = kOn;
};

struct RunState {
  int proto = 2;  // The RESP version of the replies to redis.call.
  std::optional<uint64_t> random;
  // What collectgarbage() was told. The collector itself does not listen, because it keeps the memory bounded.
  int collector_pause = 200;
  int collector_step = 200;
  JsonSettings json;
  Library* loading = nullptr;  // what redis.register_function adds to
};
inline constinit thread_local RunState run_state;

}  // namespace cairn::server::lua
