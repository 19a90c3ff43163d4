// Reads and changes the fields of a hash, whether they are stored in its meta row (inline) or in a row each (exploded).
#pragma once

#include <vector>

#include "server/commands/hash/hash_elements.h"
#include "server/commands/hash/hash_fields.h"

namespace cairn::server {

using Fields = std::vector<HashField>;
Fields& fields_scratch();  // Returns an empty buffer, which is valid until the next call on this thread.
Fields::iterator find_field(Fields& fields, std::string_view name);
// Decodes the fields of an inline hash into `fields`. An absent key has none.
Answered inline_fields(EvalContext& ctx, const KeyAccess& key, Fields& fields);

// Sets `value` to the value of a field. The text of a long value is not read.
Answered find_value(EvalContext& ctx, KeyAccess& key, std::string_view name, std::optional<ElementValue>& value);
Answered find_text(EvalContext& ctx, KeyAccess& key, std::string_view name, std::optional<std::string_view>& text);

// Calls `on_count(n)`, then `on_field(name, value)` for each of the n fields of a loaded hash; views last for the call.
// If a row is missing or malformed, the result says so, and the reply is as it was before, apart from the error. The
// visit may start again after some fields.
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

// The options of set_fields(). After set_fields() or delete_fields(), the key has to be loaded again.
struct SetFields {
  bool keep_expiries = false;
  bool explode = false;  // Gives each field a row of its own, because only such hashes can have fields with an expiry.
};
// `pairs` has names and values in turns. `added` gets the number of fields that are new.
Answered set_fields(EvalContext& ctx, KeyAccess& key, Argv pairs, int64_t& added, SetFields how = {});
Answered delete_fields(EvalContext& ctx, KeyAccess& key, Argv names, int64_t& removed);

}  // namespace cairn::server
