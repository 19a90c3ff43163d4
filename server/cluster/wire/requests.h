// What operators and ranges ask of the leader of the system range (docs/internals/formats/system-range.md).
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/codec.h"
#include "base/types.h"
#include "storage/version/position.h"

namespace cairn::server {

struct Request {
  enum class Kind : uint8_t {
    // The replica of `range` on `node` has carried out the planned move, split or merge with the number `serial`, and
    // has applied its log up to `position`.
    kCarriedOut,
    kSplit,  // Splits `range` before `slot`, or before the key `text`, or without either in the middle.
    kMerge,  // Merges `range` with its right neighbour.
    // Moves the replica of `range` from the node `from` to `node`. With `serial`, it cancels the planned change with
    // that number instead.
    kMove,
    kTransfer,      // Gives the leadership of `range` to `node`.
    kDrain,         // `node` gives its leaderships away, and keeps its replicas.
    kResume,        // Ends the drain or the decommission of `node`.
    kDecommission,  // `node` gives all its replicas away, and leaves permanently.
    // In the next three requests, `text` is an encoded KeyspaceRecord. A change takes its settings and adds its prefix
    // rules. A deletion uses only its name.
    kCreateKeyspace,
    kChangeKeyspace,
    kDeleteKeyspace,
    kSurvivors,  // In a recovery, `node` reports the replicas that it holds, in `text` (quorum_loss_planner.h).
    kCreateKeyspaceForNumber,  // The database number `serial` gets a keyspace like `default`, unless it has one.
    // In the requests about indexes, `slot` is the id of the keyspace.
    kCreateIndex,    // `text` is the definition of the index.
    kDropIndex,      // `serial` is the id of the index. 0 drops all indexes that have a name.
    kTellOfIndex,    // The index `serial` has failed for the reason in `text`, or else is built to `node` percent.
    kLimitKeyspace,  // The keyspace with the id `slot` takes the SizeLimitChange in `text`.
    // `text` has the words of an FT.ALTER, FT.ALIASADD, FT.ALIASUPDATE or FT.ALIASDEL for the keyspace `slot`, each as
    // bytes. The first is in upper case.
    kChangeIndex,
    kSetFeed,  // The keyspace with the id `slot` takes the Feed in `text`. One without a stream ends its feed.
    kNoteMinorityWrites,  // Adds the keyspace with the id `slot` to ClusterRecord::minority_writes.
    // In the requests about a key move, `serial` is its serial number.
    kBeginKeyMove,    // `text` is a KeyMoveOrder.
    kAdvanceKeyMove,  // `text` is a KeyMoveReport of `node`.
    kCancelKeyMove,
    kClientsPaused,  // `node` runs no command on the moving keys in the pause of the epoch `slot`.
    // `text` is an encoded KeyspaceRecord. The keyspace with its name gets its number, or a free one if that is 0.
    kRenumberKeyspace,
    kConfirmPrefixes,  // The same `text` names the keyspace whose rules the operator confirms.
    // As kBeginKeyMove. The existing keyspace with the order's name takes the prefixes of the order's rules.
    kMovePrefixes,
  };
  Kind kind = Kind::kCarriedOut;
  RangeId range = {};
  NodeId node = {}, from = {};
  uint64_t slot = 0;
  uint64_t serial = 0;
  storage::AppliedPosition position = {};
  std::string text = {};

  bool of_keyspace() const {
    return (kind >= Kind::kCreateKeyspace && kind <= Kind::kDeleteKeyspace) || kind == Kind::kLimitKeyspace ||
           kind == Kind::kSetFeed || kind == Kind::kBeginKeyMove || kind == Kind::kCancelKeyMove ||
           kind >= Kind::kRenumberKeyspace;
  }
  bool names_index() const {
    return kind == Kind::kCreateIndex || kind == Kind::kDropIndex || kind == Kind::kChangeIndex;
  }
  std::string encode() const {
    std::string out;
    put_u8(out, static_cast<uint8_t>(kind));
    for (const uint64_t number : {range.value, node.value, from.value, slot, serial, position.index.value,
                                  position.term.value, position.version_counter}) {
      put_varint(out, number);
    }
    if (!text.empty()) put_bytes(out, text);
    return out;
  }
  // Ignores any bytes after the known fields, because a later version may add fields.
  static std::optional<Request> decode(std::string_view bytes) {
    Decoder in(bytes);
    Request r{static_cast<Kind>(in.u8())};
    for (uint64_t* number : {&r.range.value, &r.node.value, &r.from.value, &r.slot, &r.serial, &r.position.index.value,
                             &r.position.term.value, &r.position.version_counter}) {
      *number = in.varint();
    }
    if (!in.at_end()) r.text = in.bytes();
    return in.ok() && r.kind <= Kind::kMovePrefixes ? std::optional(r) : std::nullopt;
  }
};

// The error replies that refuse a Request begin with one of these codes.
inline constexpr std::string_view kNoSuchThing = "-NOTFOUND ", kCannotBe = "-CONFLICT ";

}  // namespace cairn::server
