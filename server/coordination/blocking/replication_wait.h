// WAIT and WAITAOF: a connection waits until enough followers have its writes on disk.
#pragma once

#include <vector>

#include "server/coordination/blocking/blocked_connections.h"

namespace cairn::server {

// Each attempt asks the leaders how far their followers are. The followers must have what was committed when the wait
// began.
// If the writes were acknowledged before their commit, the followers must have all that was in the log then.
class ReplicationWait final : public BlockedCommand {
 public:
  // Each entry identifies a range by a keyspace and a slot, and in an ordered keyspace also by a key.
  using Places = std::vector<std::pair<KeyPlace, std::string>>;
  // Requires: `ranges` is not empty. The reply is never sent from inside
  // BlockedConnections::add_and_start_first_attempt().
  ReplicationWait(BlockedConnections& table, const ReplyTarget& target, const CopyRequest& request,
                  const Places& ranges);

 private:
  struct Range {
    KeyPlace place;
    std::string key;
    RangeId id;
    LogIndex wanted;  // The log index that the followers must reach. It is 0 until the leader has answered.
    int64_t followers = 0;
    bool committed = true;
  };
  void start_next_attempt() override;
  void record_status_and_reply_if_done(Range& range, std::string_view reply);
  void reply_with_replica_count();
  int64_t followers() const { return std::ranges::min_element(ranges_, {}, &Range::followers)->followers; }
  bool committed() const { return std::ranges::all_of(ranges_, &Range::committed); }

  CopyRequest request_;
  std::vector<Range> ranges_;
  size_t unanswered_ = 0;
  Duration pause_ = 0;
};

}  // namespace cairn::server
