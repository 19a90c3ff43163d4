// What blocked clients need of their node.
#pragma once

#include <functional>

#include "base/executor.h"
#include "server/call/command_call.h"

namespace cairn::server {

inline constexpr std::string_view kUnblocked = "UNBLOCKED client unblocked via CLIENT UNBLOCK";

class WaitingHost {
 public:
  virtual ~WaitingHost() = default;
  virtual Instant now() const = 0;
  virtual uint64_t wall_us() const = 0;
  virtual void run_after(Duration delay, Task task) = 0;
  virtual void deliver(const ReplyTarget& target, std::string_view reply) = 0;
  // `done` gets the reply of the range's leader once, perhaps inside this call.
  virtual void ask(CommandCall call, RangeId range, std::function<void(std::string_view)> done) = 0;
  virtual RangeId range_at(KeyPlace place, std::string_view key) const = 0;  // see ordering_key(); 0: not known yet
  // Of the entries that the replica here has applied; 0 without one.
  virtual std::pair<LogIndex, Term> last_applied(RangeId range) = 0;

  // A timeout of 0 is none.
  Instant deadline_in(uint64_t ms) const {
    return ms == 0 || ms > (kNever - now()) / kMillisecond ? kNever : now() + ms * kMillisecond;
  }
};

}  // namespace cairn::server
