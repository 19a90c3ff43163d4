// Which changes of a keyspace go to which stream (docs/using/feeds.md). The system range has it as a row, and each
// range of the keyspace in its descriptor. Pure.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/codec.h"
#include "base/types.h"

namespace cairn::server {

inline constexpr std::string_view kHasFeed =
    "ERR a keyspace with a feed cannot be emptied or swapped; `cairnd keyspace set NAME --feed off` ends the feed";

// The views point into the encoded bytes.
struct Feed {
  uint64_t version = 0;  // It rises with every change. 0: the keyspace has never had a feed.
  // The version at which the feed began. The queues and marks of other ids are void. 0: the feed is off.
  uint64_t id = 0;
  uint64_t history = 0;  // It differs from that of the cluster once a recovery or a restore may have taken writes back.
  uint64_t keep_ms = 0;
  uint32_t classes = 0;      // The bits are those of EventClass.
  KeyspaceId keyspace = {};  // The keyspace of the stream.
  std::string_view stream = {}, prefix = {};

  bool is_on() const { return id != 0; }
  std::string encode() const {
    std::string out;
    for (const uint64_t number : {version, id, history, keep_ms}) put_u64(out, number);
    for (const uint32_t number : {classes, keyspace.value}) put_u32(out, number);
    for (const std::string_view text : {stream, prefix}) put_bytes(out, text);
    return out;
  }
  // Empty or malformed bytes give a feed that is off.
  static Feed decode(std::string_view bytes) {
    Decoder in(bytes);
    const Feed feed{in.u64(), in.u64(), in.u64(), in.u64(), in.u32(), {in.u32()}, in.bytes(), in.bytes()};
    return in.ok() ? feed : Feed();
  }
};

}  // namespace cairn::server
