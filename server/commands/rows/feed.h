// Which changes of a keyspace go to which stream (docs/using/feeds.md). The system range has it as a row, and each
// range of the keyspace in its descriptor. Pure.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/codec.h"
#include "base/types.h"

namespace cairn::server {

// A feed that was turned off or given another stream. Its stream is owed a last entry that says so.
struct EndedFeed {
  uint64_t id = 0;
  KeyspaceId keyspace = {};
  std::string_view stream = {};

  void encode(std::string& out) const {
    put_u64(out, id);
    put_u32(out, keyspace.value);
    put_bytes(out, stream);
  }
  static std::vector<EndedFeed> decode_all(std::string_view bytes) {
    std::vector<EndedFeed> all;
    for (Decoder in(bytes); !in.at_end();) {
      const EndedFeed feed{in.u64(), {in.u32()}, in.bytes()};
      if (!in.ok()) break;
      all.push_back(feed);
    }
    return all;
  }
};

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
  std::string_view ended = {};  // The last few EndedFeeds of the keyspace, oldest first.

  bool is_on() const { return id != 0; }
  std::string encode() const {
    std::string out;
    for (const uint64_t number : {version, id, history, keep_ms}) put_u64(out, number);
    for (const uint32_t number : {classes, keyspace.value}) put_u32(out, number);
    for (const std::string_view text : {stream, prefix}) put_bytes(out, text);
    if (!ended.empty()) put_bytes(out, ended);
    return out;
  }
  // Empty or malformed bytes give a feed that is off.
  static Feed decode(std::string_view bytes) {
    Decoder in(bytes);
    Feed feed{in.u64(), in.u64(), in.u64(), in.u64(), in.u32(), {in.u32()}, in.bytes(), in.bytes()};
    if (in.ok() && !in.at_end()) feed.ended = in.bytes();
    return in.ok() ? feed : Feed();
  }
};

}  // namespace cairn::server
