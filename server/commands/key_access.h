// One user key during one evaluation: its meta row, judged by the leader's time. Shared by all evaluators.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "server/commands/command.h"
#include "server/commands/events.h"
#include "server/commands/rows/row_format.h"

namespace cairn::server {

inline constexpr std::string_view kWrongType = "WRONGTYPE Operation against a key holding the wrong kind of value";
inline constexpr std::string_view kNotAnInteger = "ERR value is not an integer or out of range";
inline constexpr std::string_view kStringTooLong = "ERR string exceeds maximum allowed size (proto-max-bulk-len)";
inline constexpr std::string_view kSyntaxError = "ERR syntax error";
inline constexpr std::string_view kWouldOverflow = "ERR increment or decrement would overflow";
inline constexpr std::string_view kCorruptRow = "ERR the stored row of this key is of an unknown format";

enum class [[nodiscard]] KeyState : uint8_t{
    kFound, kAbsent, kNeedsRows,
    kCorrupt,  // the evaluator answers kCorruptRow and leaves the row alone
};

// A scope guard that sets whether the keys being loaded count as lookups. Only lookups count as hits and misses, and
// send `keymiss` for an absent key. A command that writes turns this on for its source keys.
class Asking {
 public:
  explicit Asking(EvalContext& ctx, bool asking = true) : ctx_(ctx), before_(std::exchange(ctx.asking, asking)) {}
  Asking(const Asking&) = delete;
  Asking& operator=(const Asking&) = delete;
  ~Asking() { ctx_.asking = before_; }

 private:
  EvalContext& ctx_;
  const bool before_;
};

// It sends the events that do not depend on the command: `expired`, `keymiss` and `new`.
//
// Thread safety: none, but objects on different threads are independent. The scratch memory behind
// `meta_key()` belongs to the thread: one KeyAccess is alive at a time.
class KeyAccess {
 public:
  // `slot` is the hash slot of `user_key`, which must outlive this object.
  KeyAccess(EvalContext& ctx, std::string_view user_key, uint16_t slot);
  // For commands with several keys: in a `sharding: whole` keyspace each has a slot of its own.
  KeyAccess(EvalContext& ctx, std::string_view user_key);

  // Reads the key's meta row. An expired key is deleted here and counts as absent, and so are the expired fields of a
  // hash. For a string that is stored in chunks, meta().payload is empty.
  KeyState load();
  // Loads as load() does, but deletes at most `fields_max` expired fields. Others may remain.
  KeyState load_expiring(size_t fields_max);
  // Reads the meta row of a key that the command does not hold, and so writes nothing.
  KeyState peek();
  // Loads as load() does, and also reads the text of a string that is stored in chunks.
  KeyState load_text();
  bool found() const { return found_; }
  // The row as loaded; of an absent key: an empty string without expiry. Its payload stays valid until the evaluation
  // ends or the row is written.
  const MetaRow& meta() const { return meta_; }
  bool exploded() const { return found_ && meta_.is_exploded(); }
  bool chunked() const { return found_ && meta_.encoding == Encoding::kChunkedString; }
  // Bytes [offset, offset + size) of a loaded string, which has them. kFound or kNeedsRows, or kCorrupt.
  KeyState read_part(size_t offset, size_t size, std::string_view& part);
  // Calls `piece` with the bytes of a loaded string from the first to the last, a chunk at a time: they are never all
  // in memory. kFound, or kNeedsRows or kCorrupt after some of them.
  KeyState visit_text(const std::function<void(std::string_view piece)>& piece);
  // Appends the whole text of a loaded string to the reply. kFound; kNeedsRows or kCorrupt: nothing was appended.
  KeyState write_text();
  // Whether put_part() is the better way: a string in chunks, and no more new bytes than a string in one row has.
  bool can_put_part(size_t offset, size_t size) const;
  // Writes `bytes` at `offset` of a loaded string, where they may go beyond its end: only the chunks that change.
  // Zero bytes fill a gap. kFound, kNeedsRows or kCorrupt. Requires: chunked().
  KeyState put_part(size_t offset, std::string_view bytes);
  // The length of a string, whether it is stored in chunks or not. It is 0 for an absent key.
  size_t text_size() const { return chunked() ? meta_.count : meta_.payload.size(); }
  std::string_view meta_key() const { return meta_key_; }
  std::string_view user_key() const { return user_key_; }
  // What all rows of the key begin with.
  std::string_view key_prefix() const { return meta_key().substr(0, meta_key().size() - 1); }
  uint16_t slot() const { return slot_; }
  bool unmarked();  // true: the key certainly has no rows but its meta row

  // Deletes the key with all its rows. Requires: load() was called, or the key has no element rows.
  void drop();
  // Deletes the key as DEL does, and sends the keyspace event if the key existed. Requires: load() was called.
  void erase();
  // Replaces whatever the key holds by a string (`head` followed by `tail`, which may point into
  // meta().payload). Requires: as drop(). `expire_ms` 0: never. A long one is written in chunks.
  void put_string(std::string_view head, std::string_view tail, uint64_t expire_ms);
  // Writes the meta row. `value` must not point into the scratch of this class.
  void put_meta(std::string_view value);
  // Writes the meta row with another expiry and the same payload. Requires: found().
  void set_expiry(uint64_t expire_ms);

