#include "server/commands/search/field_values.h"

#include "server/commands/json/matcher.h"
#include "server/commands/json/printer.h"
#include "server/commands/search/json_access.h"
#include "server/commands/search/text.h"

namespace cairn::server::search {
namespace {
constexpr std::string_view kHasWrongJsonType = " has a value of the wrong type";

std::optional<std::string> display_text_of_json(json::Source& source, const json::Value& value) {
  if (value.kind == json::Kind::kNull) return std::nullopt;
  if (value.is_boolean()) return value.kind == json::Kind::kTrue ? "1" : "0";
  if (value.kind == json::Kind::kDouble) return number_text(value.number());
  if (value.kind != json::Kind::kString) return json::to_json_text(source, value);
  std::string joined;
  return std::string(source.read_whole_string(value, joined));
}
}  // namespace

// Adds the matches of a field's path to its values.
struct FieldValues::JsonReader {
  FieldValues& values;
  json::Source& source;
  const Field& field;
  size_t bytes_max;

  bool has_room() const { return values.bytes_ <= bytes_max; }

  void add_match(const json::Value& value) {
    if (value.kind != json::Kind::kArray) return add_scalar(value);
    if (field.type == FieldType::kVector) return add_vector(value);
    for (json::Items items(source, value); has_room() && items.next();) add_scalar(items.value);
  }

  void add_scalar(const json::Value& value) {
    const FieldType type = field.type;
    if (value.is_number() && type == FieldType::kNumeric) {
      add(values.made_.emplace_front(number_text(value.number())));
    } else if (value.is_boolean() && type == FieldType::kTag) {
      add(value.kind == json::Kind::kTrue ? "true" : "false");
    } else if (value.kind == json::Kind::kString && type != FieldType::kNumeric && type != FieldType::kVector) {
      if (count_bytes(value.count))
        values.items_.push_back(value.split ? source.read_whole_string(value, values.made_.emplace_front())
                                            : value.content);
    } else if (value.kind != json::Kind::kNull) {
      values.fault_ = kHasWrongJsonType;
    }
  }

  void add_vector(const json::Value& array) {
    const VectorFormat& format = field.vector;
    if (array.count != format.dimensions) {
      values.fault_ = " is not a vector of the field's size";
      return;
    }
    if (!count_bytes(format.bytes())) return;
    std::string& blob = values.made_.emplace_front();
    blob.reserve(format.bytes());
    for (json::Items items(source, array); items.next() && items.value.is_number();) {
      const double number = items.value.number();
      format.element_bytes == sizeof(float) ? put_fixed(blob, static_cast<float>(number)) : put_fixed(blob, number);
    }
    blob.size() == format.bytes() ? values.items_.push_back(blob) : void(values.fault_ = kHasWrongJsonType);
  }

  void add(std::string_view text) {
    if (count_bytes(text.size())) values.items_.push_back(text);
  }

  // Each further item counts one more byte, as its separator would in a hash. So empty items have a limit too.
  bool count_bytes(size_t bytes) {
    values.bytes_ += bytes + (values.items_.empty() ? 0 : 1);
    return has_room();
  }
};

void FieldValues::read(Document& document, const Field& field, size_t bytes_max) {
  items_.clear();
  made_.clear();
  bytes_ = 0;
  fault_ = {};
  if (field.path == nullptr) {
    const std::optional<std::string_view> value = document.read_field_value(field.name);
    if (value) bytes_ = items_.emplace_back(*value).size();
    is_cut_ = bytes_ > bytes_max;
    return;
  }
  const auto walk = [&](const JsonRoot& root) {
    JsonReader reader{*this, root.source, field, bytes_max};
    const auto take = [&](const json::Value& value, const json::Place& /*place*/) {
      reader.add_match(value);
      return reader.has_room();
    };
    json::visit_matches(root.source, root.value, field.path->steps, std::ref(take));
  };
  is_cut_ = !document.walk_json(std::ref(walk)).empty() || bytes_ > bytes_max;
}

Result<Shown> display_value_at_path(Document& document, const JsonPath& path, bool all_matches) {
  Shown shown;
  const auto first = [&](const JsonRoot& root) {
    json::visit_matches(root.source, root.value, path.steps,
                        [&](const json::Value& value, const json::Place& /*place*/) {
                          shown.text = display_text_of_json(root.source, value);
                          if (value.is_number()) shown.number = value.number();
                          if (value.is_boolean()) shown.number = value.kind == json::Kind::kTrue ? 1 : 0;
                          return false;
                        });
    shown.work = root.source.work_units_spent();
  };
  const auto all = [&](const JsonRoot& root) {
    json::Printer printer(root.source, shown.text.emplace());
    bool found = false;
    printer.begin_container(json::Kind::kArray);
    json::visit_matches(root.source, root.value, path.steps,
                        [&](const json::Value& value, const json::Place& /*place*/) {
                          printer.begin_item();
                          printer.print(value);
                          return found = true;
                        });
    printer.end_container(json::Kind::kArray);
    if (!found) shown.text.reset();
    shown.work = root.source.work_units_spent();
  };
  std::string error = all_matches ? document.walk_json(std::ref(all)) : document.walk_json(std::ref(first));
  if (!error.empty()) return Error{ErrorCode::kInvalidArgument, std::move(error)};
  return shown;
}

}  // namespace cairn::server::search
