#include "server/commands/collection/call.h"

#include <algorithm>

#include "base/memory_budget.h"
#include "server/commands/collection/wait.h"
#include "server/commands/transaction.h"
#include "server/resp/number.h"

namespace cairn::server {
namespace {
constexpr std::string_view kHoldsTooMuch =
    "ERR the command needs more than 1073741824 bytes of elements at once; nothing was changed";
constexpr std::string_view kExceedsCoordinator =
    "ERR across ranges, the result needs more than the node's memory.budget has room for: give its keys one {tag}; "
    "nothing was changed";
constexpr size_t kCopiesOnCoordinator = 2;  // The rows are copied once more when they are divided among the ranges.
}  // namespace

Call::Call(EvalContext& context, Argv arguments)
    : ctx(context),
      reply(context.reply),
      argv(arguments),
      reply_start_(reply.size()),
      effects_start_(ctx.rows.written()) {
  ctx.rows.work.allow_arguments(argv.size());
}

bool Call::record_read_result(KeyState state) {
  if (state == KeyState::kNeedsRows) rows_missing();
  if (state == KeyState::kCorrupt) refuse(kCorruptRow);
  if (state == KeyState::kTooLong) refuse(kTooLongToRead);
  return ok();
}

bool Call::record_read_result(Answered answered) {
  if (answered == EvalStatus::kNeedsRows) rows_missing();
  if (answered) refuse(answered == EvalStatus::kRefused ? kReplyTooLong : kCorruptRow);
  return ok();
}

void Call::wrote_row() {
  if (!spend(WorkBudget::kRow)) return;
  if (ctx.rows.written().since(effects_start_).within(shared_entry_max(ctx.rows))) return;
  if (ctx.rows.bulk != nullptr) {
    if (ctx.rows.held_bytes() > kHeldBytesMax) refuse(kHoldsTooMuch);
  } else if (!expect(WorkBudget::kBackground)) {
    return;
  } else if (!ctx.rows.across_ranges) {
    refuse("ERR the transaction would write more than 41943040 bytes or 500000 rows; nothing was changed");
  } else if (const size_t held = ctx.rows.held_bytes();
             held > kHeldBytesMax ||
             (held > MemoryBudget::kSmallBytes &&
              kCopiesOnCoordinator * held > MemoryBudget::or_unlimited(ctx.rows.memory).left())) {
    refuse(kExceedsCoordinator);  // Whether the rows fit into the entries of their ranges is checked before the commit.
  }
}

bool Call::reserve_memory(size_t bytes) {
  constexpr size_t kOverhead = 32;
  held_bytes_ += bytes + kOverhead;
  if (held_bytes_ > kHeldBytesMax) refuse(kHoldsTooMuch);
  if (!ctx.rows.take_memory(bytes + kOverhead)) rows_missing();
  return ok();
}

bool Call::check_timeout_argument(size_t at) {
  uint64_t ms = 0;
  const std::string_view error = parse_timeout_seconds(argv[at], ms);
  return error.empty() || reject_with_error(error);
}

EvalStatus Call::finish() {
  if (!reply.has_room(0)) refuse(kReplyTooLong);
  if (refusal_.empty()) return missing_ ? EvalStatus::kNeedsRows : EvalStatus::kDone;
  reply.rollback(reply_start_);
  reply.error(refusal_);
  return EvalStatus::kRefused;
}

bool Call::reject_with_error(std::string_view error) {
  reply.error(error);
  return false;
}

bool Call::parse_integer_argument(size_t at, int64_t& value, std::string_view error) {
  return parse_integer(argv[at], value) || reject_with_error(error);
}

bool Call::parse_integer_at_least(size_t at, int64_t least, int64_t& value, std::string_view error) {
  return (parse_integer(argv[at], value) && value >= least) || reject_with_error(error);
}

bool Call::parse_negatable_integer(size_t at, int64_t& value) {
  if (!parse_integer_argument(at, value)) return false;
  return value >= -kIntegerMax ||
         reject_with_error(
             "ERR value is out of range, value must between -9223372036854775807 and 9223372036854775807");
}

bool Call::reply_bulk(std::string_view bytes) {
  if (!reply.has_room(bytes.size())) refuse(kReplyTooLong);
  if (ok()) reply.bulk(bytes);
  return ok();
}

void Call::insert_array_header(size_t start, size_t items) {
  std::string header;
  RespWriter(header, reply.proto()).array(items);
  reply.buffer().insert(start, header);
}

Slice normalize_redis_index_range(int64_t start, int64_t stop, uint64_t total) {
  const auto size = static_cast<int64_t>(total);
  if (start < 0) start = std::max<int64_t>(start + size, 0);
  stop = stop < 0 ? stop + size : std::min(stop, size - 1);
  if (start > stop) return {};
  return {static_cast<uint64_t>(start), static_cast<uint64_t>(stop - start + 1)};
}

std::optional<End> parse_low_or_high_end_keyword(Call& call, size_t at, std::string_view low_word,
                                                 std::string_view high_word) {
  if (call.is(at, low_word)) return End::kLow;
  if (call.is(at, high_word)) return End::kHigh;
  call.reject_with_error(kSyntaxError);
  return std::nullopt;
}

std::optional<MultiPop> parse_multi_pop(Call& call, bool blocking, std::string_view low_word,
                                        std::string_view high_word) {
  int64_t keys = 0;
  const size_t keys_at = blocking ? 3 : 2;
  if (!call.parse_integer_at_least(keys_at - 1, 1, keys, "ERR numkeys should be greater than 0")) return std::nullopt;
  size_t at = keys_at + static_cast<size_t>(keys);
  const auto end = parse_low_or_high_end_keyword(call, at++, low_word, high_word);
  if (!end) return std::nullopt;
  MultiPop pop{call.argv.subspan(keys_at, static_cast<size_t>(keys)), *end};
  if (call.is(at, "COUNT") && at + 1 < call.argv.size()) {
    if (!call.parse_integer_at_least(at + 1, 1, pop.count, "ERR count should be greater than 0")) return std::nullopt;
    at += 2;
  }
  if (at == call.argv.size()) return !blocking || call.check_timeout_argument(1) ? std::optional(pop) : std::nullopt;
  call.reject_with_error(kSyntaxError);
  return std::nullopt;
}

}  // namespace cairn::server
