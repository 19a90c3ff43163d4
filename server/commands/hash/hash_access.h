// Reads and changes the fields of a loaded hash or absent key, inline or exploded.
#pragma once

#include <vector>

#include "server/commands/hash/hash_elements.h"
#include "server/commands/hash/hash_fields.h"

namespace cairn::server {

using Fields = std::vector<HashField>;
Fields& fields_scratch();  // cleared; valid until the next call on this thread
Fields::iterator find_field(Fields& fields, std::string_view name);
// Goes on with the fields of an inline hash; none of an absent key.
Answered inline_fields(EvalContext& ctx, const KeyAccess& key, Fields& fields);

// Goes on with the value of a field, without its text if it is long.
Answered find_value(EvalContext& ctx, KeyAccess& key, std::string_view name, std::optional<ElementValue>& value);
Answered find_text(EvalContext& ctx, KeyAccess& key, std::string_view name, std::optional<std::string_view>& text);

// Calls `on_count(n)`, then `on_field(name, value)` for each of the n fields of a loaded hash; views last for the call.
// Kept: what was answered if a row was missing or malformed; the reply is then as it was before, but for the error.
// All may start again after some of them.
template <class OnCount, class OnField>
Answered visit_fields(EvalContext& ctx, KeyAccess& key, Values values, OnCount on_count, OnField on_field) {
  if (key.exploded()) {
    HashRows hash(key);
    return visit_elements(ctx, hash, values, on_count, on_field);
  }
  Fields& fields = fields_scratch();
  if (const Answered answered = inline_fields(ctx, key, fields)) return answered;
  on_count(fields.size());
  for (const HashField& field : fields) on_field(field.name, field.value);
  return std::nullopt;
}

// After these two, `key` has to be loaded again.
struct SetFields {
  bool keep_expiries = false;
  bool explode = false;  // only exploded hashes have fields with an expiry
};
// `pairs`: names and values in turns. Goes on with the number of fields that are new.
Answered set_fields(EvalContext& ctx, KeyAccess& key, Argv pairs, int64_t& added, SetFields how = {});
Answered delete_fields(EvalContext& ctx, KeyAccess& key, Argv names, int64_t& removed);

}  // namespace cairn::server
