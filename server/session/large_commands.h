// Memory for large commands of a node's connections, from the announcement of their size to their reply.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>

#include "server/call/command_sink.h"
#include "server/resp/parser.h"
#include "server/session/buffers/input_buffer.h"

namespace cairn::server {

// A command counts as large above this many bytes.
inline constexpr size_t kLargeCommandBytes = size_t{1} << 20;

// A sender that brings less than this in a quarter of a second is slow: it gives its room to others, and goes on
// without any as long as such senders together hold less than kSlowUploadBytesMax. When they hold more, the one that
// has been silent longest is disconnected, if it sent nothing for kSilentUpload.
inline constexpr size_t kUploadPaceBytes = size_t{2} << 20;
inline constexpr size_t kSlowUploadBytesMax = size_t{128} << 20;
inline constexpr Duration kSilentUpload = 10 * kSecond;

// Who finds no room waits, in order of arrival, and nothing more is read from it; small commands pass by. A client that
// announces much and sends it slowly delays the others, but when nobody has been let in for kWaitMax, the next one is
// let in beyond the bound. Not thread safe: on the range loop.
class LargeCommands {
 public:
  static constexpr Duration kWaitMax = 5 * kSecond;

  // `granted` tells a session that waited; it may ask again before it returns.
  LargeCommands(size_t bytes_max, std::function<void(uint64_t session, size_t bytes)> granted)
      : bytes_max_(bytes_max), granted_(std::move(granted)) {}

  // False: it comes later, by `granted`. Requires: the session has no room and does not wait.
  bool reserve(uint64_t session, size_t bytes, Instant now);
  void release(uint64_t session);  // room or place in the queue, if any
  void tick(Instant now);
  size_t bytes() const { return bytes_; }
  size_t waiting() const { return waiting_.size(); }

 private:
  struct Waiting {
    uint64_t session;
    size_t bytes;
    Instant since;
  };
  bool fits(size_t bytes) const { return bytes_ == 0 || bytes_ + bytes <= bytes_max_; }
  void take(uint64_t session, size_t bytes) {
    bytes_ += bytes;
    held_[session] = bytes;
  }
  void grant_front();

  const size_t bytes_max_;
  const std::function<void(uint64_t, size_t)> granted_;
  size_t bytes_ = 0;
  std::map<uint64_t, size_t> held_;
  std::deque<Waiting> waiting_;
  bool moved_ = false;  // A waiting session has been let in since the last tick.
  Instant moved_at_ = 0;
};

// A session has room for one large command at a time, until that has its reply.
class LargeCommandUpload {
 public:
  LargeCommandUpload(uint64_t session, CommandSink& sink, const RequestParser& parser, InputBuffer& input,
                     size_t& all_slow_bytes, const size_t& all_slow_bytes_max)
      : session_(session),
        sink_(sink),
        parser_(parser),
        input_(input),
        all_slow_bytes_(all_slow_bytes),
        all_slow_bytes_max_(all_slow_bytes_max) {}

  bool has_begun() const { return room_ != Room::kNone; }
  bool wanted() const { return room_ == Room::kWanted; }
  bool waits() const { return wanted() || (room_ == Room::kAnswering && parser_.announced() > kLargeCommandBytes); }
  bool slow() const { return slow_bytes_ > 0; }

  bool seek_room();  // true: it has asked for room, and none is there
  void granted(size_t bytes);
  void leave_room(bool answered);
  void release();
  bool watch();  // true: it comes slowly, and slow senders hold too much already
  void count_slow(size_t bytes) { all_slow_bytes_ += bytes - std::exchange(slow_bytes_, bytes); }

 private:
  enum class Room : uint8_t { kNone, kWanted, kFilling, kSlow, kAnswering };
  size_t arrived() const { return input_.size() + parser_.taken(); }

  const uint64_t session_;
  CommandSink& sink_;
  const RequestParser& parser_;
  InputBuffer& input_;
  size_t& all_slow_bytes_;
  const size_t& all_slow_bytes_max_;
  Room room_ = Room::kNone;
  std::optional<size_t> seen_;  // when watch() looked last
  size_t slow_bytes_ = 0;       // in all_slow_bytes_
};

}  // namespace cairn::server
