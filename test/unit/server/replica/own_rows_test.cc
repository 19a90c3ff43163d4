#include "server/replica/evaluation/background_writes.h"

#include <catch2/catch.hpp>

#include "sharding/key_encoding.h"

namespace cairn::server {
namespace {

struct Written {
  static constexpr uint64_t kOld = 5, kFresh = 10;

  static std::string meta(std::string_view key) {
    std::string row;
    sharding::append_meta_key(row, {}, 0, key);
    return row;
  }
  static std::string under(std::string_view key, uint64_t version,
                           sharding::RowKind kind = sharding::RowKind::kCollection) {
    return sharding::version_prefix(sharding::key_prefix_of(meta(key)), kind, version);
  }
  // The values, with "-" for a deleted row and "*" for a deleted prefix.
  std::string left() {
    storage::WriteBatch effects;
    own.drain_into(effects, [&](std::string_view from, std::string_view to) { copies.emplace_back(from, to); });
    std::string text;
    storage::BatchReader reader(effects.bytes());
    for (storage::Op op; reader.next(op);) {
      const std::string_view gone = op.kind == storage::OpKind::kDelete ? "-" : "*";
      text += op.kind == storage::OpKind::kPut ? op.value : gone;
    }
    return text;
  }

  BackgroundWrites own{kFresh};
  std::vector<std::pair<std::string, std::string>> copies;
};

TEST_CASE_METHOD(
    Written, "a background command's final entry counts only the last write of each row, and no rows of new versions") {
  for (const char* value : {"1", "2", "3"}) own.put(meta("b"), value);
  own.put(meta("a"), "4");
  own.put(under("a", kFresh) + "x", "5");
  own.put(meta("b"), "6");
  CHECK(own.written().count == 6);
  CHECK_FALSE(own.is_final_entry_within({1000, 1}));
  CHECK(own.is_final_entry_within({1000, 2}));
  CHECK(left() == "645");
}

TEST_CASE_METHOD(Written, "a background command's meta row is written after the chunks that it refers to") {
  own.put(meta("a"), "1");
  own.put(under("a", kFresh, sharding::RowKind::kChunk) + "0000", "2");
  own.put(meta("a"), "3");
  CHECK(own.find_latest_write(meta("a"))->value == "3");
  CHECK(left() == "23");
}

TEST_CASE_METHOD(Written, "a prefix deletion drops a background command's earlier writes, and keeps its later ones") {
  const std::string prefix = under("a", kOld);
  for (const char* value : {"1", "2"}) {
    own.put(prefix + "x", value);
    own.put(prefix + "y", value);
    own.remove_prefix(prefix);
  }
  own.put(prefix + "x", "3");
  CHECK(own.is_final_entry_within({1000, 2}));
  CHECK(left() == "*3");
}

TEST_CASE_METHOD(Written, "a background command frees the memory of rows whose version it has deleted") {
  const std::string value(1000, 'v');
  for (uint64_t version = kFresh; version < kFresh + 100; ++version) {
    own.remove_prefix(under("a", version - 1));
    for (const char* name : {"x", "y", "z"}) own.put(under("a", version) + name, value);
    REQUIRE(own.find_latest_write(under("a", version) + "y")->value == value);
    own.free_superseded_writes();
  }
  CHECK(own.held_bytes() < 60 * value.size());
  CHECK(left() == std::string(100, '*') + value + value + value);
}

TEST_CASE_METHOD(Written, "rows that a background command moves twice are copied once, with their changes") {
  own.put(under("a", kOld) + "x", "1");
  own.remove_prefix(under("a", kOld) + "z");
  own.copy_rows_to_new_version(under("a", kOld), under("b", kFresh), false);
  own.remove(under("b", kFresh) + "y");
  own.copy_rows_to_new_version(under("b", kFresh), under("c", kFresh + 1), false);
  CHECK(own.copy_source_prefix(under("c", kFresh + 1)) == under("a", kOld));
  CHECK(own.find_latest_write(under("c", kFresh + 1) + "x")->value == "1");
  CHECK(own.find_latest_write(under("c", kFresh + 1) + "y")->deleted);
  CHECK(left() == "*****1-");
  CHECK(copies == decltype(copies){{under("a", kOld), under("c", kFresh + 1)}});
}

}  // namespace
}  // namespace cairn::server
