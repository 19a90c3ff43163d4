// Finds out what became of a write whose reply was lost. It asks the leader of the write's range again and again, until
// that can tell or the deadline has passed. write_receipts.h describes the leader's side.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string_view>

#include "server/call/command_call.h"
#include "server/call/in_doubt_write.h"
#include "server/call/loop.h"

namespace cairn::server {

struct InDoubtQuery {
  RangeId range;
  InDoubtWrite doubt;
  Consistency consistency = Consistency::kDefault;  // The answer waits for the replicas that the write has demanded.
  Instant deadline = 0;
  // Called once, in a later iteration of the event loop, and never with WriteStatus::kNotYet. The reply is empty for a
  // write that ran on the asking node, which has kept the reply itself.
  std::function<void(WriteStatus, std::string_view reply)> done;
  // Any answer of a leader ends the query, because only its fence is wanted. A write that still runs gives kCannotTell.
  bool only_fences = false;
  std::function<bool()> is_awaited = {};  // While this returns true, the query continues past its deadline.
  // Returns the range that has the write's key, now that `range` has merged. None: no other range can be asked.
  std::function<std::optional<RangeId>()> find_heir = {};
};

// Thread safety: on the range loop.
class InDoubtResolver {
 public:
  // Brings a call to the leader of the range, as RangeRouter::query_write_outcome() does.
  using Ask = std::function<void(const CommandCall&, RangeId, Instant deadline, std::function<void(std::string_view)>)>;

  InDoubtResolver(const Loop& loop, Ask ask) : loop_(loop), ask_(std::move(ask)) {}
  void schedule_outcome_query(InDoubtQuery query);

 private:
  using Shared = std::shared_ptr<const InDoubtQuery>;
  void query_write_outcome(const Shared& query);
  void ask_again(const Shared& query);
  void report_outcome_or_retry(const Shared& query, std::string_view reply);

  const Loop& loop_;
  const Ask ask_;
};

}  // namespace cairn::server
