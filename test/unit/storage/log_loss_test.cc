// What a log notices when its newest segments or its last batches are lost, and what it must not take for a loss.
#include <catch2/catch.hpp>

#include <string>

#include "fakes.h"
#include "storage/log/log_format.h"
#include "storage/log/sector_stamps.h"
#include "storage/log/shared_log.h"
#include "test/support/faulty_file_system.h"
#include "test/support/memory_file_system.h"

namespace cairn::storage {
namespace {

struct WatchedLog {
  WatchedLog() { REQUIRE(open()); }

  Result<void> open(FileSystem* other = nullptr) {
    log.reset();
    recovery = {};
    CAIRN_TRY(log, SharedLog::open({.fs = other != nullptr ? other : &fs,
                                    .writer = &writer,
                                    .background = &machine.background,
                                    .loop = &machine.loop,
                                    .clock = &machine.clock,
                                    .on_durable = {},
                                    .on_fatal = {},
                                    .inventory = inventory,
                                    .opened_before = opened_before,
                                    .may_stamp = [this] { return stamps; }},
                                   "/log", {.first_segment_bytes = 64 << 10, .segment_bytes = 64 << 10}, &recovery));
    opened_before = true;
    return {};
  }
  // Writes one batch with one entry.
  void write(const std::string& payload) {
    log->append({1}, {{++last}, {1}, 1, 0, SharedBytes(std::string(payload))});
    log->flush();
    while (machine.step()) {
    }
    REQUIRE(log->durable() == log->end());
  }
  void write_until_a_segment_is_recycled() {
    while (log->metrics().segments_recycled.get() == 0) {
      log->compact_to({1}, {{last}, {1}, "c"});
      write(std::string(3000, last % 2 == 0 ? '\0' : 'x'));
    }
  }
  // Ends the log without the mark that a clean stop writes.
  void kill() {
    MemoryFileSystem before;
    before.copy_from(fs);
    log.reset();
    fs.copy_from(before);
  }
  std::vector<std::string> files() { return fs.list("/log").value(); }
  // Returns the file and the position of the last batch.
  std::pair<std::string, ScannedBatch> last_batch() {
    std::pair<std::string, ScannedBatch> found;
    for (const std::string& name : files()) {
      const auto sequence = parse_segment_name(name);
      const SegmentScan scan = scan_segment(read_file(fs, "/log/" + name).value(), sequence.value_or(0));
      if (!scan.batches.empty()) found = {"/log/" + name, scan.batches.back()};
    }
    return found;
  }
  void overwrite(const std::string& path, uint64_t offset, const std::string& bytes) {
    REQUIRE(fs.open(path, OpenMode::kReadWrite).value()->write_durable(offset, bytes));
  }
  LogIndex recovered_up_to() const { return recovery.groups.at({1}).entries.back().index; }

