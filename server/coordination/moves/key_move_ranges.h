// Sends the reads and writes of a key move to the leaders of its ranges (docs/design/key-moves.md).
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "base/lifetime.h"
#include "server/cluster/state/data_plane_part.h"
#include "server/cluster/state/key_move.h"
#include "server/commands/key_move/key_move_commands.h"

namespace cairn::server {

class RangeRouter;

// One object serves one epoch of a job. No callback runs inside the call that it was given to, or after the object is
// destroyed. Thread safety: on the range loop.
class KeyMoveRanges : public DataPlanePart {
 public:
  using ReadDone = std::function<void(Result<KeyMoveReply>)>;
  // It gets an error reply, or an empty text. Of several errors it gets one whose write may still be applied, if any.
  using WriteDone = std::function<void(const std::string& error)>;
  struct RangeStatus {
    RangeId range;
    uint64_t generation = 0;
    KeyMoveReply reply;
  };

  KeyMoveRanges(const DataPlanePart& part, RangeRouter& router, const KeyMove& move);

  enum class Side : uint8_t { kSource, kTarget };
  // The fields that are the same for the whole job are filled in here, and so is a `bytes_max` of 0.
  void read(Side side, RangeId range, KeyMoveRead request, ReadDone done);
  // Asks all ranges of the keyspace for their status. The result is in the order of their keys.
  void survey(Side side, std::function<void(Result<std::vector<RangeStatus>>)> done);
  // Requires for the target: it is live, and this epoch has claimed it.
  void delete_rows(Side side, RangeId range, uint64_t generation, std::string_view operations, WriteDone done);

  // Applies the operations of `changes`, which have come from the source, to the ranges of the target. The error is
  // CROSSSLOT if they have a downsampling rule that would not survive the move.
  void write_to_target(const KeyMoveReply& changes, KeyspaceId rows_id, WriteDone done);
  // Succeeds if all ranges of the target take only the writes of this epoch, and a live one still has the copy.
  void probe_target(WriteDone done);
  void probe_opened_target(WriteDone done);  // Succeeds if all ranges of the target serve the keys.
  // Takes all ranges of the target for a new copy. That empties a new target, but deletes nothing of a live one.
  void begin_new_copy(WriteDone done);

  // Whether the range has applied the newest order of the system range, as far as this node knows that.
  bool has_newest_order(RangeId range, const KeyMoveReply& reply) const;
  const Lifetime& life() const { return life_; }

 private:
  struct Write {
    RangeId range;
    std::string header, operations = {};
  };
  using SeriesPairs = std::vector<std::pair<std::string, std::string>>;
  void fail_if_any_are_linked(SeriesPairs pairs, WriteDone done);
  void send(const CommandSpec& spec, KeyspaceId keyspace, RangeId range, Argv arguments,
            std::function<void(const std::string&)> done);
  void send_all(const CommandSpec& spec, Side side, const std::vector<Write>& writes, KeyMoveClaim::Use use,
                WriteDone done);
  void send_to_all_targets(uint64_t import, KeyMoveClaim::Use use, WriteDone done);
  KeyspaceId keyspace_of(Side side) const { return side == Side::kSource ? source_ : target_; }

  RangeRouter& router_;
  const bool has_live_target_;
  const uint64_t serial_, epoch_, import_;
  uint64_t first_epoch_;
  const KeyspaceId source_, target_;
  const std::vector<std::string> prefixes_;
  const Lifetime life_;
};

}  // namespace cairn::server
