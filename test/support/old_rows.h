// Rows in stored forms that today's code reads, but no longer writes (test/data/golden/old-rows).
#pragma once

#include <catch2/catch.hpp>
#include <fstream>
#include <string>

#include "base/text.h"
#include "test/support/session_harness.h"
#include "test/support/source_tree.h"

namespace cairn::test {

inline MemoryRows::Rows read_old_rows(const std::string& name) {
  const auto bytes_of = [](const std::string& hex) { return hex == "-" ? std::string() : from_hex(hex).value(); };
  MemoryRows::Rows rows;
  std::ifstream file(in_source_tree("test/data/golden/old-rows/" + name + ".txt"));
  std::string key, rest, value;
  for (size_t shared = 0; file >> shared >> rest >> value;) {
    key = key.substr(0, shared) + bytes_of(rest);
    rows.emplace(key, bytes_of(value));
  }
  REQUIRE((file.eof() && !rows.empty()));
  return rows;
}

inline void load_old_rows(SessionHarness& h, const std::string& name) {
  constexpr uint64_t kAboveStoredVersions = 1000;
  for (const auto& [key, value] : read_old_rows(name)) h.sink.rows.put(key, value);
  h.sink.rows.set_version_counter(kAboveStoredVersions);
}

}  // namespace cairn::test
