#include "server/call/cut_steps.h"

#include "base/codec.h"
#include "storage/rows/write_batch.h"

namespace cairn::server {
namespace {
constexpr char kMarkAnswerTag = 'M';
constexpr std::string_view kMarkRows = "\xff\xff\xff\xff\x10";
constexpr size_t kMarkBytesMax = 40;

// Makes the spec of a snapshot step. The leader's TransactionParticipant answers these steps.
constexpr CommandSpec cut_step(std::string_view name, StepKind kind) {
  CommandSpec spec = internal_command(name, TransactionStep::kWords, kReadOnly | kForRange, nullptr);
  spec.step_kind = kind;
  return spec;
}
}  // namespace

const CommandSpec kDrainStep = cut_step("\001DRAIN", StepKind::kDrain);
const CommandSpec kMarkStep = cut_step("\x01MARK", StepKind::kMark);
const CommandSpec kUnmarkStep = cut_step("\x01UNMARK", StepKind::kUnmark);

std::string cut_step_id(NodeId origin, uint64_t cut) {
  std::string id;
  put_varint(id, origin.value);
  put_u64(id, cut);
  return id;
}

void CutFence::append_to(std::string& out) const {
  if (index.value == 0) return;
  put_varint(out, index.value);
  if (is_stored) put_u8(out, 1);
}

CutFence CutFence::decode(std::string_view bytes) {
  Decoder in(bytes);
  const LogIndex index{in.at_end() ? 0 : in.varint()};
  return {index, !in.at_end() && in.u8() != 0};
}

std::string snapshot_marker_row_key(std::string_view step_id, const CutFence& fence) {
  std::string row = std::string(kMarkRows).append(step_id);
  fence.append_to(row);
  return row;
}

std::optional<CutMark> decode_snapshot_marker(std::string_view operations) {
  if (operations.size() > kMarkBytesMax) return std::nullopt;
  storage::BatchReader reader(operations);
  storage::Op op;
  if (!reader.next(op) || !op.key.starts_with(kMarkRows) || !reader.rest().empty()) return std::nullopt;
  Decoder id(op.key.substr(kMarkRows.size()));
  id.varint();
  const uint64_t cut = id.u64();
  return CutMark{cut, CutFence::decode(id.rest())};
}

std::string MarkAnswer::encode() const {
  std::string out(1, kMarkAnswerTag), descriptor;
  sharding::encode(descriptor, range);
  put_bytes(out, token);
  put_varint(out, index.value);
  put_bytes(out, descriptor);
  for (const NodeId node : nodes) put_varint(out, node.value);
  return out;
}

std::optional<MarkAnswer> MarkAnswer::decode(std::string_view reply) {
  Decoder in(reply);
  if (in.u8() != kMarkAnswerTag) return std::nullopt;
  MarkAnswer answer{std::string(in.bytes()), in.number<LogIndexTag>(), {}, {}};
  auto range = sharding::decode_range_descriptor(in.bytes());
  while (!in.at_end()) answer.nodes.push_back(in.number<NodeIdTag>());
  if (!range || !in.ok()) return std::nullopt;
  answer.range = std::move(*range);
  return answer;
}

}  // namespace cairn::server
