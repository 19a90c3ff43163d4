// WAIT and WAITAOF: connections that wait until enough followers have their writes on disk.
#pragma once

#include <map>
#include <memory>
#include <vector>

#include "server/cluster/clients/blocked_clients.h"

namespace cairn::server {

// It asks the leaders until their followers have what was committed when the wait began, or all that was in the log
// then if the writes were answered early. Thread safety: on the range loop.
class CopyWaits {
 public:
  using Places = std::vector<std::pair<KeyPlace, std::string>>;
  CopyWaits(const Loop& loop, RangeRouter& range_router) : loop_(loop), range_router_(range_router) {}

  // The reply goes to `target`, never inside these calls. `ranges` is not empty.
  // `ranges`: a place in each, with its key if that counts.
  void add(const ReplyTarget& target, const CopyRequest& request, const Places& ranges);
  bool unblock(uint64_t session, Unblock reason);

 private:
  struct Range {
    KeyPlace place;
    std::string key;
    RangeId id;
    LogIndex wanted;  // 0: its leader has not answered yet
    int64_t followers = 0;
    bool committed = true;
  };
  struct Waiting {
    ReplyTarget target;
    CopyRequest request;
    Instant deadline = kNever;
    std::vector<Range> ranges;
    size_t asked = 0;
    Duration pause = kMillisecond;

    int64_t followers() const;
    bool committed() const;
  };
  void poll(const std::shared_ptr<Waiting>& waiting);
  void heard(Waiting& waiting, size_t number, std::string_view reply);
  void after(Duration delay, const std::shared_ptr<Waiting>& waiting, std::optional<Unblock> end = {});
  void finish(const Waiting& waiting, Unblock reason);

  const Loop& loop_;
  RangeRouter& range_router_;
  std::map<uint64_t, std::shared_ptr<Waiting>> waiting_;  // by session
};

}  // namespace cairn::server
