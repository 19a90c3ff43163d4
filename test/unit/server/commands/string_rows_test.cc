// Strings in chunks and patches answer as strings in one row do, and a command costs only the bytes that it touches.
#include <fmt/format.h>

#include <bit>
#include <catch2/catch.hpp>

#include "server/commands/bitmap/bit_count.h"
#include "server/commands/dump/rdb.h"
#include "server/commands/string/string_editor.h"
#include "test/support/command_lines.h"
#include "test/support/old_rows.h"

namespace cairn::server {
namespace {

using test::run_line;
using test::SessionHarness;

constexpr uint64_t kProductWholeBytes = 1U << 20U;

void use_product_sizes(SessionHarness& h) {
  h.sink.is_whole = true;
  h.sink.rows.whole_max = kProductWholeBytes;
  h.sink.rows.chunk_bytes = 64U << 10U;
}

// Returns the layouts of all strings in chunks, and checks that they own exactly the chunk rows that exist.
std::vector<StringLayout> audited_layouts(const SessionHarness& h) {
  std::vector<StringLayout> layouts;
  uint64_t rows = 0;
  for (const auto& [key, value] : h.sink.rows.rows()) {
    MetaRow meta;
    if (!sharding::is_meta_row(key)) {
      ++rows;
    } else if (decode_meta_row(value, meta) && meta.encoding == Encoding::kChunkedString) {
      const StringLayout& layout = layouts.emplace_back(StringLayout::decode(meta.payload).value());
      REQUIRE(std::exchange(rows, 0) == layout.chunks() + layout.patches);
    }
  }
  REQUIRE(rows == 0);
  return layouts;
}

std::vector<std::string> drawn_string_command(SeededRandom& random) {
  const uint64_t scale = uint64_t{4} << random.below(8);
  const auto key = [&] { return fmt::format("k{}", random.below(3)); };
  const auto number = [&](uint64_t end) { return std::to_string(random.below(end)); };
  std::string bytes(random.below(uint64_t{2} << random.below(9)), random.chance(0.5) ? '\0' : '\xff');
  for (char& byte : bytes) byte = random.chance(0.2) ? static_cast<char>(random.next()) : byte;
  constexpr std::array kOperators{"AND", "OR", "XOR", "ONE", "DIFF", "DIFF1", "ANDOR"};
  const std::vector<std::vector<std::string>> choices{
      {"SET", key(), bytes, "GET"},
      {"APPEND", key(), bytes},
      {"SETRANGE", key(), number(scale), bytes},
      {"SETBIT", key(), number(8 * scale), number(2)},
      {"BITFIELD", key(), "INCRBY", "i64", number(8 * scale), "-3", "GET", "u9", number(8 * scale)},
      {"GETRANGE", key(), number(scale), number(2 * scale)},
      {"GETBIT", key(), number(8 * scale)},
      {"BITCOUNT", key(), number(8 * scale), number(16 * scale), "BIT"},
      {"BITPOS", key(), number(2), number(8 * scale), number(16 * scale), "BIT"},
      {"BITOP", kOperators.at(random.below(kOperators.size())), key(), key(), key()},
      {"BITOP", "NOT", key(), key()},
      {"GETEX", key(), "EX", number(1000)},
      {"TTL", key()},
      {"DUMP", key()},
      {"COPY", key(), key(), "REPLACE"},
      {"RENAME", key(), key()},
      {"GETDEL", key()}};
  return choices[random.below(choices.size())];
}

void expect_same_reply(SessionHarness& split, SessionHarness& whole, const std::vector<std::string>& words) {
  INFO(words[0]);
  split.sink.rows.cool();
  REQUIRE(split(words) == whole(words));
  REQUIRE(run_line(split, "MGET k0 k1 k2") == run_line(whole, "MGET k0 k1 k2"));
}

TEST_CASE("strings in an older form answer as strings in one row do, and change alike") {
  const std::string file = GENERATE("strings-without-patches", "strings-without-overlays");
  SeededRandom random(1);
  for (int history = 0; history < 60; ++history) {
    SessionHarness whole, split;
    whole.sink.is_whole = split.sink.is_whole = split.sink.rows.cold = true;
    split.sink.rows.whole_max = 128;
    split.sink.rows.chunk_bytes = 32;
    test::load_old_rows(split, file);
    whole({"MSET", "k0", std::string(100, 'a'), "k1", std::string(300, 'b')});
    for (const char* line :
         {"SETRANGE k1 60 changed", "APPEND k1 more", "SETBIT k2 1000 1", "SETBIT k2 1500 1", "SETBIT k2 3 1"})
      run_line(whole, line);
    REQUIRE(std::ranges::none_of(audited_layouts(split), &StringLayout::has_overlays));
    for (int step = 0; step < 15; ++step) {
      expect_same_reply(split, whole, drawn_string_command(random));
      audited_layouts(split);
    }
  }
}

TEST_CASE("strings answer alike in every form") {
  SessionHarness whole, split;
  whole.sink.is_whole = split.sink.is_whole = split.sink.rows.cold = true;
  split.sink.rows.whole_max = GENERATE(20U, 128U);
  split.sink.rows.chunk_bytes = GENERATE(7U, 32U);
  SeededRandom random(split.sink.rows.whole_max + split.sink.rows.chunk_bytes);
  size_t patched = 0, apart = 0;
  for (int step = 0; step < 3000; ++step) {
    INFO(step);
    expect_same_reply(split, whole, drawn_string_command(random));
    for (const StringLayout& layout : audited_layouts(split)) {
      patched += layout.patched();
      apart += !layout.patched() && layout.length <= split.sink.rows.whole_max;
    }
  }
  CHECK(patched > 100);
  CHECK(apart > 100);
}

TEST_CASE("a command on a few bytes reads and logs a bounded number of them, whatever the size of the value") {
  constexpr size_t kMeta = 200, kPatch = 2300, kChunk = 66'000;
  struct Bound {
    const char* line;
    size_t read, logged;
  };
  const size_t size = GENERATE(16'385U, 200'000U, 1'048'576U, 3'000'000U);
  SessionHarness h;
  use_product_sizes(h);
  for (const Bound& bound : std::initializer_list<Bound>{{"EXISTS k", kMeta, 0},
                                                         {"TYPE k", kMeta, 0},
                                                         {"TTL k", kMeta, 0},
                                                         {"STRLEN k", kMeta, 0},
                                                         {"OBJECT ENCODING k", kMeta, 0},
                                                         {"MEMORY USAGE k", kMeta, 0},
                                                         {"SETNX k v", kMeta, 0},
                                                         {"EXPIRE k 100", kMeta, kMeta},
                                                         {"PERSIST k", kMeta, kMeta},
                                                         {"SET k v", kMeta, kMeta},
                                                         {"DEL k", kMeta, kMeta},
                                                         {"GETEX k EX 100", size + kMeta, kMeta},
                                                         {"GETBIT k 99999", kChunk, 0},
                                                         {"GETRANGE k 9000 9010", kChunk, 0},
                                                         {"BITCOUNT k 9000 9010", kChunk, 0},
                                                         {"BITPOS k 1", kChunk, 0},
                                                         {"BITFIELD_RO k GET u8 99999", kChunk, 0},
                                                         {"SETBIT k 80000 1", kChunk, kPatch},
                                                         {"SETBIT k 4294967295 1", kMeta, kPatch},
                                                         {"SETRANGE k 9000 abc", kChunk, kPatch},
                                                         {"APPEND k abc", kChunk, kPatch},
                                                         {"BITFIELD k INCRBY u8 99999 1", kChunk, kPatch}}) {
    INFO(bound.line << " in " << size << " bytes");
    h({"SET", "k", std::string(size, 'x'), "EX", "1000"});
    CHECK(!run_line(h, bound.line).starts_with('-'));
    CHECK(h.sink.rows.read_bytes <= bound.read);
    CHECK(h.sink.rows.effect_bytes <= bound.logged);
  }
}

TEST_CASE("a medium string moves out of its meta row once, and its deletion writes no prefix tombstone") {
  SessionHarness h;
  use_product_sizes(h);
  h({"SET", "k", std::string(4097, 'x')});
  CHECK(audited_layouts(h).empty());
  run_line(h, "EXPIRE k 100");
  run_line(h, "EXPIRE k 200");
  CHECK(h.sink.rows.effect_bytes < 200);
  const uint64_t version = audited_layouts(h).at(0).version;
  run_line(h, "APPEND k more");
  for (const size_t size : {kProductWholeBytes, size_t{20'000}}) {
    h({"SET", "k", std::string(size, 'y')});
    CHECK(audited_layouts(h).at(0).version == version);
  }
  run_line(h, "DEL k");
  CHECK(h.sink.rows.rows().empty());
  CHECK(h.sink.rows.removed_prefixes == 0);
}

TEST_CASE("a bitmap of 512 MiB stays sparse, and commands that need all of it change nothing") {
  SessionHarness h;
  use_product_sizes(h);
  for (const char* line : {"SETBIT k 4294967295 1", "COPY k l", "SETBIT l 9 1", "BITOP XOR m k l", "RENAME m n"})
    run_line(h, line);
  CHECK(run_line(h, "BITCOUNT n") == ":1\r\n");
  CHECK(run_line(h, "BITPOS k 1") == ":4294967295\r\n");
  CHECK(test::work_of(h, "BITCOUNT k") < 100);
  CHECK(run_line(h, "MEMORY USAGE k").size() == std::string_view(":100\r\n").size());
  CHECK(h.sink.rows.rows().size() == 7);
  run_line(h, "RPUSH names k");
  auto before = h.sink.rows.rows();
  for (const char* line : {"GET k", "MGET none k", "GETDEL k", "GETSET k v", "GETEX k EX 5", "SET k v GET", "DIGEST k",
                           "GETRANGE k 0 267386880"})
    CHECK(run_line(h, line) == fmt::format("-{}\r\n", kTooLongToRead));
  for (const char* line : {"APPEND k v", "SETRANGE k 536870912 v", "INCR k", "INCRBYFLOAT k 1", "PFADD k v", "LCS k l",
                           "SORT names BY nosort GET * STORE l"})
    CHECK(run_line(h, line).starts_with('-'));
  CHECK(h.sink.rows.rows() == before);
  constexpr size_t kHalf = size_t{2048} * 10'500;  // Dense patches cannot be packed.
  for (const size_t offset : {size_t{0}, kHalf}) h({"SETRANGE", "k", std::to_string(offset), std::string(kHalf, 'x')});
  before = h.sink.rows.rows();
  std::string scattered = "BITFIELD k";
  for (uint64_t patch = 0; patch < 21'000; ++patch) scattered += fmt::format(" SET u8 #{} 1", 2048 * patch);
  CHECK(run_line(h, scattered) == fmt::format("-{}\r\n", kTooManyPatches));
  CHECK((h.sink.rows.rows() == before));
}

TEST_CASE("a packed patch has the documented bytes, and round-trips") {
  using namespace std::string_literals;
  CHECK(pack_patch("\0\0\0\0\0ab\0c\0\0\0\0d\0\0"s) == "\5\4ab\0c\4\1d\0"s);
  CHECK(pack_patch("a\0b\0"s) == "a\0b"s);
  std::string plain;
  for (const std::string& malformed : {"\5\11ab\0"s, "\77\2ab\0"s, "\5\0"s}) CHECK(!unpack_patch(malformed, 64, plain));
  SeededRandom random(3);
  for (int i = 0; i < 2000; ++i) {
    std::string bytes(random.below(300), '\0');
    const double density = static_cast<double>(random.below(100)) / 100;
    for (char& byte : bytes) byte = random.chance(density) ? static_cast<char>(random.next()) : '\0';
    REQUIRE(unpack_patch(pack_patch(bytes), bytes.size(), plain));
    REQUIRE(plain == without_trailing_zeros(bytes));
  }
}

TEST_CASE("BITOP of long bitmaps sets the bits that it sets in short ones") {
  constexpr uint64_t kSpread = 40'009;  // Bit N of a short bitmap is bit N times this of its long twin.
  SessionHarness h;
  use_product_sizes(h);
  SeededRandom random(4);
  std::string long_fields, short_fields;
  for (uint64_t bit = 0; bit < 8000; bit += 20) {
    for (const char key : {'a', 'b', 'c'}) {
      const uint64_t value = random.below(2);
      run_line(h, fmt::format("SETBIT long{} {} {}", key, bit * kSpread, value));
      run_line(h, fmt::format("SETBIT short{} {} {}", key, bit, value));
    }
    long_fields += fmt::format(" GET u1 {}", bit * kSpread);
    short_fields += fmt::format(" GET u1 {}", bit);
  }
  for (const char* operation : {"AND", "OR", "XOR", "ONE", "DIFF", "DIFF1", "ANDOR"}) {
    for (const char* keys : {"{0}a {0}b {0}c", "{0}a {0}b {0}b", "{0}a none"}) {
      INFO(operation << " " << keys);
      CHECK(run_line(h, fmt::format("BITOP {} long {}", operation, fmt::format(fmt::runtime(keys), "long"))) ==
            run_line(h, "STRLEN longa"));
      run_line(h, fmt::format("BITOP {} short {}", operation, fmt::format(fmt::runtime(keys), "short")));
      CHECK(run_line(h, "BITFIELD_RO long" + long_fields) == run_line(h, "BITFIELD_RO short" + short_fields));
      CHECK(run_line(h, "BITCOUNT long") == run_line(h, "BITCOUNT short"));
    }
  }
  audited_layouts(h);
}

TEST_CASE("long bitmaps whose patches are not packed answer and change as those with packed patches do") {
  SessionHarness older, present;
  use_product_sizes(older);
  use_product_sizes(present);
  test::load_old_rows(older, "bitmaps-with-plain-patches");
  for (const char* line : {"SETBIT longa 320072000 1", "SETBIT longa 800180 1", "SETBIT longb 320072000 1",
                           "SETBIT longb 1600360 1", "BITOP OR longc longa longb"})
    run_line(present, line);
  const auto has_plain_patch = [](const auto& row) { return row.second.size() > 1000; };
  CHECK(std::ranges::any_of(older.sink.rows.rows(), has_plain_patch));
  CHECK(std::ranges::none_of(present.sink.rows.rows(), has_plain_patch));
  CHECK(run_line(older, "BITCOUNT longc") == ":3\r\n");
  for (const char* line : {"DUMP longc", "BITPOS longb 1", "BITOP XOR x longa longb", "DUMP x", "SETBIT longa 800181 1",
                           "SETBIT longa 800180 0", "SETBIT longc 1600360 0", "DUMP longa", "DUMP longc"}) {
    INFO(line);
    CHECK((run_line(older, line) == run_line(present, line)));
  }
  audited_layouts(older);
}

TEST_CASE("scattered bits take a few bytes each, and none when they are cleared") {
  SessionHarness h;
  use_product_sizes(h);
  const auto set_all = [&h](int bit) {
    std::string line = "BITFIELD k";
    for (uint64_t patch = 0; patch < 21'000; ++patch)
      line += fmt::format(" SET u1 {} {}", (16'384 * patch) + 16'000, bit);
    CHECK(run_line(h, line).starts_with("*21000\r\n"));
  };
  set_all(1);
  CHECK(audited_layouts(h).at(0).tail_bytes == 5 * 21'000);
  CHECK(run_line(h, "BITCOUNT k") == ":21000\r\n");
  set_all(0);
  CHECK(h.sink.rows.rows().size() == 1);
  CHECK(audited_layouts(h).at(0).tail_bytes == 0);
  CHECK(run_line(h, "BITOP OR l k") == run_line(h, "STRLEN k"));
}

TEST_CASE("RESTORE takes the DUMP of a long bitmap, and rejects one that is cut short or too long") {
  SessionHarness h;
  use_product_sizes(h);
  h({"SET", "k", std::string(20'000, 'x') + "abcabc"});
  run_line(h, "SETBIT k 300000000 1");
  const std::string reply = run_line(h, "DUMP k");
  const std::string dump = reply.substr(reply.find('\n') + 1, reply.size() - reply.find('\n') - 3);
  CHECK(dump.size() < 500'000);
  CHECK(h({"RESTORE", "l", "0", dump}) == "+OK\r\n");
  CHECK((run_line(h, "GET l") == run_line(h, "GET k")));
  const auto restore_with_length = [&](uint64_t length, std::string_view compressed) {
    std::string payload("\0\xc3", 2);
    rdb::put_length(payload, compressed.size());
    rdb::put_length(payload, length);
    rdb::append_version_and_crc_footer(payload += compressed, 9);
    return h({"RESTORE", "m", "0", payload});
  };
  const std::string_view compressed = std::string_view(dump).substr(12, dump.size() - 22);
  for (const uint64_t length : {37'500'000U, 37'500'002U, 536'870'913U})
    CHECK(restore_with_length(length, compressed).starts_with("-ERR Bad data format"));
  CHECK(restore_with_length(37'500'001, "\xe0\xff\x05").starts_with("-ERR Bad data format"));
  CHECK(restore_with_length(37'500'001, compressed) == "+OK\r\n");
}

TEST_CASE("a lost chunk or patch is an error, and does not read as zeros") {
  SessionHarness h;
  use_product_sizes(h);
  h({"SET", "k", std::string(100'000, 'x')});
  run_line(h, "SETRANGE k 5000 y");
  h.sink.rows.remove(std::string(std::next(h.sink.rows.rows().begin(), GENERATE(0, 1, 2))->first));
  CHECK(run_line(h, "GET k") == fmt::format("-{}\r\n", kCorruptRow));
}

TEST_CASE("the meta row of a patched string has the documented bytes") {
  using namespace std::string_literals;
  std::string row;
  StringLayout{.version = 7, .length = 9, .chunk_bytes = 4, .base_length = 5, .patch_bytes = 2, .patches = 3}
      .append_meta_row(row, 0);
  CHECK(row == "\4\0\7\0\0\0\0\0\0\0\11\0\0\0\0\0\0\0\4\0\0\0\1\5\0\0\0\2\0\0\0\3\0\0\0"s);
  MetaRow meta;
  CHECK(decode_meta_row(row, meta));
  CHECK(!decode_meta_row(row + 'x', meta));
  for (const size_t at : {17U, 22U, 23U, 27U}) CHECK(!decode_meta_row(std::string(row).replace(at, 1, "\13"), meta));
}

TEST_CASE("PFCOUNT of a dense sketch reads only the meta row, which follows every change") {
  SessionHarness h;
  use_product_sizes(h);
  h.sink.rows.cold = true;
  const auto add = [&](const char* key, int first, int count) {
    std::vector<std::string> words{"PFADD", key};
    for (int i = first; i < first + count; ++i) words.push_back(std::to_string(i));
    h.sink.rows.cool();
    h(words);
  };
  test::load_old_rows(h, "sketch-without-histogram");  // It has the numbers below 3000.
  CHECK(run_line(h, "PFCOUNT k") == ":3004\r\n");
  CHECK(audited_layouts(h).at(0).histogram.empty());
  add("other", 50'000, 4000);
  int next = 3000;
  for (const char* line :
       {"PING", "EXPIRE k 100", "PFMERGE k other", "SETRANGE k 5000 AAAAAAAAAAAA", "RENAME other k"}) {
    INFO(line);
    run_line(h, line);
    CHECK(run_line(h, "PFCOUNT k") == run_line(h, "PFCOUNT k none"));
    add("k", next += 5, 5);
    const std::string from_registers = run_line(h, "PFCOUNT k none");
    CHECK(run_line(h, "PFCOUNT k") == from_registers);
    CHECK(h.sink.rows.read_bytes < 200);
  }
}

TEST_CASE("the fast and the portable bit count agree for every length") {
  SeededRandom random(6);
  std::string bytes = "x";
  for (uint64_t expected = 0; bytes.size() < 2200;) {
    const std::string_view unaligned = std::string_view(bytes).substr(1);
    REQUIRE(count_set_bits(unaligned) == expected);
    REQUIRE(count_set_bits_portably(unaligned) == expected);
    bytes += static_cast<char>(random.next());
    expected += static_cast<uint64_t>(std::popcount(static_cast<uint8_t>(bytes.back())));
  }
  CHECK(count_set_bits(std::string(100'000, '\xff')) == 800'000);
}

}  // namespace
}  // namespace cairn::server
