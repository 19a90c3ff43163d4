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

inline constexpr std::string_view kKeyUnderRemovedRule = "INUSE";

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

  // Reads from a range of the source. The fields that are the same for the whole job are filled in here, and
  // so is a `bytes_max` of 0.
  void read(RangeId range, KeyMoveRead request, ReadDone done);
  // Asks all ranges of the source for their status. The result is in the order of their keys.
  void survey_source(std::function<void(Result<std::vector<RangeStatus>>)> done);
  void delete_from_source(RangeId range, uint64_t generation, std::string_view operations, WriteDone done);

  // Applies the operations of `changes`, which have come from the source, to the ranges of the target. The error is
  // CROSSSLOT if they have a downsampling rule that would not survive the move, and kKeyUnderRemovedRule if they
  // have a key with a prefix that the job gives up.
  void write_to_target(const KeyMoveReply& changes, KeyspaceId rows_id, WriteDone done);
  // Succeeds if the leaders of all ranges of the target know this epoch, or after the switch, if they serve clients.
  void probe_target(bool has_switched, WriteDone done);
  void clear_target(WriteDone done);

  // Whether the source has applied the newest order of the system range, as far as this node knows that.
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
  void send_all(const CommandSpec& spec, KeyspaceId keyspace, const std::vector<Write>& writes, WriteDone done);

  RangeRouter& router_;
  const uint64_t serial_, import_;
  const KeyspaceId source_, target_;
  const std::vector<std::string> prefixes_, given_up_;
  const Lifetime life_;
};

}  // namespace cairn::server
