// Notes in a trace what one evaluation of the traced command meets in storage.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/trace_id.h"
#include "base/types.h"
#include "storage/version/lookup.h"

namespace cairn::storage {
class Tablet;
}

namespace cairn::server {

class TraceRecorder;
struct CommandCall;

class TracedReads {
 public:
  static constexpr uint32_t kReadsMax = 4;  // Further lookups and scans of one evaluation are not explained.

  // Notes that the evaluation begins. Requires: the call is traced.
  void begin(TraceRecorder& recorder, RangeId range, const CommandCall& call);
  // Appends the keys of all rows that the next evaluation looks up to `row_keys`, whether or not its call is traced.
  void list_lookups(std::vector<std::string>& row_keys) {
    looked_up_ = &row_keys;
    explains_ = true;
  }
  void end() {
    if (explains_) *this = {};
  }
  bool explains() const { return explains_; }

  // These functions require explains(). A row that was `fetched` has been explained before, when it was missed.
  storage::Lookup get(storage::Tablet& tablet, std::string_view row_key, uint64_t hash, bool fetched);
  void scan(const storage::Tablet& tablet);

 private:
  TraceRecorder* recorder_ = nullptr;
  RangeId range_;
  TraceId trace_ = 0;
  uint32_t reads_left_ = 0;
  bool explains_ = false;
  std::vector<std::string>* looked_up_ = nullptr;
};

}  // namespace cairn::server
