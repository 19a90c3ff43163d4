// One user key during one evaluation: its meta row, judged by the leader's time. Shared by all evaluators.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "server/commands/command.h"
#include "server/commands/events.h"
#include "server/commands/rows/key_state.h"
#include "server/commands/rows/row_format.h"
#include "server/commands/rows/string_layout.h"

namespace cairn::server {

inline constexpr std::string_view kWrongType = "WRONGTYPE Operation against a key holding the wrong kind of value";
inline constexpr std::string_view kNotAnInteger = "ERR value is not an integer or out of range";
inline constexpr std::string_view kStringTooLong = "ERR string exceeds maximum allowed size (proto-max-bulk-len)";
inline constexpr std::string_view kSyntaxError = "ERR syntax error";
inline constexpr std::string_view kWouldOverflow = "ERR increment or decrement would overflow";
inline constexpr std::string_view kCorruptRow = "ERR the stored row of this key is of an unknown format";
// A bitmap of this length fits into a reply.
inline constexpr size_t kReadStringBytesMax = kReplyBytesMax - (size_t{1} << 20);
static_assert(kReadStringBytesMax == 267386880);
inline constexpr std::string_view kTooLongToRead =
    "ERR a command reads at most 267386880 bytes of a string at once; read this bitmap in parts with GETRANGE";

// While it lives, the keys that are loaded are asked for, or are not: only then do they count as hits and misses, and
// an absent one sends `keymiss`. A command that writes asks for its sources.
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
  // `slot`: of `user_key`. `user_key` must outlive this.
  KeyAccess(EvalContext& ctx, std::string_view user_key, uint16_t slot);
  // For commands with several keys: in a `sharding: whole` keyspace each has a slot of its own.
  KeyAccess(EvalContext& ctx, std::string_view user_key);

  // Reads the meta row. A key that is due is deleted here, and absent. So are the due fields of a hash.
  KeyState load();
  // The same, but it deletes at most so many fields. Others may still be due.
  KeyState load_expiring(size_t fields_max);
  // The same as load() for a command that reads only these fields of a hash. Due fields stay unless it names one.
  KeyState load_to_read_fields(Argv names);
  // Reads the meta row of a key that the command does not hold, and so writes nothing.
  KeyState peek();
  bool found() const { return found_; }
  // The row as loaded; of an absent key: an empty string without expiry. Its payload stays valid until the evaluation
  // ends or the row is written.
  const MetaRow& meta() const { return meta_; }
  bool exploded() const { return found_ && meta_.is_exploded(); }
  bool chunked() const { return found_ && meta_.encoding == Encoding::kChunkedString; }
  // Requires: chunked(), and meta().payload is valid.
  StringLayout layout() const;

  // The next five functions read a loaded string, which has the bytes [offset, offset + size). They return kFound,
  // kNeedsRows or kCorrupt. All but visit_part() return kTooLong for more than kReadStringBytesMax.
  //
  // Calls `piece` with the stored bytes in ascending order. The bytes between the pieces are zero.
  KeyState visit_part(size_t offset, size_t size, const PieceVisit& piece);
  KeyState append_part(size_t offset, size_t size, std::string& out);
  KeyState read_part(size_t offset, size_t size, std::string_view& part);  // `part` is valid as meta().payload is.
  KeyState read_text(std::string_view& text) {
    if (chunked()) return read_part(0, meta_.count, text);
    text = meta_.payload;
    return KeyState::kFound;
  }
  KeyState write_text();  // Appends the whole text to the reply, or nothing.

  // Of a string, in chunks or not; 0: absent.
  size_t text_size() const { return chunked() ? meta_.count : meta_.payload.size(); }
  // The size of the meta row's value. Requires: found().
  size_t meta_bytes() const {
    constexpr size_t kHeaderBytes = 2;
    return kHeaderBytes + (meta_.expire_ms != 0 ? sizeof meta_.expire_ms : 0) + meta_.payload.size();
  }
  std::string_view meta_key() const { return meta_key_; }
  std::string_view user_key() const { return user_key_; }
  // What all rows of the key begin with.
  std::string_view key_prefix() const { return meta_key().substr(0, meta_key().size() - 1); }
  uint16_t slot() const { return slot_; }
  bool unmarked();  // true: the key certainly has no rows but its meta row

