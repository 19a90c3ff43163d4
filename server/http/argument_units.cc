#include "server/http/argument_units.h"

#include "base/assert.h"
#include "base/units.h"

namespace cairn::server {

bool has_unit(std::string_view name) {
  return name.ends_with("bytes") || name.ends_with("_ms") || name.ends_with("seconds") ||
         (name.ends_with("_s") && !name.ends_with("per_s"));
}

Result<uint64_t> number_in_unit_of(std::string_view name, std::string_view text) {
  CAIRN_ASSERT(has_unit(name));
  if (name.ends_with("bytes")) {
    const Result<uint64_t> bytes = parse_bytes(text);
    if (bytes) return *bytes;
    return Error{ErrorCode::kInvalidArgument, "is neither a whole number nor a size such as 100MiB"};
  }
  const auto ms = parse_duration_ms(text);
  if (!ms) return Error{ErrorCode::kInvalidArgument, "is neither a whole number nor a length of time such as 30s"};
  if (name.ends_with("_ms")) return *ms;
  if (*ms % 1000 != 0) return Error{ErrorCode::kInvalidArgument, "is not a whole number of seconds"};
  return *ms / 1000;
}

}  // namespace cairn::server
