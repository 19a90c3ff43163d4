// Notes in a trace the requests that convergent replicas send to each other for a traced command, and the answers.
#pragma once

#include <map>
#include <utility>

#include "server/call/loop.h"
#include "server/ranges/convergent/values/notes.h"

namespace cairn::server {

// Thread safety: on the range loop.
class TracedNotes {
 public:
  explicit TracedNotes(const Loop& loop) : loop_(loop) {}

  // These two functions require a note with a trace.
  void trace_outgoing_request(NodeId to, const Note& request) const;
  void trace_arrival(NodeId from, const Note& note);
  bool owes_answers() const { return !served_.empty(); }
  // Gives the answer the trace of its request, if that has one.
  void trace_answer_to_traced_request(NodeId to, Note& answer);

 private:
  const Loop& loop_;
  // The traced requests that have no answer yet, without their rows, by sender and number. Each request is answered.
  std::map<std::pair<NodeId, uint64_t>, Note> served_;
};

}  // namespace cairn::server
