// A hash within a Call: failures stick to the call, and every change is seen by the next read.
#pragma once

#include "server/commands/collection/call.h"
#include "server/commands/field_expiries.h"
#include "server/commands/hash/hash_access.h"

namespace cairn::server {

inline constexpr uint64_t kFieldExpiryMax = (uint64_t{1} << 46) - 1;  // as in Redis

class HashView {
 public:
  HashView(Call& call, std::string_view key) : call_(call), key_(call.ctx, key) { reload(); }

  bool usable() {
    return call_.ok() &&
           (!key_.found() || key_.meta().type() == ValueType::kHash || call_.reject_with_error(kWrongType));
  }

  bool exists() const { return key_.found(); }
  bool has(std::string_view name) {
    std::optional<ElementValue> value;
    call_.record_read_result(find_value(call_.ctx, key_, name, value));
    return value.has_value();
  }
  // Writes the field's value to the reply, or null. False: there is no such field.
  bool write_value(std::string_view name) {
    std::optional<std::string_view> text;
    call_.record_read_result(find_text(call_.ctx, key_, name, text));
    text ? void(call_.reply_bulk(*text)) : call_.reply.null();
    return text.has_value();
  }
  uint64_t expiry(std::string_view name) {
    const auto ms = FieldExpiries(call_.ctx, key_).find_expiry_ms(name);
    if (!ms) call_.rows_missing();
    return ms.value_or(0);
  }

  void set(Argv pairs, SetFields how) {
    int64_t added = 0;
    call_.record_read_result(set_fields(call_.ctx, key_, pairs, added, how));
    reload();
  }
  void erase(std::string_view name) {
    int64_t removed = 0;
    call_.record_read_result(delete_fields(call_.ctx, key_, {&name, 1}, removed));
    erased_ = erased_ || removed > 0;
    reload();
  }
  void persist(std::string_view name) {
    if (expiry(name) == 0) return;
    set_expiry(name, 0);
    persisted_ = true;
  }
  // Sets the expiry of a field that exists. If that time has passed, it deletes the field and returns false.
  bool expire(std::string_view name, uint64_t ms) {
    const bool lives = ms > call_.ctx.rows.deletes_by_ms();
    if (lives && !key_.exploded()) set({}, {.explode = true});
    lives ? set_expiry(name, ms) : erase(name);
    expiring_ = expiring_ || lives;
    return lives;
  }
  // Sends one event for each kind of change that erase(), persist() and expire() have made.
  void announce() {
    if (persisted_) notify(call_.ctx, kHashEvent, "hpersist", key_.user_key());
    if (expiring_) notify(call_.ctx, kHashEvent, "hexpire", key_.user_key());
    if (erased_) announce_deleted_fields(call_.ctx, key_, "hdel");
  }

 private:
  void reload() { call_.record_read_result(key_.load()); }
  void set_expiry(std::string_view name, uint64_t ms) {
    if (!FieldExpiries(call_.ctx, key_).set_or_clear_expiry(name, ms)) call_.rows_missing();
    reload();
  }

  Call& call_;
  KeyAccess key_;
  bool erased_ = false, persisted_ = false, expiring_ = false;
};

}  // namespace cairn::server
