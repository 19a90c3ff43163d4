#include "server/ranges/convergent/traced_notes.h"

#include "server/call/trace/trace_recorder.h"

namespace cairn::server {
namespace {

const char* trace_text_for_answer(Note::Kind request, Note::Kind answer) {
  if (answer == Note::Kind::kRefused) return "it cannot take part";
  if (request == Note::Kind::kHint) return "it keeps the row for a replica that is away";
  if (request == Note::Kind::kMerge) return "it has merged the row into its own";
  return answer == Note::Kind::kSame ? "it has the same version" : "it has another version, which it sends along";
}

}  // namespace

void TracedNotes::trace_outgoing_request(NodeId to, const Note& request) const {
  const TraceStepKind kind = request.kind == Note::Kind::kRead ? TraceStepKind::kReplicaAsked : TraceStepKind::kRowSent;
  loop_.traces().add(request.trace, request.range, {kind, to}, message_id(TracedMessage::kNote, request.id));
}

void TracedNotes::trace_arrival(NodeId from, const Note& note) {
  const char* noun = note.is_answer() ? "the answer" : note.kind == Note::Kind::kRead ? "the question" : "the row";
  loop_.traces().add_arrival(note.trace, note.range, from, noun,
                             message_id(note.is_answer() ? TracedMessage::kNoteAnswer : TracedMessage::kNote, note.id));
  if (!note.is_answer()) served_[{from, note.id}] = {.kind = note.kind, .range = note.range, .trace = note.trace};
}

void TracedNotes::trace_answer_to_traced_request(NodeId to, Note& answer) {
  const auto served = served_.extract({to, answer.id});
  if (!served) return;
  const Note& request = served.mapped();
  answer.trace = request.trace;
  answer.range = request.range;
  loop_.traces().add(
      answer.trace, answer.range,
      {.kind = TraceStepKind::kReplicaAnswered, .node = to, .why = trace_text_for_answer(request.kind, answer.kind)},
      message_id(TracedMessage::kNoteAnswer, answer.id));
}

}  // namespace cairn::server
