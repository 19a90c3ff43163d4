#include "server/commands/json/value.h"

#include <cmath>

#include "base/assert.h"
#include "server/commands/key_access.h"

namespace cairn::server::json {
namespace {
constexpr uint64_t kStepsOfWorkUnit = 4, kStepsOfStoredByte = 64, kStepsMax = 256'000'000;
constexpr size_t kWalksMax = 24 * kDepthMax;  // Both operands in each filter of a path may walk from the root again.
}  // namespace

std::string_view Value::type_name() const {
  constexpr std::string_view kNames[] = {"null",   "boolean", "boolean", "integer", "integer",
                                         "number", "string",  "array",   "object"};
  return kNames[static_cast<size_t>(kind)];
}

void read_value(Decoder& in, Value& value) {
  const std::string_view start = in.rest();
  const uint8_t first = in.u8();
  value.kind = static_cast<Kind>(first & ~kSplit);
  value.split = (first & kSplit) != 0;
  value.count = 0;
  if (value.kind > Kind::kObject || (value.split && value.kind < Kind::kString)) {
    value = {};
    return in.fail();
  }
  if (value.split || value.is_container()) {
    value.count = in.varint();
    value.content = in.bytes();
  } else if (value.kind == Kind::kString) {
    value.content = in.bytes();
    value.count = value.content.size();
  } else if (value.kind == Kind::kInteger) {
    const uint64_t zigzag = in.varint();
    value.bits = (zigzag >> 1) ^ (0 - (zigzag & 1));
  } else if (value.is_number()) {
    value.bits = in.u64();
  }
  value.encoded = {start.data(), start.size() - in.remaining()};
}

Value decode_json_value(std::string_view encoded) {
  Decoder in(encoded);
  Value value;
  read_value(in, value);
  CAIRN_ASSERT(in.ok() && in.at_end());
  return value;
}

void put_json_integer(std::string& out, Whole number) {
  CAIRN_ASSERT(number >= INT64_MIN && number <= UINT64_MAX);
  const auto bits = static_cast<uint64_t>(number);
  put_u8(out, static_cast<uint8_t>(number > INT64_MAX ? Kind::kUnsigned : Kind::kInteger));
  if (number > INT64_MAX) return put_u64(out, bits);
  put_varint(out, (bits << 1) ^ (0 - (bits >> 63)));
}

void put_double(std::string& out, double number) {
  CAIRN_ASSERT(std::isfinite(number));
  put_u8(out, static_cast<uint8_t>(Kind::kDouble));
  put_u64(out, std::bit_cast<uint64_t>(number));
}

void put_string(std::string& out, std::string_view text) {
  put_u8(out, static_cast<uint8_t>(Kind::kString));
  put_bytes(out, text);
}

void put_container(std::string& out, Kind kind, bool split, uint64_t count, std::string_view content) {
  put_u8(out, static_cast<uint8_t>(kind) | (split ? kSplit : 0));
  put_varint(out, count);
  put_bytes(out, content);
}

void Source::fail(std::string_view error) {
  if (error_.empty()) error_ = error;
  stopped_ = true;
}

[[gnu::noinline]] void Source::fail_as_corrupt() { fail(kCorruptRow); }

void Source::raise_step_limit_for(size_t bytes) {
  steps_max_ = std::min(steps_max_ + kStepsOfStoredByte * bytes, kStepsMax);
}

uint64_t Source::work_units_spent() const { return (paid_steps_ + unpaid_steps_) / kStepsOfWorkUnit; }

[[gnu::noinline]] void Source::charge_pending_steps() {
  paid_steps_ += unpaid_steps_;
  if (paid_steps_ > steps_max_)
    fail("ERR the command looks at the values of the document too often; simplify its path");
  if (!work_.spend(std::exchange(unpaid_steps_, 0) / kStepsOfWorkUnit)) stopped_ = true;
}

Source::PieceState Source::read_piece(uint64_t /*id*/, std::string_view& /*bytes*/) { return PieceState::kAbsent; }

std::optional<std::string_view> Source::charge_and_read_piece(uint64_t id) {
  if (!spend(WorkBudget::kRow * kStepsOfWorkUnit)) return std::nullopt;
  std::string_view bytes;
  const PieceState state = read_piece(id, bytes);
  if (state == PieceState::kFound) return bytes;
  if (state == PieceState::kAbsent) fail_as_corrupt();
  if (state == PieceState::kNotInMemory) lacks_pieces_ = true;
  return std::nullopt;
}

std::string_view Source::read_whole_string(const Value& string, std::string& joined) {
  if (!spend_on_bytes(string.count)) return {};
  if (!string.split) return string.content;
  joined.clear();
  for (Decoder list(string.content); !list.at_end() && !stopped_;) {
    joined += charge_and_read_piece(read_run(list).piece).value_or("");
    if (joined.size() > string.count) fail_as_corrupt();
  }
  return joined;
}

Items::Items(Source& source, const Value& container, uint64_t first)
    : source_(source), first_(first), named_(container.kind == Kind::kObject) {
  if (++source.walks_ > kWalksMax) source.fail_as_corrupt();
  if (!container.is_container() || first >= container.count) return;
  (container.split ? runs_ : items_) = Decoder(container.content);
  if (!container.split) run_end_ = container.count;
}

[[gnu::noinline]] bool Items::load_next_piece() {
  while (!runs_.at_end() && source_.spend(1)) {
    const Run run = read_run(runs_);
    next_index_ = run_end_;
    run_end_ += run.count;
    if (run_end_ <= first_) continue;
    if (const std::optional<std::string_view> bytes = source_.charge_and_read_piece(run.piece)) {
      items_ = Decoder(*bytes);
      return true;
    }
  }
  next_index_ = run_end_;
  return false;
}

[[gnu::flatten]] bool Items::next() {
  do {
    if (next_index_ == run_end_ && !load_next_piece()) return false;
    if (named_) name = items_.bytes();
    read_value(items_, value);
    if (!items_.ok()) source_.fail_as_corrupt();
    if (!source_.spend(1)) return false;
    index = next_index_++;
  } while (index < first_);
  return true;
}

}  // namespace cairn::server::json
