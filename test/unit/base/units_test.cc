#include "base/units.h"

#include <catch2/catch.hpp>

using namespace cairn;

TEST_CASE("sizes") {
  CHECK(parse_bytes("0") == Result<uint64_t>(0));
  CHECK(parse_bytes("512") == Result<uint64_t>(512));
  CHECK(parse_bytes("8MiB") == Result<uint64_t>(8u << 20));
  CHECK(parse_bytes("512 KiB") == Result<uint64_t>(512u << 10));
  CHECK(parse_bytes("1g") == Result<uint64_t>(1u << 30));
  CHECK(parse_bytes("3tib") == Result<uint64_t>(3ull << 40));
  CHECK(parse_bytes("7b") == Result<uint64_t>(7));
  for (const char* bad : {"", "MiB", "-1", "1.5g", "1x", "99999999999999999999", "16777216tib"}) {
    INFO(bad);
    CHECK_FALSE(parse_bytes(bad));
  }
}

TEST_CASE("durations") {
  CHECK(parse_duration("5s") == Result<Duration>(5 * kSecond));
  CHECK(parse_duration("200ms") == Result<Duration>(200 * kMillisecond));
  CHECK(parse_duration("50us") == Result<Duration>(50 * kMicrosecond));
  CHECK(parse_duration("2m") == Result<Duration>(120 * kSecond));
  CHECK(parse_duration("1h") == Result<Duration>(3600 * kSecond));
  CHECK(parse_duration("0") == Result<Duration>(0));
  CHECK(parse_duration("5 s") == Result<Duration>(5 * kSecond));
  for (const char* bad : {"", "5", "s", "-1s", "1.5s", "1x", "99999999999999h"}) {
    INFO(bad);
    CHECK_FALSE(parse_duration(bad));
  }
}

TEST_CASE("durations in nanoseconds and in milliseconds have the same units") {
  for (const auto& [text, ms] : {std::pair<const char*, uint64_t>{"3000us", 3},
                                 {"7ms", 7},
                                 {"5 s", 5000},
                                 {"2m", 120'000},
                                 {"1h", 3'600'000},
                                 {"30d", 2'592'000'000},
                                 {"2w", 1'209'600'000},
                                 {"1y", 31'536'000'000}}) {
    INFO(text);
    CHECK(parse_duration_ms(text) == Result<uint64_t>(ms));
    CHECK(parse_duration(text) == Result<Duration>(ms * kMillisecond));
  }
  CHECK(parse_duration_ms("1500us").error().message == "not a whole number of milliseconds");
  CHECK(parse_duration("1000y").error().message == "too large");
  CHECK(parse_duration_ms("1000y") == Result<uint64_t>(31'536'000'000'000));
}

TEST_CASE("sizes and durations are written in the largest unit that is exact") {
  CHECK(format_duration_ms(*parse_duration_ms("2w")) == "14d");
  CHECK(format_duration_ms(90'000) == "90s");
  CHECK(format_duration(*parse_duration("2d")) == "48h");
  for (const char* text : {"0", "1025", "1536KiB", "8MiB", "2048TiB"}) CHECK(format_bytes(*parse_bytes(text)) == text);
}

TEST_CASE("a size for a reader is rounded") {
  CHECK(size_text(1023) == "1023 B");
  CHECK(size_text(3U << 19) == "1.5 MiB");
  CHECK(size_text(UINT64_MAX) == "16.0 EiB");
}
