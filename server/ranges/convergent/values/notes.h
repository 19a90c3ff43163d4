// What the replicas of convergent ranges ask of each other, and the answers (docs/internals/formats/convergent.md). A
// frame has the messages (notes) of one iteration of the event loop for one node. Pure.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/trace_id.h"
#include "base/types.h"

namespace cairn::server {

struct Note {
  enum class Kind : uint8_t {
    kDone,  // The first three kinds are answers.
    kSame,
    kRefused,
    kMerge,  // This kind and all later ones are requests.
    kRead,
    kHint,
    kBranches,
    kLeaves,
    kRows,
    kBury,
    kFence,
    kPurge,
  };
  Kind kind = Kind::kRefused;
  RangeId range = {};
  // The version of the range's replica set, as the asking node knows it. An answer has fence_index() here.
  uint64_t epoch = 0;
  uint64_t sequence = 0;  // The sender's logical time (Mark::sequence) when it read the rows in this message.
  uint64_t number = 0;
  std::string_view key = {};
  std::string_view body = {};
  uint64_t id = 0;    // The number of the request, which its answer repeats.
  TraceId trace = 0;  // It is sent only if it is not 0.

  bool is_answer() const { return kind <= Kind::kRefused; }
  // In the answer to kMerge, kRead and kBranches: ConvergentReplica::fence_index() of the replica that answers.
  LogIndex fence_index() const { return {epoch}; }
  bool refused() const { return kind == Kind::kRefused; }
};

struct NotesFrame {
  // The run of the receiver's process for which the frame is meant. After a restart the frame is void, because a
  // replica forgets which rows it must refuse after a purge of tombstones.
  Incarnation to_life;
  uint64_t clock = 0;
  std::vector<Note> notes;  // The keys and bodies of the notes point into the frame.

  static void append_header(std::string& out, Incarnation to_incarnation, uint64_t clock);
  static void append_note(std::string& out, const Note& note);
  static std::optional<NotesFrame> decode(std::string_view frame);
};

// The logical time at which a node has read a row. On one node this time only rises, also across restarts.
struct Mark {
  Incarnation life;
  uint64_t sequence = 0;
  friend auto operator<=>(const Mark&, const Mark&) = default;
};
using Marks = std::map<NodeId, Mark>;
std::string encode_node_sequence_marks(const Marks& marks);
std::optional<Marks> decode_node_sequence_marks(std::string_view bytes);

// Who has read a row, when, and for which replica set.
struct Source {
  NodeId node;
  Mark mark;
  uint64_t epoch = 0;
};

// User keys with their rows.
using KeyRows = std::vector<std::pair<std::string, std::string>>;
std::string encode_key_rows(const KeyRows& rows);
std::optional<KeyRows> decode_key_rows(std::string_view bytes);

}  // namespace cairn::server
