// Runs MGET and EXISTS across ranges without locks (docs/design/transactions.md).
#pragma once

#include <map>
#include <memory>
#include <span>

#include "server/coordination/transactions/read_plan.h"
#include "server/coordination/transactions/transaction_batch.h"
#include "server/routing/range_router.h"

namespace cairn::server {

// Whether the command only reads, and answers for each of its keys by itself. That is true of MGET, EXISTS and TOUCH.
inline bool reads_each_key_alone(const CommandSpec& spec) {
  return spec.place == CommandPlace::kScatter && (spec.flags & kWrite) == 0;
}

// Each node reads the keys of all ranges that it leads at one moment (NodeRead). If there are several nodes, one of
// them reads last, and the others then confirm that their keys have not changed. So all values held at the last read.
// Thread safety: on the range loop.
class LockFreeReader : DataPlanePart {
 public:
  // Gets the batch back, with one reply for each command, or with none if the commands have to take locks.
  using Done = std::function<void(TransactionBatch batch, std::span<const std::string> replies)>;

  LockFreeReader(const DataPlanePart& part, Ranges& ranges, RangeRouter& router, const SessionHub& hub)
      : DataPlanePart(part), ranges_(ranges), router_(router), hub_(hub) {}

  // True: this node leads the ranges of all keys, nothing had to wait, and the reply was appended.
  bool try_read_at_once(const CommandCall& call, RespWriter& reply);
  // Reads the keys of consecutive commands of one connection, all as of one moment. `done` runs once,
  // perhaps inside this call.
  void read(TransactionBatch batch, Done done);
  void serve(const CommandCall& call);  // Answers a kReadKeysCommand.

  void tick();
  void fail_all_for_shutdown();  // Requires: no further read begins.

 private:
  using Step = ReadKeysRequest::Step;
  struct Read;
  struct Run {
    TransactionBatch batch;
    Done done;
    size_t commands = 0;
  };

  KeyspaceId keyspace_of(KeyspaceId of_command, std::string_view key) const;
  std::optional<RangeId> range_of(KeyspaceId keyspace, std::string_view key) const;
  bool leads_range_of(KeyspaceId keyspace, std::string_view key) const;
  void read_gathered_runs();
  void read_together(std::vector<Run> runs);
  void start_read(TransactionBatch batch, uint32_t attempts_max, Done done);
  bool make_plan(Read& read);
  void start_attempt(uint64_t number);
  void start_step(uint64_t number, Step step);
  void send_step(uint64_t number, Read& read, size_t index);
  void take_answer(uint64_t number, size_t index, ReadKeysAnswer answer);
  void count_answer(uint64_t number, Read& read);
  void finish(uint64_t number, std::span<const std::string> replies);

  Ranges& ranges_;
  RangeRouter& router_;
  const SessionHub& hub_;
  ContestedKeys contested_;
  std::map<uint64_t, std::shared_ptr<Read>> reads_;
  uint64_t last_number_ = 0;
  // Only make_plan() uses these two. They are members so that they keep their memory.
  std::vector<std::string_view> argv_;
  std::vector<std::pair<RangeId, NodeId>> leaders_;
  std::vector<Run> gathered_;  // These runs wait for the end of this iteration of the event loop.
  Instant share_again_at_ = 0;
};

}  // namespace cairn::server
