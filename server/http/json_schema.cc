#include "server/http/json_schema.h"

#include <algorithm>

#include "server/http/argument_units.h"
#include "server/http/embedded.h"

namespace cairn::server {
namespace {

using nlohmann::json;

constexpr std::string_view kReference = "#/components/schemas/";

std::string below(const std::string& path, const std::string& name) { return path.empty() ? name : path + "." + name; }

bool has_type(const json& value, const std::string& type) {
  if (type == "object") return value.is_object();
  if (type == "array") return value.is_array();
  if (type == "string") return value.is_string();
  if (type == "integer") return value.is_number_integer();
  if (type == "number") return value.is_number();
  if (type == "boolean") return value.is_boolean();
  return type == "null" && value.is_null();
}

std::optional<SchemaError> check_type(const json& schema, const json& value, const std::string& path) {
  const auto type = schema.find("type");
  if (type == schema.end()) return std::nullopt;
  if (type->is_string()) {
    if (has_type(value, *type)) return std::nullopt;
    return SchemaError{path, "must be of type " + type->get<std::string>()};
  }
  for (const json& one : *type) {
    if (has_type(value, one)) return std::nullopt;
  }
  return SchemaError{path, "must be of one of the types " + type->dump()};
}

std::optional<SchemaError> check_scalar(const json& schema, const json& value, const std::string& path) {
  if (const auto choices = schema.find("enum"); choices != schema.end()) {
    bool found = false;
    for (const json& choice : *choices) found = found || choice == value;
    if (!found) return SchemaError{path, "must be one of " + choices->dump()};
  }
  if (value.is_number()) {
    if (schema.contains("minimum") && value < schema["minimum"]) {
      return SchemaError{path, "must be at least " + schema["minimum"].dump()};
    }
    if (schema.contains("maximum") && value > schema["maximum"]) {
      return SchemaError{path, "must be at most " + schema["maximum"].dump()};
    }
  }
  if (value.is_string()) {
    const size_t length = value.get_ref<const std::string&>().size();
    if (length < schema.value("minLength", size_t{0})) return SchemaError{path, "is too short"};
    if (length > schema.value("maxLength", ~size_t{0})) return SchemaError{path, "is too long"};
  }
  return std::nullopt;
}

// "x-fixed" names the members that a thing has and that no change may have.
std::string why_not_here(const json& schema, const std::string& name) {
  std::string all;
  bool is_fixed = false;
  for (const json& fixed : schema.value("x-fixed", json::array())) {
    all += (all.empty() ? "" : ", ") + fixed.get<std::string>();
    is_fixed = is_fixed || fixed == name;
  }
  return is_fixed ? "stays as it was created; the fixed ones are " + all : "is not known here";
}

std::optional<SchemaError> check_object(const json& schema, const json& value, const std::string& path) {
  for (const json& name : schema.value("required", json::array())) {
    if (!value.contains(name)) return SchemaError{below(path, name), "is missing"};
  }
  const json properties = schema.value("properties", json::object());
  const auto rest = schema.find("additionalProperties");
  for (const auto& [name, member] : value.items()) {
    if (const auto known = properties.find(name); known != properties.end()) {
      if (auto error = check_schema(*known, member, below(path, name))) return error;
    } else if (rest != schema.end() && rest->is_boolean() && !rest->get<bool>()) {
      return SchemaError{below(path, name), why_not_here(schema, name)};
    } else if (rest != schema.end() && rest->is_object()) {
      if (auto error = check_schema(*rest, member, below(path, name))) return error;
    }
  }
  return std::nullopt;
}

}  // namespace

const json& schemas() {
  static const json parsed = [] {
    json all = json::object();
    for (const EmbeddedFile& file : embedded_files())
      if (file.path.starts_with("admin/schemas/")) all.update(json::parse(file.text));
    return all;
  }();
  return parsed;
}

json schema_of(std::string_view name_or_text) {
  if (name_or_text.empty()) return {{"type", "string"}};
  if (name_or_text.front() == '{') return json::parse(name_or_text);
  return {{"$ref", std::string(kReference) + std::string(name_or_text)}};
}

const json& dereferenced(const json& schema) {
  const auto reference = schema.find("$ref");
  return reference == schema.end() ? schema : schemas().at(reference->get<std::string>().substr(kReference.size()));
}

bool takes_unit(std::string_view name, const json& schema) {
  const json type = schema.value("type", json());
  const auto allows = [&](const char* one) { return std::find(type.begin(), type.end(), one) != type.end(); };
  return has_unit(name) && allows("integer") && !allows("string");
}

std::optional<SchemaError> convert_units(const json& schema, json& value, const std::string& path) {
  const json& object = dereferenced(schema);
  if (!value.is_object() || !object.contains("properties")) return std::nullopt;
  for (const auto& [name, of_member] : object["properties"].items()) {
    const auto member = value.find(name);
    if (member == value.end()) continue;
    if (member->is_string() && takes_unit(name, of_member)) {
      const Result<uint64_t> number = number_in_unit_of(name, member->get_ref<const std::string&>());
      if (!number) return SchemaError{below(path, name), number.error().message};
      *member = *number;
    }
    if (auto error = convert_units(of_member, *member, below(path, name))) return error;
  }
  return std::nullopt;
}

std::optional<SchemaError> check_schema(const json& schema, const json& value, const std::string& path) {
  if (schema.contains("$ref")) return check_schema(dereferenced(schema), value, path);
  for (const char* several : {"oneOf", "anyOf"}) {
    const auto alternatives = schema.find(several);
    if (alternatives == schema.end()) continue;
    std::optional<SchemaError> last;
    for (const json& one : *alternatives) {
      last = check_schema(one, value, path);
      if (!last) break;
    }
    if (last) return last;
  }
  if (auto error = check_type(schema, value, path)) return error;
  if (auto error = check_scalar(schema, value, path)) return error;
  if (value.is_object()) return check_object(schema, value, path);
  if (value.is_array() && schema.contains("items")) {
    size_t number = 0;
    for (const json& item : value) {
      if (auto error = check_schema(schema["items"], item, below(path, std::to_string(number++)))) return error;
    }
  }
  return std::nullopt;
}

}  // namespace cairn::server