  // Deletes the key with all its rows. Requires: load() was called, or the key has no element rows.
  void drop();
  // As DEL does: with the event, if the key was found. Requires: load() was called.
  void erase();
  // Replaces whatever the key holds by a string (`head` followed by `tail`, which may point into
  // meta().payload). Requires: as drop(). `expire_ms` 0: never. A long one is written in chunks.
  void put_string(std::string_view head, std::string_view tail, uint64_t expire_ms);
  // Writes the meta row. `value` must not point into the scratch of this class.
  void put_meta(std::string_view value);
  // Gives the key another expiry. A large string leaves its meta row, so that the next time is cheap.
  // Requires: found().
  void set_expiry(uint64_t expire_ms);

  // What the chunk rows of a string or the element rows of a hash begin with. Requires: meta().has_more_rows(). Valid
  // until the next call.
  std::string_view rows_prefix();
  // Row key of one field. Valid until the next call.
  std::string_view element_key(uint64_t version, std::string_view field);

 private:
  KeyState admit_long_read(size_t size);
  void keep_layout();
  void drop_rows();
  bool may_store_apart() const;
  void put_apart(std::string_view text, uint64_t expire_ms);
  KeyState missed();

  EvalContext& ctx_;
  std::string_view user_key_;
  uint16_t slot_;
  bool loaded_ = false;
  bool found_ = false;
  bool new_ = false;  // it was absent when it was loaded, and has not been written since
  std::string& meta_key_;
  MetaRow meta_;
};

// Whoever gives a key its first rows beside the meta row calls this (RowView::has_marks()).
void mark_key(EvalContext& ctx, std::string_view key_prefix);

// The text of `length` bytes whose chunk rows begin with `prefix`. kFound, kNeedsRows or kCorrupt; valid until the
// evaluation ends.
KeyState read_chunks(EvalContext& ctx, std::string_view prefix, uint64_t length, std::string_view& text);

// For a value that an evaluator is putting together: cleared, memory kept. Valid until the next call on this
// thread.
std::string& value_scratch();
// Frees this thread's scratch memory where a large value has made it grow. Call it after an evaluation, because the
// memory budget no longer counts that value then.
void release_large_scratch();

inline EvalStatus fail(EvalContext& ctx, std::string_view error) {
  ctx.reply.error(error);
  return EvalStatus::kDone;
}
// For an error that Redis would not give. The other commands of a transaction or script count on this one, so none of
// them takes effect.
inline EvalStatus refuse_transaction(EvalContext& ctx, std::string_view error) {
  ctx.reply.error(error);
  return EvalStatus::kRefused;
}
// The reply would become longer than one may be. What was written of it since `start` goes.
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

// With a value: the evaluator ends with it, the reply is written or rows are missing. Without: it goes on.
using Answered = std::optional<EvalStatus>;

inline Answered go_on(EvalContext& ctx, KeyState state) {
  if (state == KeyState::kNeedsRows) return EvalStatus::kNeedsRows;
  if (state == KeyState::kCorrupt) return fail(ctx, kCorruptRow);
  if (state == KeyState::kTooLong) return fail(ctx, kTooLongToRead);
  return std::nullopt;
}
// Goes on with a key that is found or absent.
inline Answered load_key(EvalContext& ctx, KeyAccess& key) { return go_on(ctx, key.load()); }
// Goes on with a string or an absent key, whose meta() is that of an empty string. Without the text of one in chunks.
inline Answered load_string(EvalContext& ctx, KeyAccess& key) {
  Answered answered = load_key(ctx, key);
  if (!answered && key.meta().type() != ValueType::kString) answered = fail(ctx, kWrongType);
  return answered;
}
// The same, with the text.
inline Answered load_text(EvalContext& ctx, KeyAccess& key, std::string_view& text) {
  const Answered answered = load_string(ctx, key);
  return answered ? answered : go_on(ctx, key.read_text(text));
}
// Whether a key that is overwritten may have to be read: for its element rows, or for an event.
inline bool may_need_old_row(EvalContext& ctx, const KeyAccess& key) {
  return notifies(ctx, kEventsOfOldRow) || ctx.rows.may_be_exploded(key.meta_key());
}
// Before a key is overwritten: goes on without reading where that is possible.
inline Answered load_to_overwrite(EvalContext& ctx, KeyAccess& key) {
  if (!may_need_old_row(ctx, key) || (!notifies(ctx, kEventsOfOldRow) && key.unmarked())) return std::nullopt;
  return load_key(ctx, key);
}

// As C's "%s" prints it: up to the first zero byte. Redis' error texts quote arguments so.
inline std::string_view until_zero(std::string_view text) { return text.substr(0, text.find('\0')); }

}  // namespace cairn::server