  // What the chunk rows of a string or the element rows of a hash begin with. Requires: meta().has_more_rows(). Valid
  // until the next call.
  std::string_view rows_prefix();
  // Row key of one field. Valid until the next call.
  std::string_view element_key(uint64_t version, std::string_view field);

 private:
  void drop_rows();
  KeyState missed();

  EvalContext& ctx_;
  std::string_view user_key_;
  uint16_t slot_;
  bool loaded_ = false;
  bool found_ = false;
  bool new_ = false;  // The key was absent when it was loaded, and has not been written since.
  std::string& meta_key_;
  MetaRow meta_;
};

// Writes the marker row that says that a key has rows besides its meta row, if the range keeps such markers
// (RowView::has_marks()). Call it when a key gets its first such rows.
void mark_key(EvalContext& ctx, std::string_view key_prefix);

// The bytes of the text of `length` bytes whose chunk rows begin with `prefix`, as KeyAccess::visit_text().
KeyState visit_chunks(EvalContext& ctx, std::string_view prefix, uint64_t length,
                      const std::function<void(std::string_view piece)>& piece);
// The text of `length` bytes whose chunk rows begin with `prefix`. kFound, kNeedsRows or kCorrupt; valid until the
// evaluation ends.
KeyState read_chunks(EvalContext& ctx, std::string_view prefix, uint64_t length, std::string_view& text);

// For a value that an evaluator is putting together: cleared, memory kept. Valid until the next call on this
// thread.
std::string& value_scratch();
// The string of a loaded key in value_scratch(), to be edited; zero bytes fill it up to `bytes_min`.
std::string& editable_copy(const KeyAccess& key, size_t bytes_min);

inline EvalStatus fail(EvalContext& ctx, std::string_view error) {
  ctx.reply.error(error);
  return EvalStatus::kDone;
}
inline std::string needs_level(std::string_view what) {
  return "ERR " + std::string(what) + " is available when all nodes have run the new version for cluster.upgrade_delay";
}
// Refuses a command's option while the cluster's feature level is below `level`. An older leader would refuse it
// anyway, so success does not depend on who leads. Returns false if it has written the error.
inline bool allows_option(EvalContext& ctx, uint32_t level, std::string_view option) {
  if (ctx.rows.level < level) ctx.reply.error(needs_level(option));
  return ctx.rows.level >= level;
}
// Refuses a command whose reply would be too long, and removes what was written of the reply since `start`.
inline EvalStatus refuse_long_reply(EvalContext& ctx, size_t start) {
  ctx.reply.rollback(start);
  ctx.reply.error(kReplyTooLong);
  return EvalStatus::kRefused;
}
inline EvalStatus refuse_long_reply(EvalContext& ctx) { return refuse_long_reply(ctx, ctx.reply.size()); }
inline EvalStatus answer(EvalContext& ctx, int64_t number) {
  ctx.reply.integer(number);
  return EvalStatus::kDone;
}
inline EvalStatus answer_ok(EvalContext& ctx) {
  ctx.reply.ok();
  return EvalStatus::kDone;
}
inline EvalStatus answer(EvalContext& ctx, const std::optional<std::string_view>& text) {
  if (text) {
    ctx.reply.bulk(*text);
  } else {
    ctx.reply.null();
  }
  return EvalStatus::kDone;
}

// The result of a helper of an evaluator. With a value, the evaluator must return that value: the reply is written, or
// rows must be fetched. Without one, the evaluator goes on.
using Answered = std::optional<EvalStatus>;

inline Answered go_on(EvalContext& ctx, KeyState state) {
  if (state == KeyState::kNeedsRows) return EvalStatus::kNeedsRows;
  if (state == KeyState::kCorrupt) return fail(ctx, kCorruptRow);
  return std::nullopt;
}
// Loads the key. The command may go on (the result is empty) if the key is found or absent.
inline Answered load_key(EvalContext& ctx, KeyAccess& key) { return go_on(ctx, key.load()); }
// Loads the key. The command may go on (the result is empty) if the key is a string or absent; meta() of an absent key
// is that of an empty string. The text of a string in chunks is not read.
inline Answered load_string(EvalContext& ctx, KeyAccess& key) {
  Answered answered = load_key(ctx, key);
  if (!answered && key.meta().type() != ValueType::kString) answered = fail(ctx, kWrongType);
  return answered;
}
// Works as load_string(), and also reads the text of a string that is stored in chunks.
inline Answered load_text(EvalContext& ctx, KeyAccess& key) {
  Answered answered = go_on(ctx, key.load_text());
  if (!answered && key.meta().type() != ValueType::kString) answered = fail(ctx, kWrongType);
  return answered;
}
// Whether a key that is overwritten may have to be read: for its element rows, or for the event `new`.
inline bool may_need_old_row(EvalContext& ctx, const KeyAccess& key) {
  return notifies(ctx, kNewKeyEvent) || ctx.rows.may_be_exploded(key.meta_key());
}
// Prepares a key for being overwritten. It reads the old meta row only if that is needed.
inline Answered load_to_overwrite(EvalContext& ctx, KeyAccess& key) {
  if (!may_need_old_row(ctx, key) || (!notifies(ctx, kNewKeyEvent) && key.unmarked())) return std::nullopt;
  return load_key(ctx, key);
}

// As C's "%s" prints it: up to the first zero byte. Redis' error texts quote arguments so.
inline std::string_view until_zero(std::string_view text) { return text.substr(0, text.find('\0')); }

}  // namespace cairn::server
