// ACL LOG: the latest denials and failed logins of this node.
#pragma once

#include <deque>
#include <string>

#include "base/types.h"

namespace cairn::server {

class DenialLog {
 public:
  static constexpr size_t kEntriesMax = 128;
  struct Entry {
    std::string reason, context, object, user;
    std::string client;  // The client's line of CLIENT LIST.
    Instant at = 0;      // The time of the latest denial that this entry counts.
    uint64_t count = 1;
    // add() sets these two. They stay as they are when the entry counts a further denial.
    uint64_t id = 0;
    Instant first_at = 0;
  };

  void add(Entry entry);  // Equal denials within a minute share one entry.
  void clear() { entries_.clear(); }
  const std::deque<Entry>& entries() const { return entries_; }  // The newest entry comes first.

 private:
  std::deque<Entry> entries_;
  uint64_t next_id_ = 0;
};

}  // namespace cairn::server
