// Samples the keys of the commands that this node's clients send, to find hot keys. The sample is taken before a
// command is routed, so it covers every protocol, transactions across ranges and follower reads. Pure.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/key_place.h"
#include "base/sampler.h"
#include "server/call/peers.h"
#include "server/commands/command.h"

namespace cairn::server {

class KeySample {
 public:
  static constexpr Duration kWindow = 10 * kSecond;
  static constexpr uint32_t kEvery = 61;
  static constexpr size_t kKeyBytesMax = 1024;  // A longer key is left out.
  // Of a command with more keys, the sample has every n-th one, with the weight n. Otherwise a few wide commands would
  // fill the sample.
  static constexpr size_t kKeysOfCommandMax = 8;

  // Counts a command. True: it is taken as a sample, and the caller then calls record().
  bool count() { return sampler_.count(); }
  void record(const CommandSpec& spec, Argv argv, KeyPlace place, Instant now);

  // Encodes the most frequent keys of the last kWindow, for merge_reports() on any node. A very busy node keeps fewer
  // samples than that time brings, and reports the shorter time that they cover.
  std::string report(Instant now) const;
  // Leaves out keys with so few samples that chance explains them, and ignores malformed reports. It sets
  // BusyKeys::Key::database to KeyPlace::database.
  static BusyKeys merge_reports(std::span<const std::string> reports);

 private:
  Sampler<kEvery> sampler_;
  std::vector<std::string_view> keys_;  // Scratch memory of record().
  // The encoded samples. When `newer_` is full it replaces `older_`, so recording soon needs no allocation.
  std::string older_, newer_;
  Instant dropped_until_ = 0;  // The samples up to this time are no longer kept.
  Instant older_until_ = 0;
};

}  // namespace cairn::server
