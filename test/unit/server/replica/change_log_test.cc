#include "server/replica/commit/change_log.h"

#include <catch2/catch.hpp>

#include "sharding/key_encoding.h"
#include "sharding/slot.h"

using namespace cairn;
using namespace cairn::server;

namespace {

std::string meta_row_in(KeyspaceId keyspace, std::string_view key) {
  std::string row;
  sharding::append_meta_key(row, keyspace, sharding::key_slot(key), key);
  return row;
}

std::string puts_of(std::initializer_list<std::string_view> keys) {
  storage::WriteBatch batch;
  for (const std::string_view key : keys) batch.put(meta_row_in({}, key), "value");
  return batch.take();
}

struct RecordedChanges {
  explicit RecordedChanges(uint64_t bytes_max) : memory(std::make_shared<ChangeLogMemory>(*budget, bytes_max)) {}
  std::shared_ptr<ChangeLog> make_log() { return std::make_shared<ChangeLog>(1, prefixes, memory); }

  std::shared_ptr<MemoryBudget> budget = std::make_shared<MemoryBudget>(1U << 30U);
  const std::vector<std::string> prefixes{"page:"};
  std::shared_ptr<ChangeLogMemory> memory;
};

}  // namespace

TEST_CASE("a change log gives each change of a moving key once, in pages of any size") {
  RecordedChanges changes(1U << 20U);
  const auto log = changes.make_log();
  log->record(LogIndex{1}, puts_of({"page:a", "other", "page:b"}));
  log->record(LogIndex{1}, puts_of({"page:c"}));
  log->record(LogIndex{2}, puts_of({"pag"}));
  log->record(LogIndex{3}, puts_of({"page:d"}));
  log->record(LogIndex{5}, puts_of({"page:late"}));
  const uint64_t page_bytes = GENERATE(1U, 50U, 1000U);
  std::string read;
  KeyMoveReply reply;
  while (!reply.is_at_end) {
    const ChangePosition from = std::exchange(reply, {}).position;
    log->read(from, LogIndex{4}, page_bytes, reply);
    read += reply.operations;
  }
  CHECK(read == puts_of({"page:a", "page:b", "page:c", "page:d"}));
  CHECK(reply.position.index == LogIndex{4});
  CHECK(reply.position.offset == 0);
}

TEST_CASE("a change log is incomplete before a flush, and before what its node's limit has pushed out") {
  RecordedChanges changes(1000);
  const auto quiet = changes.make_log(), busy = changes.make_log();
  quiet->record(LogIndex{7}, puts_of({"page:a"}));
  CHECK(quiet->is_complete_after(LogIndex{6}));
  for (uint64_t index = 1; index <= 20; ++index) busy->record(LogIndex{index}, puts_of({"page:b"}));
  CHECK_FALSE(quiet->is_complete_after(LogIndex{6}));
  CHECK(quiet->is_complete_after(LogIndex{7}));
  CHECK_FALSE(busy->is_complete_after(LogIndex{1}));
  CHECK(busy->is_complete_after(LogIndex{18}));
  storage::WriteBatch flush;
  flush.add({storage::OpKind::kClear, {}, {}});
  busy->record(LogIndex{21}, flush.bytes());
  CHECK_FALSE(busy->is_complete_after(LogIndex{20}));
}

TEST_CASE("the rows of a key with any bytes move between all shardings") {
  using namespace std::string_literals;
  const std::vector<std::string> prefixes{"a\0\xff"s};
  const MovedRowFilter filter(prefixes);
  const std::string key = "a\0\xff{tag}\0"s;
  const auto sharding_of_source = GENERATE(0U, kWholeKeyspace, kOrderedKeyspace, kCompoundKeyspace);
  const auto sharding_of_target = GENERATE(0U, kWholeKeyspace, kOrderedKeyspace, kCompoundKeyspace);
  const KeyspaceId source{1 | sharding_of_source}, target{2 | sharding_of_target};
  CHECK(filter.matches(meta_row_in(source, key)));
  CHECK_FALSE(filter.matches(meta_row_in(source, "a")));
  CHECK_FALSE(filter.matches(meta_row_in(source, "a\0"s)));
  storage::WriteBatch batch;
  batch.remove(meta_row_in(source, key));
  batch.remove(meta_row_in({3}, key));
  std::vector<std::string> moved;
  translate_operations(batch.bytes(), source, 0, target,
                       [&](const storage::Op& op, std::string_view name, uint16_t slot) {
                         moved.emplace_back(op.key);
                         CHECK(name == key);
                         CHECK(slot == sharding::key_slot("tag"));
                       });
  CHECK(moved == std::vector{meta_row_in(target, key)});
}
