// The rows that say when the fields of a hash expire. Only a hash that has a row for each field has them
// (docs/internals/formats/collections.md).
#pragma once

#include <optional>
#include <string>

#include "server/commands/key_access.h"

namespace cairn::server {

inline constexpr size_t kFieldsExpiredAtOnce = 500;

inline bool has_due_fields(const EvalContext& ctx, const MetaRow& hash) {
  return hash.first_due.ms != 0 && hash.first_due.ms <= ctx.rows.expired_by_ms();
}

// Deletes the chunk rows of a value that is replaced or deleted.
void delete_field_value_chunks(EvalContext& ctx, const KeyAccess& key, const MetaRow& hash, const ElementValue& value);

// Sends the keyspace events after fields were deleted, and `del` if the last one has gone.
inline void announce_deleted_fields(EvalContext& ctx, const KeyAccess& hash, std::string_view event) {
  notify(ctx, kHashEvent, event, hash.user_key());
  if (!hash.found()) notify(ctx, kGenericEvent, "del", hash.user_key());
}

// Reads and writes the expiries of a hash's fields. Times are Unix milliseconds, and 0 is no expiry. If a function
// returns nothing or false, rows are missing.
class FieldExpiries {
 public:
  FieldExpiries(EvalContext& ctx, KeyAccess& loaded_hash) : ctx_(ctx), key_(loaded_hash) {}

  std::optional<uint64_t> find_expiry_ms(std::string_view name);
  struct Ahead {
    uint64_t due = 0;      // The number of expired fields that are still to be deleted.
    uint64_t next_ms = 0;  // The earliest expiry of the fields that have not expired.
  };
  std::optional<Ahead> count_expired_and_find_next();
  // set_or_clear_expiry() and delete_due() may write the meta row, which `loaded_hash` does not notice. Removing an
  // expiry never writes it.
  bool set_or_clear_expiry(std::string_view name, uint64_t ms);
  bool delete_due(size_t max_fields);  // Deletes at most this many expired fields, and the key with its last field.

 private:
  std::string row_prefix(char part) const;
  std::string expiry_order_row_key(FieldDue due, std::string_view name) const;
  void write_hash_meta(const MetaRow& hash);

  EvalContext& ctx_;
  KeyAccess& key_;
};

}  // namespace cairn::server
