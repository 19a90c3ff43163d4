// The scripts of a range that have left the loop, and which keys were written while they ran. Pure.
#pragma once

#include <map>
#include <string_view>
#include <vector>

#include "base/checksum.h"
#include "base/types.h"
#include "sharding/key_encoding.h"
#include "storage/rows/write_batch.h"

namespace cairn::server {

// Keys share the places of a table. So a key may seem written although it was not: its script then runs once more, and
// holds the key meanwhile.
class LongScripts {
 public:
  struct Script {
    Instant began = 0;      // its first run in the background
    Instant run_began = 0;  // its present one
    uint64_t moment = 0;    // of that one
    bool named = false;     // in the log
  };

  bool empty() const { return scripts_.empty(); }
  std::map<uint64_t, Script>& all() { return scripts_; }  // by the id of the waiting command
  size_t size() const { return scripts_.size(); }

  void begin_run(uint64_t id, Instant now) {
    written_.resize(kPlaces);
    Script& script = scripts_.try_emplace(id, Script{.began = now}).first->second;
    script.run_began = now;
    script.moment = ++moment_;
  }
  void end(uint64_t id) {
    if (scripts_.erase(id) != 0 && scripts_.empty()) *this = {};
  }

  void changed(std::string_view operations) {
    storage::BatchReader reader(operations);
    for (storage::Op op; !empty() && reader.next(op);) written_[place_of(sharding::key_prefix_of(op.key))] = moment_;
  }
  bool changed_in_run(uint64_t id, std::string_view key_prefix) const {
    return written_[place_of(key_prefix)] >= scripts_.at(id).moment;
  }

 private:
  static constexpr size_t kPlaces = 1u << 16;
  static size_t place_of(std::string_view key_prefix) {
    return hash64(sharding::in_first_database(key_prefix)) % kPlaces;
  }

  std::map<uint64_t, Script> scripts_;
  std::vector<uint64_t> written_;  // the last moment of a write
  uint64_t moment_ = 0;
};

}  // namespace cairn::server
