// Asks the leader of a range what became of a write, until it can say or the time is over.
#pragma once

#include <functional>
#include <memory>
#include <string_view>

#include "server/call/command_call.h"
#include "server/call/in_doubt_write.h"
#include "server/call/loop.h"

namespace cairn::server {

struct InDoubtQuery {
  RangeId range;
  InDoubtWrite doubt;
  Consistency consistency = Consistency::kDefault;  // the answer waits for the copies that the write has demanded
  Instant deadline = 0;
  // Called once, in a later turn, and never with WriteStatus::kNotYet. The reply is empty if the asking node has kept
  // it.
  std::function<void(WriteStatus, std::string_view reply)> done;
};

// Thread safety: on the range loop.
class InDoubtResolver {
 public:
  // Brings a call to the leader of the range, as RangeRouter::ask() does.
  using Ask = std::function<void(const CommandCall&, RangeId, Instant deadline, std::function<void(std::string_view)>)>;

  InDoubtResolver(const Loop& loop, Ask ask) : loop_(loop), ask_(std::move(ask)) {}
  void begin(InDoubtQuery inquiry);

 private:
  using Shared = std::shared_ptr<const InDoubtQuery>;
  void ask(const Shared& inquiry);
  void answered(const Shared& inquiry, std::string_view reply);

  const Loop& loop_;
  const Ask ask_;
};

}  // namespace cairn::server
