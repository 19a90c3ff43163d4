#include "server/commands/search/document_filter.h"

#include <algorithm>

#include "server/commands/search/field_values.h"
#include "server/commands/search/text.h"

namespace cairn::server::search {

DocumentFilter::DocumentFilter(const Definition& index, Failure& failure) {
  const auto slot = [&](std::string_view name) { return find_or_add_input_slot(index, name, failure); };
  expression_ = Expression::parse(index.filter_text, slot, failure);
  expression_.bind_parameters({}, failure);
}

// A field of the schema takes precedence over a hash field of the same name.
size_t DocumentFilter::find_or_add_input_slot(const Definition& index, std::string_view name, Failure& failure) {
  const auto known = std::ranges::find(inputs_, name, &Field::alias);
  if (known != inputs_.end()) return static_cast<size_t>(known - inputs_.begin());
  if (const std::optional<size_t> number = index.find_field_by_alias(name)) {
    inputs_.push_back(index.fields[*number]);
  } else if (name == "__key") {
    inputs_.push_back({"", std::string(name)});
  } else {
    if (index.on_json) failure.fail("ERR the FILTER names ", name, ", which is not in the schema");
    inputs_.push_back({std::string(name), std::string(name)});
  }
  failure.fail_if_over_limit(inputs_.size(), kFieldsMax, "fields in a FILTER");
  return inputs_.size() - 1;
}

std::optional<bool> DocumentFilter::passes(Document& document, uint64_t& work) const {
  Work own;
  Row row(inputs_.size()), stack;
  FieldValues values;
  for (size_t slot = 0; slot < inputs_.size(); ++slot) {
    const Field& field = inputs_[slot];
    const bool is_key = field.name.empty() && field.alias == "__key";
    if (!is_key) values.read(document, field, kMatchedBytesMax);
    if (!is_key && values.is_cut() && !values.first()) return std::nullopt;
    const std::optional<std::string_view> text = is_key ? document.key() : values.first();
    if (!text || !own.add(1, text->size())) continue;
    const std::optional<double> number = field.type == FieldType::kNumeric ? parse_search_number(*text) : std::nullopt;
    row[slot] = number ? Value::of_number(*number) : Value::of_text(*text);
    // A boolean of JSON is 1 or 0, as in the FILTER of an aggregation.
    if (field.path == nullptr || (*text != "true" && *text != "false")) continue;
    if (const Result<Shown> shown = display_value_at_path(document, *field.path, false); shown && shown->number)
      row[slot] = Value::of_number(*shown->number);
  }
  const bool passed = expression_.evaluate(row, stack, own).is_true();
  work += own.done;
  return own.ok() ? std::optional(passed) : std::nullopt;
}

}  // namespace cairn::server::search