  test::Machine machine;
  MemoryFileSystem fs;
  InlineDurableWriter writer;
  LogRecovery recovery;
  std::string inventory = "/SEGMENTS";
  bool stamps = true, opened_before = false;
  uint64_t last = 0;
  std::unique_ptr<SharedLog> log;
};

}  // namespace

TEST_CASE("a stamped batch of any length comes back unchanged") {
  WatchedLog w;
  std::vector<std::string> payloads;
  for (size_t bytes = 0; bytes < 9000; bytes += bytes < 1100 || (bytes > 3950 && bytes < 4100) ? 1 : 97) {
    std::string& payload = payloads.emplace_back(bytes, '\0');
    for (char& byte : payload) byte = static_cast<char>(w.machine.random.next());
    w.write(payload);
  }
  REQUIRE(w.open());
  CHECK(w.recovery.damage.empty());
  std::vector<std::string> recovered;
  for (const LogEntry& entry : w.recovery.groups.at({1}).entries) recovered.emplace_back(entry.payload.view());
  CHECK(recovered == payloads);
}

TEST_CASE("a log notices the loss of any segment that may hold a batch, and names it") {
  WatchedLog w;
  const int batches = GENERATE(1, 10, 17, 40);
  for (int i = 0; i < batches; ++i) w.write("entry");
  if (GENERATE(false, true)) REQUIRE(w.open());
  w.kill();
  const std::string path = w.last_batch().first;
  SECTION("the one with the last batch") { REQUIRE(w.fs.remove(path)); }
  SECTION("that one and all later ones") {
    for (const std::string& name : w.files()) {
      if ("/log/" + name >= path) REQUIRE(w.fs.remove("/log/" + name));
    }
  }
  SECTION("the folder") { REQUIRE(remove_tree(w.fs, "/log")); }
  SECTION("its content") { w.overwrite(path, 0, std::string(64 << 10, '\0')); }
  SECTION("all segments, and the inventory") {
    REQUIRE(remove_tree(w.fs, "/log"));
    REQUIRE(w.fs.remove(w.inventory));
  }
  REQUIRE(w.open());
  CHECK(w.recovery.suspect);
  CHECK(w.recovery.damage.contains(".log"));
  REQUIRE(w.open());
  CHECK(w.recovery.set_aside);
  CHECK(w.recovery.damage.empty());
}

TEST_CASE("a crash at any step of a start neither invents a loss nor hides one") {
  const bool loses = GENERATE(false, true);
  for (int steps = 0;; ++steps) {
    WatchedLog w;
    w.log->create_group({1}, {1}, "descriptor");
    for (int i = 0; i < 25; ++i) w.write("entry");
    w.kill();
    if (loses) REQUIRE(w.fs.remove(w.last_batch().first));
    REQUIRE(w.fs.sync_dir("/log"));
    FaultyFileSystem dying(w.fs);
    FaultPolicy policy;
    policy.fail = [left = steps](FileOp, const std::string&) mutable {
      return left-- > 0 ? std::nullopt : std::optional(Error{ErrorCode::kIoError, "the power is gone"});
    };
    dying.set_policy(std::move(policy));
    const bool started = w.open(&dying).has_value();
    w.log.reset();
    w.fs.crash(w.machine.random);
    REQUIRE(w.open());
    CHECK(w.recovery.groups.at({1}).suspect == loses);
    CHECK_FALSE(w.recovery.uncertain);
    if (started) break;
  }
}

TEST_CASE("a large batch on a full disk gets the space of segments that the log no longer needs") {
  const bool was_released_last = GENERATE(false, true);  // No later batch says yet that these segments may go.
  for (int steps = 0;; ++steps) {
    CAPTURE(was_released_last, steps);
    WatchedLog f;
    for (int i = 0; i < 16; ++i) f.write(std::string(10'000, 'x'));
    f.log->compact_to({1}, {{f.last}, {1}, "c"});
    f.write("released");
    if (!was_released_last) f.write("later");
    const LogIndex acknowledged{f.last};
    f.fs.set_capacity(f.fs.used_bytes());
    f.log->append({1}, {acknowledged.next(), {1}, 1, 0, SharedBytes(std::string(150'000, 'x'))});
    f.log->flush();
    for (int step = 0; step < steps; ++step) {
      if (!f.machine.step()) f.log->give_back();
    }
    const bool is_durable = f.log->durable() == f.log->end();
    REQUIRE(steps < 100);

    f.kill();
    f.fs.crash(f.machine.random);
    f.fs.set_capacity(UINT64_MAX);
    REQUIRE(f.open());
    CHECK(f.recovery.damage == "");
    CHECK(f.recovered_up_to() == (is_durable ? acknowledged.next() : acknowledged));
    if (is_durable) break;
  }
}

TEST_CASE("an inventory that is missing, or that an older build has left behind, is no loss") {
  WatchedLog w;
  for (int i = 0; i < 10; ++i) w.write("entry");
  w.kill();
  bool is_missing = true;
  SECTION("deleted") { REQUIRE(w.fs.remove(w.inventory)); }
  SECTION("emptied") { REQUIRE(w.fs.open(w.inventory, OpenMode::kReadWrite).value()->truncate(0)); }
  SECTION("outdated") {
    const std::string path = std::exchange(w.inventory, "");
    REQUIRE(w.open());
    if (GENERATE(false, true)) w.write("entry");
    w.inventory = path;
    is_missing = false;
  }
  REQUIRE(w.open());
  CHECK(w.recovery.damage.empty());
  CHECK(w.recovery.inventory_missing == is_missing);
  CHECK(w.recovered_up_to() == LogIndex{w.last});
}

TEST_CASE("damage anywhere in the last batch marks the WAL as uncertain until the marker is removed") {
  WatchedLog w;
  if (GENERATE(false, true)) w.write_until_a_segment_is_recycled();
  w.write("entry");
  w.write(std::string(1200, 'p'));
  w.kill();
  const auto [path, batch] = w.last_batch();
  MemoryFileSystem intact;
  intact.copy_from(w.fs);
  const auto check_uncertain = [&] {
    REQUIRE(w.open());
    CHECK(w.recovery.uncertain);
    CHECK_FALSE(w.recovery.suspect);
    CHECK(w.recovery.damage.contains(path));
    CHECK(w.recovered_up_to() == LogIndex{w.last - 1});
    w.log.reset();
  };
  for (uint64_t byte = 0; byte < batch.header.length; byte += byte < kBatchHeaderBytes ? 1 : 13) {
    w.fs.copy_from(intact);
    REQUIRE(w.fs.flip_bit(path, (batch.offset + byte) * 8 + byte % 8));
    check_uncertain();
    w.fs.copy_from(intact);
    w.overwrite(path, batch.offset + byte, std::string(kLogAlign - byte, '\0'));
    if (byte + kStampBytes < batch.header.length) check_uncertain();
  }
  REQUIRE(w.open());
  --w.last;
  w.write("again");
  REQUIRE(w.open());
  CHECK(w.recovery.uncertain);
  REQUIRE(w.fs.remove(join_path("/log", kDamagedTail)));
  REQUIRE(w.open());
  CHECK_FALSE(w.recovery.uncertain);
}

TEST_CASE("damage that was found once is not found again in a recycled segment") {
  WatchedLog w;
  for (int i = 0; i < 3; ++i) w.write("entry");
  w.kill();
  const auto [path, batch] = w.last_batch();
  w.overwrite(path, batch.offset, std::string((64 << 10) - batch.offset, '\0'));
  REQUIRE(w.open());
  REQUIRE(w.fs.remove(join_path("/log", kDamagedTail)));
  --w.last;
  w.write_until_a_segment_is_recycled();
  for (int i = 0; i < 3; ++i) w.write("entry");
  REQUIRE(w.open());
  CHECK_FALSE(w.recovery.uncertain);
}

// A power failure may undo the truncation of a segment, and leave zeros in its unused part.
TEST_CASE("zeros in the unused part of a segment do not pass for damage after it is recycled") {
  WatchedLog w;
  for (int i = 0; i < 3; ++i) w.write("entry");
  w.kill();
  const auto [path, batch] = w.last_batch();
  const uint64_t unused = batch.offset + 2 * kLogAlign;
  w.overwrite(path, unused, std::string((64 << 10) - unused, '\0'));
  REQUIRE(w.open());
  REQUIRE_FALSE(w.recovery.uncertain);
  w.write_until_a_segment_is_recycled();
  for (int i = 0; i < 8; ++i) w.write("entry");
  REQUIRE(w.open());
  CHECK_FALSE(w.recovery.uncertain);
}

TEST_CASE("a write with any missing sector counts as torn and not as corrupt, whatever the file held before") {
  WatchedLog w;
  if (GENERATE(false, true)) w.write_until_a_segment_is_recycled();
  w.write("entry");
  const std::string path = w.last_batch().first;
  const std::string before = read_file(w.fs, path).value();
  w.write(std::string(5000, GENERATE('\0', 'p')));
  w.kill();
  const ScannedBatch batch = w.last_batch().second;
  MemoryFileSystem complete;
  complete.copy_from(w.fs);
  const uint64_t sectors = batch.header.length / kSectorBytes;
  for (uint64_t missing = 1; missing < uint64_t{1} << sectors; missing += 7) {
    w.fs.copy_from(complete);
    for (uint64_t sector = 0; sector < sectors; ++sector) {
      const uint64_t at = batch.offset + sector * kSectorBytes;
      if ((missing >> sector & 1) != 0) w.overwrite(path, at, before.substr(at, kSectorBytes));
    }
    REQUIRE(w.open());
    CHECK(w.recovery.damage.empty());
    CHECK_FALSE(w.recovery.uncertain);
    CHECK(w.recovered_up_to() == LogIndex{w.last - 1});
    w.log.reset();
  }
}

TEST_CASE("the WAL stamps its sectors soon after that is allowed, and recycles no unstamped segment") {
  WatchedLog w;
  w.stamps = false;
  REQUIRE(w.open());
  w.write_until_a_segment_is_recycled();
  for (int i = GENERATE(0, 10); i > 0; --i) w.write("entry");
  CHECK(w.last_batch().second.header.flags == 0);
  w.stamps = true;
  w.write("entry");
  w.write("entry");
  for (int i = 0; i < 100; ++i) {
    w.log->compact_to({1}, {{w.last}, {1}, "c"});
    w.write("entry");
    const auto [path, batch] = w.last_batch();
    REQUIRE(batch.header.flags == kBatchIsStamped);
    REQUIRE_FALSE(dump_log_segment(w.fs, path).value().contains("damage"));
  }
}

}  // namespace cairn::storage
