// The rows that say when the fields of an exploded hash expire (docs/internals/formats/collections.md).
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
void drop_chunks(EvalContext& ctx, const KeyAccess& key, const MetaRow& hash, const ElementValue& value);

// After fields were deleted, perhaps the last one.
inline void announce_deleted_fields(EvalContext& ctx, const KeyAccess& hash, std::string_view event) {
  notify(ctx, kHashEvent, event, hash.user_key());
  if (!hash.found()) notify(ctx, kGenericEvent, "del", hash.user_key());
}

// Times are milliseconds since 1970, and 0 is none. Without a value, or with false, rows are missing.
class FieldExpiries {
 public:
  FieldExpiries(EvalContext& ctx, KeyAccess& loaded_hash) : ctx_(ctx), key_(loaded_hash) {}

  std::optional<uint64_t> find(std::string_view name);
  struct Ahead {
    uint64_t due = 0;      // fields that are still to be deleted
    uint64_t next_ms = 0;  // the earliest expiry of the others
  };
  std::optional<Ahead> look_ahead();
  // These may write the meta row, which `loaded_hash` does not notice. Removing an expiry never does.
  bool set(std::string_view name, uint64_t ms);
  bool delete_due(size_t most);  // the last field takes the key with it

 private:
  std::string prefix(char part) const;
  std::string time_row(FieldDue due, std::string_view name) const;
  void save(const MetaRow& hash);

  EvalContext& ctx_;
  KeyAccess& key_;
};

}  // namespace cairn::server
