#include <catch2/catch.hpp>

#include <chrono>
#include <string>

#include "fakes.h"
#include "storage/log/log_format.h"
#include "storage/log/segment_sizes.h"
#include "storage/log/shared_log.h"
#include "test/support/faulty_file_system.h"
#include "test/support/memory_file_system.h"

namespace cairn::storage {
namespace {

using test::Machine;

struct LogFixture {
  explicit LogFixture(uint64_t seed = 1) : machine(seed) {}
  Machine machine;
  MemoryFileSystem fs;
  InlineDurableWriter writer;
  LogRecovery recovery;
  std::optional<Error> fatal;
  LogPosition durable;
  SharedLogOptions options{.first_segment_bytes = 64 << 10, .segment_bytes = 64 << 10, .batch_bytes_max = 16 << 10};
  std::unique_ptr<SharedLog> log;
  std::function<bool()> make_room;
  std::function<void(const std::vector<RangeId>&)> on_quiet;
  ClaimDisk claim;

  Result<void> open(FileSystem* other = nullptr) {
    log.reset();
    recovery = {};
    auto opened = SharedLog::open({.fs = other ? other : &fs,
                                   .writer = &writer,
                                   .background = &machine.background,
                                   .loop = &machine.loop,
                                   .clock = &machine.clock,
                                   .on_durable = [this](LogPosition p) { durable = p; },
                                   .on_fatal = [this](const Error& e) { fatal = e; },
                                   .make_room = make_room,
                                   .on_quiet = on_quiet,
                                   .claim = claim},
                                  "/log/0", options, &recovery);
    if (!opened) return opened.error();
    log = std::move(*opened);
    return {};
  }
  void entry(uint64_t group, uint64_t index, std::string payload, uint64_t term = 1) {
    log->append({group}, {{index}, {term}, 1, index * 10, SharedBytes(std::move(payload))});
  }
  const RecoveredGroup& group(uint64_t id) { return recovery.groups.at({id}); }
  std::string newest_segment() { return "/log/0/" + fs.list("/log/0")->back(); }
};

std::string payloads(const RecoveredGroup& group) {
  std::string all;
  for (const auto& entry : group.entries)
    all += std::to_string(entry.index.value) + ":" + std::string(entry.payload.view()) + " ";
  return all;
}

}  // namespace

TEST_CASE("every kind of record comes back from the log") {
  LogFixture f;
  REQUIRE(f.open());
  CHECK(f.recovery.groups.empty());
  f.log->create_group({7}, {3}, "descriptor");
  f.log->hard_state({7}, {{4}, {2}, {9}, {1}});
  for (uint64_t i = 1; i <= 5; ++i) f.entry(7, i, "p" + std::to_string(i));
  f.log->truncate_from({7}, {5});
  f.entry(7, 4, "again", 2);
  f.log->compact_to({7}, {{2}, {1}, "config"});
  f.log->put_slot({8}, {{3}, {1}, 2, 5, SharedBytes("slot")});
  f.log->put_slot({8}, {{9}, {1}, 2, 5, SharedBytes("nine")});
  f.log->put_slot({8}, {{3}, {2}, 2, 5, SharedBytes("slot2")});
  f.log->create_group({9}, {1}, "gone");
  f.log->tombstone_group({9}, {1});
  f.log->snapshot_mark({10}, {{{100}, {5}, "snap-config"}, 77});
  f.entry(10, 101, "after", 5);
  CHECK(f.log->durable() < f.log->end());
  f.log->flush();
  CHECK(f.log->durable() == f.log->end());
  CHECK(f.durable == f.log->end());
  CHECK(f.log->metrics().syncs.get() == 1);

  REQUIRE(f.open());
  CHECK(!f.recovery.suspect);
  CHECK(!f.recovery.torn_tail);
  CHECK(f.recovery.damage.empty());
  CHECK(f.group(7).replica == ReplicaId{3});
  CHECK(f.group(7).descriptor == "descriptor");
  CHECK(f.group(7).hard_state.voted_incarnation == Incarnation{9});
  CHECK(f.group(7).start.configuration == "config");
  CHECK(payloads(f.group(7)) == "3:p3 4:again ");
  CHECK(f.group(7).entries[1].ballot == Term{2});
  CHECK(f.group(8).slots.size() == 2);
  CHECK(f.group(8).slots.at({3}).payload.view() == "slot2");
  CHECK(f.group(9).tombstone == ReplicaId{1});
  CHECK(f.group(9).descriptor.empty());
  CHECK(f.group(10).snapshot_id == 77);
  CHECK(payloads(f.group(10)) == "101:after ");
  auto text = dump_log_segment(f.fs, "/log/0/0000000001.log");
  REQUIRE(text);
  CHECK(text->find("hard_state group 7 term 4 vote 2/9 commit 1") != std::string::npos);
}

TEST_CASE("a snapshot mark keeps later entries only where the log agrees with it, raft figure 13") {
  LogFixture f;
  REQUIRE(f.open());
  for (uint64_t i = 1; i <= 5; ++i) f.entry(1, i, "a", 1);
  for (uint64_t i = 1; i <= 5; ++i) f.entry(2, i, "a", 1);
  f.log->snapshot_mark({1}, {{{3}, {1}, ""}, 1});
  f.log->snapshot_mark({2}, {{{3}, {2}, ""}, 2});
  f.log->flush();
  REQUIRE(f.open());
  CHECK(payloads(f.group(1)) == "4:a 5:a ");
  CHECK(payloads(f.group(2)).empty());
}

TEST_CASE("entries behind a snapshot stay when the segment with the snapshot's last entry is gone") {
  const uint64_t compacted = GENERATE(1, 2);
  LogFixture f;
  REQUIRE(f.open());
  const auto in_own_segment = [&](uint64_t index) {
    for (const uint64_t group : {1, 2}) f.entry(group, index, "a", group == 1 ? 2 : 1);
    f.log->flush();
    REQUIRE(f.open());
  };
  for (uint64_t index = 1; index <= 3; ++index) in_own_segment(index);
  for (const uint64_t group : {1, 2}) {
    f.log->snapshot_mark({group}, {{{1}, {2}, ""}, group});
    f.log->compact_to({group}, {{compacted}, {2}, ""});
  }
  for (int i = 0; i < 2; ++i) {  // the second batch says that the segments are gone
    f.entry(3, 1, "other");
    f.log->flush();
    f.machine.settle();
  }
  REQUIRE(f.open());
  REQUIRE_FALSE(*f.fs.exists("/log/0/0000000001.log"));
  CHECK(payloads(f.group(1)) == (compacted == 1 ? "2:a 3:a " : "3:a "));
  CHECK(payloads(f.group(2)).empty());
}

TEST_CASE("a log that was cut at any byte knows that it may have lost something") {
  LogFixture f;
  f.options.first_segment_bytes = 32 << 10;
  REQUIRE(f.open());
  for (uint64_t i = 1; i <= 4; ++i) {
    f.entry(1, i, std::string(i == 2 ? 5000 : 10, 'x'));
    f.log->flush();
  }
  const std::string whole = *read_file(f.fs, "/log/0/0000000001.log");
  // Batches: 4096..8192, 8192..16384, 16384.., 20480..24576. Where the next one would begin there must be nothing.
  for (size_t cut = 0; cut <= whole.size(); cut += cut < 4200 || cut % 4096 < 100 || cut % 4096 > 4000 ? 1 : 97) {
    LogFixture g;
    REQUIRE(g.fs.create_dirs("/log/0"));
    REQUIRE(write_file_atomic(g.fs, "/log/0/0000000001.log", whole.substr(0, cut)));
    REQUIRE(g.open());
    const size_t entries = g.recovery.groups.contains({1}) ? g.group(1).entries.size() : 0;
    INFO("cut at " << cut);
    CHECK(g.recovery.suspect == (cut < 24576 + 4096));
    CHECK(entries == (g.recovery.suspect ? 0 : 4));
  }
}

TEST_CASE("every flipped bit of a small log is noticed or harmless") {
  LogFixture f;
  f.options.first_segment_bytes = 20 << 10;
  REQUIRE(f.open());
  f.log->create_group({1}, {1}, "d");
  for (uint64_t i = 1; i <= 3; ++i) {
    f.entry(1, i, "payload" + std::to_string(i));
    f.log->flush();
  }
  REQUIRE(f.open());  // a clean close vouches for the last batch
  const std::string before = payloads(f.group(1));
  f.log.reset();
  const std::string whole = *read_file(f.fs, "/log/0/0000000001.log");
  REQUIRE(whole.size() == 20 << 10);
  size_t noticed = 0;
  for (size_t byte = 0; byte < whole.size(); byte += byte % 4096 < 120 ? 1 : 61) {
    for (int bit = 0; bit < 8; ++bit) {
      std::string bytes = whole;
      bytes[byte] = static_cast<char>(bytes[byte] ^ (1 << bit));
      LogFixture g;
      REQUIRE(g.fs.create_dirs("/log/0"));
      REQUIRE(write_file_atomic(g.fs, "/log/0/0000000001.log", bytes));
      if (!g.open()) {
        ++noticed;
        continue;
      }
      const bool same = g.recovery.groups.contains({1}) && payloads(g.group(1)) == before;
      noticed += g.recovery.suspect;
      if (!same && !g.recovery.suspect) FAIL("silent loss at byte " << byte << " bit " << bit);
    }
  }
  CHECK(noticed > 100);
}

TEST_CASE("damage below the synced mark makes every group suspect, a torn tail none") {
  LogFixture f;
  REQUIRE(f.open());
  for (uint64_t i = 1; i <= 3; ++i) {
    f.entry(1, i, "x");
    f.entry(2, i, "x");
    f.log->flush();
  }
  f.log.reset();
  REQUIRE(f.fs.flip_bit("/log/0/0000000001.log", (8192 + 45) * 8));  // the second batch
  REQUIRE(f.open());
  CHECK(f.recovery.suspect);
  CHECK(f.group(1).suspect);
  CHECK(f.group(2).suspect);
  CHECK(f.recovery.damage.find("batches 2 to 2") != std::string::npos);

  LogFixture g;
  REQUIRE(g.open());
  g.entry(1, 1, "x");
  g.log->flush();
  g.log.reset();
  // The closing mark goes, then the last batch: nothing vouches for it any more.
  REQUIRE(g.fs.flip_bit("/log/0/0000000001.log", 8192 * 8));
  REQUIRE(g.fs.flip_bit("/log/0/0000000001.log", (4096 + 45) * 8));
  REQUIRE(g.open());
  CHECK(!g.recovery.suspect);
  CHECK(g.recovery.torn_tail);
}

TEST_CASE("a batch of which a power cut has lost a later block is dropped whole", "[torn-batch-accepted]") {
  const std::string path = "/log/0/0000000001.log";
  LogFixture f;
  REQUIRE(f.open());
  f.entry(1, 1, "whole");
  f.log->flush();
  const std::string before = *read_file(f.fs, path);
  f.entry(1, 2, std::string(3 * kLogAlign, 'x'));
  f.log->flush();
  std::string torn = *read_file(f.fs, path);
  const size_t lost = align_up(torn.find("xxxxxxxx")) + GENERATE(0U, 1U, 2U) * kLogAlign;
  REQUIRE(torn.at(lost) == 'x');
  torn.replace(lost, kLogAlign, before, lost, kLogAlign);

  LogFixture restarted;
  REQUIRE(restarted.fs.create_dirs("/log/0"));
  REQUIRE(write_file_atomic(restarted.fs, path, torn));
  REQUIRE(restarted.open());
  CHECK_FALSE(restarted.recovery.suspect);
  REQUIRE(restarted.group(1).entries.size() == 1);
  CHECK(payloads(restarted.group(1)) == "1:whole ");
}

TEST_CASE("bugs 23, 36: damage in an old segment is not the log's end, and later segments stay as they are") {
  LogFixture f;
  REQUIRE(f.open());
  for (uint64_t i = 1; i <= 40; ++i) {
    f.entry(1, i, std::string(5000, static_cast<char>('a' + i % 26)));
    f.log->flush();
    f.machine.settle();
  }
  f.log.reset();
  f.machine.settle();
  const std::vector<std::string> names = *f.fs.list("/log/0");
  REQUIRE(names.size() >= 3);
  REQUIRE(f.fs.flip_bit("/log/0/" + names.front(), 8 * 14'000));  // the middle of its second batch
  std::map<std::string, std::string> later;
  // The last one was made ahead and is empty.
  for (size_t i = 1; i + 1 < names.size(); ++i) later[names[i]] = *read_file(f.fs, "/log/0/" + names[i]);
  REQUIRE(f.open());
  CHECK(f.recovery.suspect);
  CHECK(!f.recovery.torn_tail);
  CHECK(f.recovery.damage.find(names.front()) != std::string::npos);
  for (const auto& [name, bytes] : later) {
    INFO(name);
    REQUIRE(*f.fs.exists("/log/0/damaged/" + name));
    CHECK(*read_file(f.fs, "/log/0/damaged/" + name) == bytes);
  }
}

namespace {

// Two groups, one of them compacted and with a tombstone of an earlier life, and damage in the middle.
struct DamagedLog : LogFixture {
  DamagedLog() {
    REQUIRE(open());
    log->tombstone_group({2}, {1});
    log->create_group({1}, {7}, "one");
    log->create_group({2}, {8}, "two");
    log->hard_state({1}, {{3}, {2}, {1}, {4}});
    log->flush();
    for (uint64_t i = 1; i <= 8; ++i) {
      entry(1, i, "x");
      entry(2, i, "x");
      if (i == 6) log->compact_to({2}, {{5}, {1}, "config"});
      log->flush();
    }
    log.reset();
    REQUIRE(fs.flip_bit("/log/0/0000000001.log", (3 * 4096 + 45) * 8));
  }
  void check_groups() {
    for (const uint64_t id : {1, 2}) {
      INFO("group " << id);
      REQUIRE(recovery.groups.contains({id}));
      CHECK(group(id).suspect);
      CHECK(group(id).hard_state.term.value == 0);
      CHECK(group(id).entries.empty());
    }
    CHECK(group(1).descriptor == "one");
    CHECK(group(1).replica == ReplicaId{7});
    CHECK(group(2).descriptor == "two");
    CHECK(group(2).replica == ReplicaId{8});
    CHECK(group(2).tombstone == ReplicaId{1});
    CHECK(group(2).start.index == LogIndex{5});
    CHECK(group(2).start.configuration == "config");
  }
  uint32_t features(const std::string& name) { return parse_segment_header(*read_file(fs, name))->incompatible; }
  std::string current() {
    std::string newest;
    const auto names = fs.list("/log/0");
    for (const std::string& name : *names) {
      if (parse_segment_name(name)) newest = "/log/0/" + name;
    }
    return newest;
  }
};

}  // namespace

TEST_CASE("a damaged log begins anew: its groups are suspect until they have a hard state again, over all restarts") {
  DamagedLog f;
  REQUIRE(f.open());
  CHECK(f.recovery.suspect);
  CHECK(f.recovery.set_aside);
  f.check_groups();
  CHECK(*f.fs.exists("/log/0/damaged/0000000001.log"));
  CHECK_FALSE(*f.fs.exists("/log/0/0000000001.log"));
  CHECK(f.features(f.current()) == kLogFeatureSuspect);  // older builds do not start

  REQUIRE(f.open());  // the old damage is not there any more
  CHECK_FALSE(f.recovery.suspect);
  CHECK(f.recovery.set_aside);
  f.check_groups();

  f.log->compact_to({1}, {{8}, {1}, "c"});
  f.entry(1, 9, "y");
  f.log->hard_state({1}, {{5}, {2}, {1}, {9}});
  f.entry(2, 6, "z");
  f.log->flush();
  REQUIRE(f.open());
  CHECK_FALSE(f.group(1).suspect);
  CHECK(f.group(1).hard_state.term == Term{5});
  CHECK(payloads(f.group(1)) == "9:y ");
  CHECK(f.group(2).suspect);
  CHECK(payloads(f.group(2)) == "6:z ");
  CHECK(f.features(f.current()) == kLogFeatureSuspect);

  f.log->hard_state({2}, {{5}, {2}, {1}, {9}});
  f.log->flush();
  REQUIRE(remove_tree(f.fs, "/log/0/damaged"));
  REQUIRE(f.open());
  CHECK_FALSE(f.recovery.set_aside);
  CHECK_FALSE(f.group(2).suspect);
  CHECK(f.features(f.current()) == 0);
}

TEST_CASE("a power cut while a damaged log begins anew loses no group and makes none sound") {
  const DamagedLog original;
  bool through = false;
  for (uint64_t operation = 0; !through; ++operation) {
    INFO("operation " << operation);
    REQUIRE(operation < 200);
    LogFixture f(operation + 1);
    f.fs.copy_from(original.fs);
    FaultyFileSystem faulty(f.fs);
    uint64_t left = operation;
    faulty.set_policy({.fail = [&](FileOp, const std::string&) -> std::optional<Error> {
      if (left == 0) return Error{ErrorCode::kIoError, "off"};
      --left;
      return std::nullopt;
    }});
    through = f.open(&faulty).has_value();
    f.log.reset();
    f.fs.crash(f.machine.random);
    REQUIRE(f.open());
    CHECK(f.recovery.set_aside);
    for (const uint64_t id : {1, 2}) {
      REQUIRE(f.recovery.groups.contains({id}));
      CHECK(f.group(id).suspect);
      CHECK(f.group(id).replica == ReplicaId{id + 6});
    }
  }
}

TEST_CASE("a group that becomes suspect while the log is written stays so when its segment goes") {
  LogFixture f;
  REQUIRE(f.open());
  f.log->create_group({1}, {1}, "d");
  f.log->hard_state({1}, {{3}, {2}, {1}, {0}});
  f.log->flush();
  const std::string first = f.newest_segment();
  CHECK(parse_segment_header(*read_file(f.fs, first))->incompatible == 0);
  f.log->suspect({1});
  CHECK(parse_segment_header(*read_file(f.fs, first))->incompatible == kLogFeatureSuspect);
  f.log->flush();
  for (uint64_t i = 1; i <= 40; ++i) {
    f.entry(2, i, std::string(5000, 'x'));
    f.log->flush();
    f.log->compact_to({2}, {{i}, {1}, ""});
    f.machine.settle();
  }
  CHECK_FALSE(*f.fs.exists(first));
  REQUIRE(f.open());
  CHECK(f.recovery.damage.empty());
  CHECK(f.group(1).suspect);
  CHECK(f.group(1).descriptor == "d");
  CHECK(f.group(1).hard_state.term.value == 0);
  CHECK_FALSE(f.group(2).suspect);
}

TEST_CASE("bug 14: segments are recycled, and ghosts of their former life never come back") {
  LogFixture f;
  REQUIRE(f.open());
  f.log->create_group({1}, {5}, "me");
  f.log->hard_state({1}, {{3}, {1}, {1}, {0}});
  f.log->create_group({2}, {6}, "you");
  f.entry(2, 1, "kept for a while");
  uint64_t index = 0;
  for (int round = 0; round < 200; ++round) {
    for (int i = 0; i < 4; ++i) f.entry(1, ++index, std::string(500, static_cast<char>('a' + round % 26)));
    f.log->flush();
    f.machine.settle();
    if (round == 60) {
      CHECK(f.log->pinning_groups(1000) == std::vector<RangeId>{{1}, {2}});
      CHECK(f.log->pinning_groups(1 << 30).empty());
      f.log->compact_to({2}, {{1}, {1}, "c2"});
    }
    if (round > 60 && round % 5 == 0) f.log->compact_to({1}, {{index - 2}, {1}, "c1"});
  }
  f.log->flush();
  f.machine.settle();
  CHECK(f.log->metrics().segments_recycled.get() > 5);
  CHECK(f.log->live_bytes() < 4 * (64 << 10));
  CHECK(f.fs.list("/log/0")->size() < 10);
  for (int reopen = 0; reopen < 3; ++reopen) {
    REQUIRE(f.open());
    INFO(f.recovery.damage);
    CHECK(!f.recovery.suspect);
    CHECK(f.group(1).entries.size() == index - f.group(1).start.index.value);
    CHECK(f.group(1).entries.back().index == LogIndex{index});
    CHECK(f.group(1).descriptor == "me");
    CHECK(f.group(1).hard_state.term == Term{3});
    CHECK(f.group(2).descriptor == "you");
    CHECK(f.group(2).start.configuration == "c2");
    f.entry(1, ++index, "more");
    f.log->flush();
    f.machine.settle();
  }
}

TEST_CASE("segments are as large as what the log holds needs, and small on a small disk") {
  const SharedLogOptions options;
  constexpr uint64_t kMiB = 1 << 20, kLarge = ~0ull;
  CHECK(next_segment_bytes(options, 0, kLarge) == 4 * kMiB);
  CHECK(next_segment_bytes(options, 4 * kMiB, kLarge) == 4 * kMiB);
  CHECK(next_segment_bytes(options, 5 * kMiB, kLarge) == 8 * kMiB);
  CHECK(next_segment_bytes(options, 500 * kMiB, kLarge) == 16 * kMiB);
  CHECK(next_segment_bytes(options, 500 * kMiB, 700 * kMiB) == 8 * kMiB);
  CHECK(next_segment_bytes(options, 500 * kMiB, 0) == 4 * kMiB);
  CHECK(next_segment_bytes({.first_segment_bytes = 32 * kMiB, .segment_bytes = kMiB}, 500 * kMiB, kLarge) == kMiB);
}

TEST_CASE("a log takes as much of the disk as it holds, and gives the rest back when it stands still") {
  LogFixture f;
  f.options = {.first_segment_bytes = 64 << 10, .segment_bytes = 1 << 20, .batch_bytes_max = 16 << 10};
  uint64_t index = 0;
  std::vector<RangeId> asked;
  f.on_quiet = [&](const std::vector<RangeId>& groups) {
    asked = groups;
    f.log->compact_to({1}, {{index}, {1}, ""});
    f.log->flush();
  };
  REQUIRE(f.open());
  const auto on_disk = [&f] {
    const uint64_t bytes = f.log->metrics().file_bytes.get();
    CHECK(bytes == f.fs.used_bytes());
    return bytes;
  };
  const auto write = [&](int entries) {
    for (int i = 0; i < entries; ++i) {
      f.entry(1, ++index, std::string(4000, 'x'));
      f.log->flush();
      f.machine.settle();
    }
  };
  write(12);
  CHECK(on_disk() == 2 * (64 << 10));
  for (int round = 0; round < 50; ++round) {
    write(100);
    f.log->compact_to({1}, {{index}, {1}, ""});
  }
  CHECK(f.log->metrics().segments_recycled.get() > 10);
  write(500);
  CHECK(on_disk() > 2'000'000);
  CHECK(asked.empty());
  for (int timers = 0; f.machine.loop.fire_timer(); ++timers) {  // until nothing is left to watch
    REQUIRE(timers < 10);
    f.machine.settle();
  }
  CHECK(asked == std::vector<RangeId>{{1}});
  CHECK(on_disk() <= 2 * f.options.segment_bytes);
  write(500);
  REQUIRE(f.open());
  CHECK(!f.recovery.suspect);
  CHECK(f.group(1).entries.size() == 500);
}

TEST_CASE("a full disk closes the log for new writes before what is under way is lost, and it recovers by itself") {
  LogFixture f;
  REQUIRE(f.open());
  f.fs.set_capacity(f.fs.used_bytes() + 10'000);
  uint64_t index = 0;
  int refused_after = 0;
  while (f.log->has_room()) {
    f.entry(1, ++index, std::string(1000, 'x'));
    f.log->flush();
    f.machine.settle();
    REQUIRE(++refused_after < 100);
  }
  f.log->hard_state({1}, {{9}, {1}, {1}, {0}});
  f.log->flush();
  CHECK(f.log->durable() == f.log->end());
  CHECK(!f.fatal);
  f.fs.set_capacity(~0ull);
  CHECK(!f.log->has_room());
  f.machine.settle();
  CHECK(f.log->has_room());
  for (int i = 0; i < 30; ++i) {
    f.entry(1, ++index, std::string(1000, 'x'));
    f.log->flush();
    f.machine.settle();
  }
  CHECK(f.log->durable() == f.log->end());
  REQUIRE(f.open());
  CHECK(f.group(1).entries.size() == index);
  CHECK(f.group(1).hard_state.term == Term{9});
}

TEST_CASE("starts on a full disk take only the space that they write to") {
  constexpr uint64_t kStarts = 20;
  LogFixture f;
  f.options.first_segment_bytes = f.options.segment_bytes = 512 << 10;
  for (uint64_t start = 1; start <= kStarts; ++start) {
    CAPTURE(start);
    REQUIRE(f.open());
    REQUIRE_FALSE(f.recovery.suspect);
    if (start == 1) f.fs.set_capacity(f.fs.used_bytes());
    if (start > 1) CHECK(*f.fs.free_bytes("/log/0") >= 64 << 10);  // The rest of a start needs space too.
    f.entry(1, start, "kept");
    f.log->flush();
    REQUIRE(f.log->durable() == f.log->end());
    f.log.reset();
    f.machine.settle();
    if (start % 3 == 0) f.fs.crash(f.machine.random);
  }
  REQUIRE(f.open());
  CHECK(f.group(1).entries.size() == kStarts);
}

TEST_CASE("a start on a full disk leaves a segment with a torn batch as long as it is") {
  LogFixture f;
  REQUIRE(f.open());
  for (uint64_t index = 1; index <= 2; ++index) {
    f.entry(1, index, std::string(100, 'x'));
    f.log->flush();
  }
  const std::string path = f.newest_segment();
  std::string torn = *read_file(f.fs, path);
  f.log.reset();
  torn[2 * kLogAlign + kBatchHeaderBytes + 50] ^= 1;
  REQUIRE(write_file_atomic(f.fs, path, torn));
  f.fs.set_capacity(f.fs.used_bytes() + (20 << 10));
  for (int start = 0; start < 2; ++start) {
    REQUIRE(f.open());
    REQUIRE_FALSE(f.recovery.suspect);
    CHECK(f.group(1).entries.size() == 1);
  }
}

TEST_CASE("a damaged log begins anew with less space than a segment usually takes") {
  LogFixture f;
  REQUIRE(f.open());
  f.log->create_group({1}, {1}, "descriptor");
  f.log->flush();
  f.log.reset();
  const std::string path = f.newest_segment();
  REQUIRE(write_file_atomic(f.fs, path, read_file(f.fs, path)->substr(0, 2 * kLogAlign)));
  f.fs.set_capacity(f.fs.used_bytes() + (20 << 10));
  REQUIRE(f.open());
  CHECK(f.recovery.suspect);
  CHECK(f.group(1).descriptor == "descriptor");
}

TEST_CASE("a start asks for space if its segment finds none although the disk shows some") {
  LogFixture f;
  FaultyFileSystem quota(f.fs);
  bool exceeded = true;
  quota.set_policy({.fail = [&](FileOp op, const std::string& path) -> std::optional<Error> {
    return exceeded && op == FileOp::kWrite ? std::optional(Error{ErrorCode::kNoSpace, path}) : std::nullopt;
  }});
  CHECK(f.open(&quota).error().code == ErrorCode::kNoSpace);
  f.make_room = [&] { return std::exchange(exceeded, false); };
  CHECK(f.open(&quota));
  f.log.reset();
}

TEST_CASE("no durable entry is lost when any one call of the log finds no space, and the power fails later") {
  for (uint64_t failing_call = 1;; ++failing_call) {
    CAPTURE(failing_call);
    LogFixture f;
    FaultyFileSystem faulty(f.fs);
    REQUIRE(f.open(&faulty));
    uint64_t calls = 0, durable = 0;
    faulty.set_policy({.fail = [&](FileOp, const std::string& path) -> std::optional<Error> {
      return ++calls == failing_call ? std::optional(Error{ErrorCode::kNoSpace, path}) : std::nullopt;
    }});
    for (uint64_t index = 1; index <= 30 && !f.fatal; ++index) {
      f.entry(1, index, std::string(10'000, 'x'));
      if (index % 8 == 0) f.log->compact_to({1}, {{index - 4}, {1}, "members"});
      f.log->flush();
      f.machine.settle();
      if (f.log->durable() == f.log->end()) durable = index;
    }
    CHECK((f.fatal || durable == 30));
    f.log.reset();
    f.machine.settle();
    if (calls < failing_call) break;
    f.fs.crash(f.machine.random);
    REQUIRE(f.open());
    CHECK_FALSE(f.recovery.suspect);
    CHECK((durable == 0 || f.group(1).entries.back().index.value >= durable));
  }
}

TEST_CASE("a rewritten tail frees its segments, and a power cut at any write loses none of its entries") {
  const EntryOrder order = GENERATE(EntryOrder::kAppended, EntryOrder::kSlots);
  std::vector<LogEntry> tail;  // It is larger than a usual batch.
  for (uint64_t index = 3; index <= 8; ++index)
    tail.push_back({{index}, {1}, 1, 0, SharedBytes(std::string(9000, 't'))});
  for (uint64_t calls_max = 0;; ++calls_max) {
    CAPTURE(order, calls_max);
    LogFixture f(calls_max);
    FaultyFileSystem faulty(f.fs);
    REQUIRE(f.open(&faulty));
    const auto write = [&](const LogEntry& entry) {
      order == EntryOrder::kSlots ? f.log->put_slot({1}, entry) : f.log->append({1}, entry);
    };
    auto write_others = [&, index = uint64_t{0}](int count) mutable {
      for (; count > 0; --count) {
        f.entry(2, ++index, std::string(10'000, 'x'));
        f.log->compact_to({2}, {{index}, {1}, "members"});
        f.log->flush();
        f.machine.settle();
      }
    };
    for (uint64_t index = 1; index <= 2; ++index) write({{index}, {1}, 1, 0, SharedBytes("applied")});
    std::ranges::for_each(tail, write);
    f.log->compact_to({1}, {{2}, {1}, "members"});
    write_others(5);
    CHECK_FALSE(f.log->rewrite_tail({1}, tail, order));
    write_others(40);
    REQUIRE(f.log->pinning_groups(200'000) == std::vector<RangeId>{{1}});

    uint64_t calls = 0;
    faulty.set_policy({.fail = [&](FileOp, const std::string& path) -> std::optional<Error> {
      return ++calls > calls_max ? std::optional(Error{ErrorCode::kIoError, path}) : std::nullopt;
    }});
    REQUIRE(f.log->rewrite_tail({1}, tail, order));
    write_others(2);
    const bool is_whole = calls <= calls_max;
    if (is_whole) CHECK(f.log->live_bytes() < 200'000);
    f.log.reset();
    f.machine.settle();
    f.fs.crash(f.machine.random);
    REQUIRE(f.open());
    CHECK_FALSE(f.recovery.suspect);
    CHECK(f.group(1).start.index == LogIndex{2});
    CHECK((order == EntryOrder::kSlots ? f.group(1).slots.size() : f.group(1).entries.size()) == tail.size());
    if (is_whole) break;
  }
}

TEST_CASE("a rewrite never leaves a nearly full disk without room for a vote") {
  const size_t tail_bytes = GENERATE(40'000U, 200'000U);
  const uint64_t largest_segment = GENERATE(64U << 10, 512U << 10);  // A disk so small never gets the larger one.
  const std::vector<LogEntry> tail{{{1}, {1}, 1, 0, SharedBytes(std::string(tail_bytes, 't'))}};
  bool was_rewritten = false;
  for (uint64_t free = 0; !was_rewritten; free += 16 << 10) {
    CAPTURE(tail_bytes, largest_segment, free);
    REQUIRE(free < 1 << 20);
    LogFixture f;
    f.options.segment_bytes = largest_segment;
    f.fs.set_capacity(4 << 20);
    const auto claimed = std::make_shared<std::atomic<uint64_t>>(0);
    f.claim = [&](uint64_t bytes, DiskUse use) {
      std::optional<TempBytes> claim;
      if (use == DiskUse::kOwed || bytes + *claimed <= *f.fs.free_bytes("/log/0")) claim.emplace(claimed).set(bytes);
      return claim;
    };
    REQUIRE(f.open());
    f.log->append({1}, tail.front());
    for (uint64_t index = 1; index <= (largest_segment == 64 << 10 ? 61 : 161); ++index) {
      f.entry(2, index, std::string(10'000, 'x'));
      f.log->compact_to({2}, {{index}, {1}, "members"});
      f.log->flush();
      f.machine.settle();
    }
    f.fs.set_capacity(f.fs.used_bytes() + free);
    was_rewritten = f.log->rewrite_tail({1}, tail, EntryOrder::kAppended);
    for (uint64_t term = 2; term <= 3; ++term) {
      f.log->hard_state({2}, {{term}, {}, {}, {}});
      f.log->flush();
      f.machine.settle();
    }
    CHECK(f.log->durable() == f.log->end());
    CHECK(*claimed == 0);
  }
}

TEST_CASE("a segment that writes wait for takes only one more turn in the background") {
  const bool was_begun = GENERATE(false, true);
  LogFixture f;
  f.options.first_segment_bytes = f.options.segment_bytes = 4 << 20;
  REQUIRE(f.open());
  const auto run_loop = [&] {
    f.log->flush();
    while (f.machine.loop.run_one()) {
    }
  };
  f.entry(1, 1, std::string(was_begun ? 3 << 20 : 1 << 20, 'x'));
  run_loop();
  REQUIRE(f.machine.background.run_one() == was_begun);
  f.entry(1, 2, std::string(3 << 20, 'x'));
  run_loop();
  REQUIRE(f.log->durable() < f.log->end());
  REQUIRE(f.machine.background.run_one());
  run_loop();
  CHECK(f.log->durable() == f.log->end());
}

TEST_CASE("tails that are most of the log together are not written again for ever") {
  LogFixture f;
  REQUIRE(f.open());
  const std::vector<LogEntry> tail{{{1}, {1}, 1, 0, SharedBytes(std::string(30'000, 't'))}};
  constexpr uint64_t kGroups = 20;
  for (uint64_t group = 1; group <= kGroups; ++group) f.log->append({group}, tail.front());
  uint64_t rewritten = 0;
  for (int round = 0; round < 100; ++round) {
    f.log->flush();
    f.machine.settle();
    for (const RangeId group : f.log->pinning_groups(0))
      rewritten += f.log->rewrite_tail(group, tail, EntryOrder::kAppended);
  }
  CHECK(rewritten <= kGroups);
}

TEST_CASE("a record larger than a segment gets a segment of its own") {
  LogFixture f;
  REQUIRE(f.open());
  f.entry(1, 1, "small");
  f.entry(1, 2, std::string(300'000, 'L'));
  f.entry(1, 3, "small");
  f.log->flush();
  f.machine.settle();
  CHECK(f.log->durable() == f.log->end());
  REQUIRE(f.open());
  CHECK(f.group(1).entries.size() == 3);
  CHECK(f.group(1).entries[1].payload.size() == 300'000);
}

TEST_CASE("a failed durable write is fatal once and nothing is retried", "[log-ack-before-sync]") {
  LogFixture f;
  FaultyFileSystem faulty(f.fs);
  REQUIRE(f.open(&faulty));
  f.entry(1, 1, "x");
  f.log->flush();
  faulty.set_policy({.fail = [](FileOp op, const std::string&) -> std::optional<Error> {
                       if (op == FileOp::kWriteDurable) return Error{ErrorCode::kIoError, "planned"};
                       return std::nullopt;
                     },
                     .after_read = nullptr});
  const LogPosition acknowledged = f.durable;
  f.entry(1, 2, "y");
  f.log->flush();
  REQUIRE(f.fatal);
  CHECK(f.durable == acknowledged);
  CHECK(f.fatal->code == ErrorCode::kIoError);
  CHECK(!f.log->has_room());
  const uint64_t writes = faulty.calls(FileOp::kWriteDurable);
  f.log->flush();
  f.log.reset();
  CHECK(faulty.calls(FileOp::kWriteDurable) == writes);
}

TEST_CASE("a disk without room to overwrite gets the whole batch again, once per room that is made") {
  LogFixture f;
  FaultyFileSystem faulty(f.fs);
  int room = 1, asked = 0;
  f.make_room = [&] { return ++asked, room-- > 0; };
  REQUIRE(f.open(&faulty));
  int refused = 1;
  faulty.set_policy({.fail = [&](FileOp op, const std::string&) -> std::optional<Error> {
                       if (op != FileOp::kWriteDurable || refused == 0) return std::nullopt;
                       --refused;
                       return Error{ErrorCode::kNoSpace, "planned"};
                     },
                     .after_read = nullptr});
  f.entry(1, 1, "kept");
  f.log->flush();
  CHECK(asked == 1);
  CHECK(!f.fatal);
  CHECK(f.log->durable() == f.log->end());

  refused = 2;
  f.entry(1, 2, "lost");
  f.log->flush();
  CHECK(asked == 2);
  REQUIRE(f.fatal);
  CHECK(f.fatal->code == ErrorCode::kNoSpace);
  faulty.set_policy({});
  REQUIRE(f.open());
  CHECK(payloads(f.group(1)) == "1:kept ");
}

TEST_CASE("a segment that the first batch was too large for may be named as the oldest, and stays as long as it is") {
  LogFixture f;
  REQUIRE(f.open());
  f.entry(1, 1, std::string(100 << 10, 'x'));
  f.log->flush();
  f.machine.settle();
  REQUIRE(f.durable == f.log->end());
  for (int life = 0; life < 3; ++life) {  // each ends before it has written anything
    f.fs.crash(f.machine.random, {.keep_data = 0, .keep_directory = 0});
    REQUIRE(f.open());
    CHECK(f.recovery.damage == "");
    CHECK(!f.recovery.suspect);
    CHECK(f.group(1).entries.size() == 1);
  }
}

TEST_CASE("log speed", "[.bench]") {
  struct NoDevice final : DurableWriter {
    void write(File&, uint64_t, std::string_view, Done done) override { done({}); }
  } no_device;
  LogFixture f;
  LogRecovery recovery;
  auto log = std::move(*SharedLog::open({.fs = &f.fs,
                                         .writer = &no_device,
                                         .background = &f.machine.background,
                                         .loop = &f.machine.loop,
                                         .clock = &f.machine.clock,
                                         .on_durable = nullptr,
                                         .on_fatal = nullptr},
                                        "/log/0", {}, &recovery));
  for (const size_t payload : {100, 4000}) {
    const SharedBytes bytes(std::string(payload, 'x'));
    const uint64_t count = 64'000'000 / (payload + 100);
    const uint64_t group = 1 + payload;
    const auto begin = std::chrono::steady_clock::now();
    for (uint64_t i = 1; i <= count; ++i) {
      log->append({group}, {{i}, {1}, 1, 1'700'000'000'000, bytes});
      if (i % 100 != 0) continue;
      log->flush();
      log->compact_to({group}, {{i - 1}, {1}, ""});
      while (!f.machine.background.idle() || !f.machine.loop.idle()) f.machine.step();
    }
    const double s = std::chrono::duration<double>(std::chrono::steady_clock::now() - begin).count();
    WARN(payload << " bytes: " << static_cast<double>(count * payload) / s / 1e6 << " MB/s, "
                 << s * 1e9 / static_cast<double>(count) << " ns a record, zero-filling included");
  }
}

TEST_CASE("the tombstone of an earlier replica never buries the entries of its successor") {
  LogFixture f;
  REQUIRE(f.open());
  f.log->create_group({1}, {1}, "first");
  f.log->tombstone_group({1}, {1});
  uint64_t index = 0;
  const auto write = [&] {
    f.entry(1, ++index, std::string(8 << 10, 'x'));
    if (index > 20) f.log->compact_to({1}, {{index - 20}, {1}, "config"});
    f.log->flush();
    f.machine.settle();
  };
  f.log->create_group({1}, {2}, "second");
  for (int round = 0; round < 20; ++round) {  // segments are freed, and their small records written again
    for (int i = 0; i < 5; ++i) write();
    REQUIRE(f.open());
    CHECK(f.group(1).entries.size() == std::min<uint64_t>(index, 20));
  }
}

}  // namespace cairn::storage
