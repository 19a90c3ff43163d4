// What the replicas of this node had at the marks of cuts.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>

#include "base/result.h"
#include "server/cluster/state/shard_part.h"

namespace cairn::storage {
class TabletImage;
}

namespace cairn::server {

class Convergent;
class Directory;
class Ranges;
class Replica;

inline constexpr Duration kCutLease = 30 * kSecond;

// It keeps them in memory only. Thread safety: on the range loop.
class CutImages : ShardPart {
 public:
  using Image = std::shared_ptr<const storage::TabletImage>;
  using Opened = std::function<void(Result<Image>)>;
  CutImages(const ShardPart& part, const Ranges& ranges, Convergent& convergent)
      : ShardPart(part), ranges_(ranges), convergent_(convergent) {}

  void marked(Replica& replica, uint64_t cut);
  void copy(uint64_t cut, RangeId convergent, Opened done);  // It keeps the replica here as it is now, with the mark 0.
  void keep(uint64_t cut);
  void release(uint64_t cut) { held_.erase(cut); }
  void tick(bool has_room);

  // Cuts describes these.
  void open(uint64_t cut, RangeId range, LogIndex mark, Opened done);
  std::shared_ptr<const Directory> directory(uint64_t cut, LogIndex mark) const;

 private:
  struct Part {
    std::optional<Result<Image>> image;  // none: the flush is under way
    std::shared_ptr<const Directory> directory;
  };
  struct Held {
    Instant lease_end = 0;
    std::map<std::pair<RangeId, LogIndex>, std::shared_ptr<Part>> parts;  // A step that is sent again may mark twice.
  };
  void hold(Replica& replica, uint64_t cut, LogIndex mark);
  const Part* find(uint64_t cut, RangeId range, LogIndex mark) const;

  const Ranges& ranges_;
  Convergent& convergent_;
  std::map<uint64_t, Held> held_;
};

}  // namespace cairn::server
