// Makes the binary form of a value out of the events of a parser.
#pragma once

#include <boost/container/small_vector.hpp>
#include <string>
#include <string_view>

#include "server/commands/json/value.h"

namespace cairn::server::json {

// A value that has come from outside. No part of it is split.
struct Parsed {
  std::string bytes;
  size_t depth = 0;  // The most arrays and objects within each other.

  Value value() const { return decode_json_value(bytes); }
};

// The caller keeps to the grammar, calls add_member_name() before each member of an object, and gives only valid UTF-8.
// If an object has a name twice, the last value takes the place of the first.
class Builder {
 public:
  explicit Builder(size_t expected_bytes = 0) { built_.bytes.reserve(expected_bytes); }

  void null() { put_u8(begin_value(), static_cast<uint8_t>(Kind::kNull)); }
  void boolean(bool truth) { put_u8(begin_value(), static_cast<uint8_t>(truth ? Kind::kTrue : Kind::kFalse)); }
  void whole(Whole number) { put_json_integer(begin_value(), number); }
  void real(double number) { put_double(begin_value(), number); }
  void string(std::string_view text) { put_string(begin_value(), text); }
  void add_member_name(std::string_view text);
  [[nodiscard]] bool begin_container(Kind container);  // False: the value would be deeper than kDepthMax.
  void end_container();

  size_t size() const { return built_.bytes.size(); }
  Parsed finish();  // Requires: one value is complete.

 private:
  struct Open {
    size_t start = 0;  // The offset of the container's first byte.
    uint64_t count = 0;
  };

  std::string& begin_value() {
    if (!open_.empty()) ++open_.back().count;
    return built_.bytes;
  }
  bool pop_names_and_detect_duplicates(uint64_t count);
  uint64_t merge_duplicate_members(size_t content_at);

  Parsed built_;
  boost::container::small_vector<Open, 16> open_;
  boost::container::small_vector<uint64_t, 64> name_hashes_;  // The hashes of the names in all open objects.
};

}  // namespace cairn::server::json
