// Tracks which entries of a stream its consumer groups still refer to, for the options KEEPREF, DELREF and ACKED.
#pragma once

#include <deque>
#include <optional>
#include <string>
#include <vector>

#include "server/commands/stream/group_rows.h"

namespace cairn::server {

enum class OnReference : uint8_t {
  kKeep,    // The entry goes, and its deliveries stay pending.
  kDelete,  // Its deliveries go with it.
  kSpare,   // The entry stays until every group has read and acknowledged it.
};
std::optional<OnReference> parse_reference_policy(const Call& call, size_t at);

class StreamEntryReferences {
 public:
  // With the rule kKeep, the constructor reads no group.
  StreamEntryReferences(Stream& stream, OnReference rule);

  Group* find_group(std::string_view name);  // Null: there is no such group.
  // The rule is applied to an entry that is about to go. False: the entry has to stay.
  bool try_release_for_deletion(StreamId id);
  // try_release_for_deletion() refuses every id above this one.
  StreamId highest_released() const { return highest_released_; }
  // Only groups that have lost deliveries are written. The stream needs its own save() afterwards.
  bool save_changed_groups();

 private:
  struct Member {
    Member(Stream& stream, std::string_view group_name)
        : name(group_name), group(stream, name), pending_before(group.pending().count) {}
    std::string name;
    Group group;
    uint64_t pending_before;
  };

  Stream& stream_;
  OnReference rule_;
  std::deque<Member> members_;
  StreamId highest_released_ = kHighestId;
};

}  // namespace cairn::server
