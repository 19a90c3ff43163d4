// The data of a Redis module in RDB. It is a sequence of parts, and each begins with a mark that tells its kind. So
// data of any layout can be skipped.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "server/commands/dump/rdb.h"
#include "server/commands/dump/rdb_input.h"

namespace cairn::server::rdb {

inline constexpr std::string_view kModuleData = "data of the module type ";

// Returns what a value with this module id is, if Cairn cannot read it. Empty: it is a JSON document or a time series
// in a known version.
std::string describe_module_if_unsupported(uint64_t id);

// Reads the parts that follow a module's id. After a part of an unexpected kind, every read gives zero or nothing.
class ModuleParts {
 public:
  explicit ModuleParts(Input& in, Admit admit = {}) : in_(in), admit_(std::move(admit)) { read_next_opcode(); }

  bool ok() const { return fits_ && in_.ok(); }
  bool need(bool condition) { return (fits_ = fits_ && condition) && in_.ok(); }
  ModuleMark next() const { return ok() ? mark_ : kModuleEnd; }  // The kind of the next part.

  uint64_t read_integer();
  double read_double();
  std::string read_string();
  void skip_next_value();  // Skips the next part, of any kind.
  // Reads up to the end of the module's data. True: every part was as expected, and none was left.
  bool expect_end_and_skip_remainder();

 private:
  void read_next_opcode();

  Input& in_;
  const Admit admit_;
  ModuleMark mark_ = kModuleEnd;
  bool fits_ = true;
};

}  // namespace cairn::server::rdb
