// One evaluation of a command on lists, sets, sorted sets or streams.
#pragma once

#include <cstdint>
#include <limits>
#include <optional>
#include <string>
#include <string_view>

#include "server/commands/key_access.h"
#include "server/resp/error_texts.h"

namespace cairn::server {

inline constexpr int64_t kIntegerMax = std::numeric_limits<int64_t>::max();
inline constexpr std::string_view kMustBePositive = "ERR value is out of range, must be positive";

// One evaluation of a command on a collection. It remembers its first failure. A read that fails finds nothing, and the
// command continues, so that all rows that are not in memory can be fetched together. finish() then discards the reply,
// and the evaluator discards the writes.
class Call {
 public:
  Call(EvalContext& context, Argv arguments);

  bool ok() const { return !missing_ && refusal_.empty(); }
  void rows_missing() { missing_ = true; }
  // Ends the command, and its transaction, without effects. `error` is a constant.
  void refuse(std::string_view error) {
    if (ok()) refusal_ = error;
  }
  // Both record_read_result() record the result of KeyAccess or of a function built on it, and return ok().
  bool record_read_result(KeyState state);
  bool record_read_result(Answered answered);
  // spend() and expect() draw on the WorkBudget. False: the command has to run again in the background.
  [[gnu::always_inline]] bool spend(uint64_t units) {
    return ctx.rows.work.spend(units) || record_read_result(KeyState::kNeedsRows);
  }
  bool expect(uint64_t units) { return ctx.rows.work.expect(units) || record_read_result(KeyState::kNeedsRows); }
  // Accounts for one more element of this size that the command keeps in memory. Returns ok().
  bool reserve_memory(size_t bytes);
  void wrote_row();  // Call it after each written row. It refuses the command when its effects become too large.
  EvalStatus finish();

  // Answers an error, and returns false.
  bool reject_with_error(std::string_view error);
  // Whether there is such an argument, and it is this word in any case.
  bool is(size_t at, std::string_view word) const { return at < argv.size() && equals_ignoring_case(argv[at], word); }
  // The functions that parse an argument answer an error themselves if they return false.
  bool parse_integer_argument(size_t at, int64_t& value, std::string_view error = kNotAnInteger);
  bool parse_integer_at_least(size_t at, int64_t least, int64_t& value, std::string_view error);
  bool parse_negatable_integer(size_t at,
                               int64_t& value);  // Accepts every integer but the lowest, which cannot be negated.
  bool check_timeout_argument(size_t at);  // Checks a timeout in seconds. Only the connection's node needs its value.

  void count(uint64_t number) { reply.integer(static_cast<int64_t>(number)); }
  // Appends an item to a reply that may grow without a bound. False: stop.
  bool reply_bulk(std::string_view bytes);
  // Puts the header of an array in front of what was written since `start`.
  void insert_array_header(size_t start, size_t items);

  EvalContext& ctx;
  RespWriter& reply;
  const Argv argv;

 private:
  const size_t reply_start_;
  const RowView::Effects effects_start_;
  size_t held_bytes_ = 0;
  bool missing_ = false;
  std::string_view refusal_;
};

// Makes an entry of the command table out of a function.
template <void (*Command)(Call&)>
EvalStatus with_call(EvalContext& ctx, Argv argv) {
  Call call(ctx, argv);
  Command(call);
  return call.finish();
}

// A run of consecutive elements, given by zero-based indexes.
struct Slice {
  uint64_t first = 0;
  uint64_t count = 0;
};
// From `start` to `stop`, both included. Negative numbers count from the end.
Slice normalize_redis_index_range(int64_t start, int64_t stop, uint64_t total);

// The end of a collection at which a walk, a push or a pop begins.
enum class End : uint8_t { kLow, kHigh };

// The arguments of LMPOP and ZMPOP, and of their blocking forms.
struct MultiPop {
  Argv keys;
  End end = End::kLow;
  int64_t count = 1;
};
// If parse_multi_pop() or parse_low_or_high_end_keyword() returns nothing, it has answered an error.
std::optional<MultiPop> parse_multi_pop(Call& call, bool blocking, std::string_view low_word,
                                        std::string_view high_word);
std::optional<End> parse_low_or_high_end_keyword(Call& call, size_t at, std::string_view low_word,
                                                 std::string_view high_word);

// Calls `pop(key, collection)` for the first key that has elements, or answers nil.
template <class Type, class Pop>
void pop_from_first(Call& call, Argv keys, Pop pop) {
  for (const std::string_view key : keys) {
    Type collection(call, key);
    if (!call.ok()) continue;  // The loop continues, to name the missing rows of the other keys too.
    if (!collection.usable()) return;
    if (collection.size() > 0) return pop(key, collection);
  }
  call.reply.null_array();
}

}  // namespace cairn::server
