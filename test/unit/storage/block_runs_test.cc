// Block rows in runs of their own: what readers pass over, and tables that cannot just go.
#include <catch2/catch.hpp>

#include "storage/sstable/ingest_file.h"
#include "storage/version/edit.h"

#include "test/torture/model.h"

namespace cairn::storage {
namespace {

// Rows under c0/ are blocks, and those under c2/ are plain. A window has ten entries.
struct BlockRuns : test::TabletFixture {
  BlockRuns() {
    options.families = test::kSomeFamilies;
    options.expiry = &test::some_death;
    options.expired_grace_ms = 60'000;
    reopen();
  }
  void reopen() {
    REQUIRE(open());
    tablet()->set_windows({100, true});
  }
  void flushed(uint64_t index, std::string_view key, std::string_view value) {
    test::put(tablet(), index, key, value);
    tablet()->flush();
    machine.settle();
  }
  void beat(uint64_t index) {
    REQUIRE(tablet()->apply(test::at(index), {}));
    machine.settle();
  }
  std::string keys_from(uint64_t written_from_ms) {
    FetchRequest request;
    request.prefixes.emplace_back().written_from_ms = written_from_ms;
    const auto result = fetch(tablet(), std::move(request));
    REQUIRE(result);
    std::string keys;
    for (const auto& row : result->prefixes[0]) keys += row.first + " ";
    return keys;
  }
};

}  // namespace

TEST_CASE("a scan from a start time skips runs of older series blocks, but no ordinary run") {
  BlockRuns f;
  f.flushed(1, "c2/a", "plain");
  f.flushed(2, "c0/a", "@9000");
  f.flushed(20, "c0/b", "@9000");
  CHECK(f.keys_from(20) == "c0/a c0/b c2/a ");
  CHECK(f.keys_from(21) == "c0/b c2/a ");
  CHECK(f.keys_from(kNoBlocks) == "c2/a ");
}

TEST_CASE("an SSTable of expired series blocks is dropped unread after a restart, also without new writes") {
  BlockRuns f;
  test::put(f.tablet(), 1, "c2/a", "plain");
  f.flushed(2, "c0/a", "@500");
  f.reopen();
  f.beat(49);
  CHECK(f.tablet()->tables().size() == 2);
  f.beat(52);
  CHECK(f.keys_from(0) == "c2/a ");
  CHECK(f.store->metrics().bytes_dropped.get() > 0);
  CHECK(f.store->metrics().bytes_compacted_in.get() == 0);
}

TEST_CASE("an expired series block is not dropped while it hides an older version that expires later") {
  BlockRuns f;
  f.flushed(1, "c0/a", "@9000");
  f.flushed(20, "c0/a", "@500");
  f.beat(55);
  CHECK(f.read(f.tablet(), "c0/a") == "@500");
  f.beat(65);
  CHECK(f.read(f.tablet(), "c0/a") == std::nullopt);
  CHECK(f.store->metrics().bytes_expired_read.get() > 0);
  f.beat(905);
  CHECK(f.tablet()->tables().empty());
}

TEST_CASE("runs of blocks are refused where nobody tells the families apart, and so is a file of both") {
  BlockRuns f;
  f.flushed(1, "c0/a", "@9000");
  CHECK(features_of(f.tablet()->tables().front()) == kFeatureBlockRuns);
  auto file = IngestFile::create(f.fs, "/both", {});
  REQUIRE((file && (*file)->put("c0/b", "") && (*file)->put("c2/b", "") && (*file)->finish()));
  ErrorCode refusal = ErrorCode::kIoError;
  f.tablet()->ingest(test::at(2), {"/both"}, [&](const Result<void>& result) {
    if (!result) refusal = result.error().code;
  });
  f.machine.settle();
  CHECK(refusal == ErrorCode::kInvalidArgument);
  f.options.families = {};
  const auto opened = f.open();
  CHECK((!opened && opened.error().code == ErrorCode::kUnsupported));
}

}  // namespace cairn::storage
