// A client that pipelines `SET job ...` and `LPUSH queue job` cannot react to a failure of the SET. So when the cluster
// fails a command, the commands that were sent behind it are refused. That also spares each of them a timeout of its
// own. Pure.
#pragma once

#include <algorithm>
#include <cstdint>
#include <string_view>

#include "server/call/command_sink.h"

namespace cairn::server {

inline constexpr std::string_view kBehindFailure =
    "CLUSTERDOWN an earlier command of the pipeline has failed; the command was not applied";

// A command counts as sent behind the failed one if it has reached this node before the error has left.
// Invariant: the refusals do not prolong the time of refusal. Otherwise a busy connection would never recover.
class PipelineFailure {
 public:
  // What a connection has taken in so far.
  struct Progress {
    uint64_t oldest_sequence = 0;  // The replies of all earlier commands have left.
    uint64_t next_sequence = 0;
    uint64_t input_bytes = 0;  // All bytes that were read from the client.
    bool has_unread_input = false;
  };

  // The command before the one with the sequence `next` has failed. `refusal` is a constant.
  void note_failure(uint64_t next, uint64_t oldest_sequence, std::string_view refusal) {
    refusal_ = refusal;
    first_sequence_ = oldest_sequence < end_sequence_ ? std::min(first_sequence_, next) : next;
    after_failed_ = std::max(after_failed_, next);
    end_sequence_ = end_offset_ = kOpen;
  }
  bool is_open() const { return end_offset_ == kOpen; }  // True: close_if_told() is still to be called.
  // Ends the refusals at the present end of the input, once the client can know of the failure.
  void close_if_told(const Progress& progress) {
    if (progress.oldest_sequence < after_failed_) return;
    end_sequence_ = std::min(end_sequence_, progress.next_sequence);
    if (!progress.has_unread_input) end_offset_ = progress.input_bytes;
  }

  std::string_view refusal() const { return refusal_; }  // The error for the commands behind the failed one.
  // Whether an admitted command that has not run yet is refused.
  bool refuses_sequence(uint64_t sequence, const CommandSpec& spec) const {
    return sequence >= first_sequence_ && sequence < end_sequence_ && concerns(spec);
  }
  // Whether the command that has a byte at this offset of the connection's input is refused.
  bool refuses_input_at(uint64_t offset, const CommandSpec& spec) const {
    return offset < end_offset_ && concerns(spec);
  }

 private:
  static constexpr uint64_t kOpen = UINT64_MAX;

  // No command of a client that has closed its side waits for long, so its reads may as well run.
  bool concerns(const CommandSpec& spec) const {
    return refusal_ != kClientClosed || (spec.flags & (kReadOnly | kSendsMessages)) != kReadOnly;
  }

  uint64_t first_sequence_ = 0, end_sequence_ = 0;
  uint64_t after_failed_ = 0;  // The sequence that follows the last failed command.
  uint64_t end_offset_ = 0;
  std::string_view refusal_;
};

}  // namespace cairn::server
