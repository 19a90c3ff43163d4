// The work that a search may do on one document, or for one reply.
#pragma once

#include <cstdint>
#include <string_view>

namespace cairn::server::search {

inline constexpr uint64_t kDocumentWorkMax = 500'000, kReplyWorkMax = 100'000'000;

// Work is counted in units of about 0.1 us. It is not timed, so every node comes to the same verdict.
struct Work {
  uint64_t limit = kDocumentWorkMax, done = 0;
  std::string_view failure = {};  // The error for the reply, or empty.

  bool ok() const { return failure.empty(); }
  bool add(uint64_t units, uint64_t bytes = 0) {
    done += units + bytes / 32;
    if (done > limit && ok()) failure = "ERR the query takes too much work; use fewer clauses or steps on large values";
    return ok();
  }
  // Counts work that has a bound of its own, and so does not use up the limit.
  void add_free(uint64_t units, uint64_t bytes = 0) {
    limit += units + bytes / 32;
    add(units, bytes);
  }
};

}  // namespace cairn::server::search
