// Runs MGET and EXISTS across ranges without locks (docs/design/transactions.md).
#pragma once

#include <span>

#include "server/commands/messages/subscriber_counts.h"
#include "server/routing/range_router.h"

namespace cairn::server {

// Whether the command only reads, and answers for each of its keys by itself. That is true of MGET and EXISTS.
inline bool reads_each_key_alone(const CommandSpec& spec) {
  return spec.place == CommandPlace::kScatter && (spec.flags & kWrite) == 0;
}

// Thread safety: on the range loop.
class LockFreeReader : DataPlanePart {
 public:
  // Gets one reply for each command, or none if the commands have to take locks.
  using Done = std::function<void(std::span<const std::string> replies)>;

  LockFreeReader(const DataPlanePart& part, Ranges& ranges, RangeRouter& router,
                 std::shared_ptr<const SubscriberCounts> audience)
      : DataPlanePart(part), ranges_(ranges), router_(router), audience_(std::move(audience)) {}

  // True: this node leads the ranges of all keys, nothing had to wait, and the reply was appended.
  bool try_read_at_once(const CommandCall& call, RespWriter& reply);
  // Reads the keys of consecutive commands of one connection and keyspace, all as of one moment. `done` runs once,
  // perhaps inside this call.
  void read(std::vector<OwnedCommand> commands, Done done);
  void serve(const CommandCall& call);  // Answers a kReadKeysCommand.

 private:
  Ranges& ranges_;
  RangeRouter& router_;
  const std::shared_ptr<const SubscriberCounts> audience_;
};

}  // namespace cairn::server
