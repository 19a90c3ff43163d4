// The rows of hashes that store each field in a row of its own (exploded), and the chunk rows of their long values
// (row_format.h).
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "server/commands/field_expiries.h"

namespace cairn::server {

// Looks up a field of a loaded hash that has a row for each field. The value is left empty if there is no such field.
Answered find_element(EvalContext& ctx, KeyAccess& key, std::string_view name, std::optional<ElementValue>& value);
// Reads the bytes of a field's value, which stay valid as long as those of a row. `owner` is the version of the hash.
Answered element_text(EvalContext& ctx, std::string_view key_prefix, uint64_t owner, const ElementValue& value,
                      std::string_view& text);

// Visits the fields of a loaded hash that has a row for each field, in row order, until `visit` returns false.
Answered walk_elements(EvalContext& ctx, KeyAccess& key, const std::optional<std::string>& first_name,
                       const std::function<bool(std::string_view name, const ElementValue& value)>& visit);

// Returns the meta row for a hash that is about to get a row for each field.
MetaRow new_exploded_hash(EvalContext& ctx, const KeyAccess& key, uint64_t expire_ms);
// Whether put_element() would write `value` in chunk rows.
bool is_long_value(const EvalContext& ctx, const MetaRow& hash, std::string_view value);
// Writes the row of one field, and notes in `hash` if the value is long. The chunk rows of the field's old value are
// not deleted.
void put_element(EvalContext& ctx, KeyAccess& key, MetaRow& hash, std::string_view name, std::string_view value);

// All rows of a hash; for evaluations that look at other keys too.
struct HashRows {
  HashRows(std::string prefix, const MetaRow& row) : key_prefix(std::move(prefix)), meta(row) {}
  explicit HashRows(const KeyAccess& key) : HashRows(std::string(key.key_prefix()), key.meta()) {}

  std::string key_prefix;
  MetaRow meta;
  // The texts of long values by their version, once somebody has asked for them.
  std::map<uint64_t, std::string_view> texts;
};
enum class Values : uint8_t { kSkip, kRead };

// Calls `on_count(n)`, then `on_field(name, value)` for each of the n fields of a hash that has a row for each field,
// ordered by the hash of the name. The views last only for the call. If long values turn up that `hash.texts` lacks,
// they are read and the visit starts again. If a row is missing or malformed, the result says so, and the reply is as
// it was before, apart from the error.
Answered visit_elements(EvalContext& ctx, HashRows& hash, Values values, const std::function<void(size_t)>& on_count,
                        const std::function<void(std::string_view name, std::string_view value)>& on_field);

}  // namespace cairn::server
