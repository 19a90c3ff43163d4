// The part of JSON Schema that the admin API uses: type, enum, const, properties, required, additionalProperties,
// items, minimum, maximum, minLength, maxLength, oneOf, anyOf, and $ref to a name of admin/schemas.
#pragma once

#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <string_view>

namespace cairn::server {

struct SchemaError {
  std::string path;  // "for_s", "nodes.0.id"; empty: the whole value
  std::string what;
};

// components.schemas of the OpenAPI document.
const nlohmann::json& schemas();
// A name of admin/schemas as {"$ref": ...}, JSON text as it is.
nlohmann::json schema_of(std::string_view name_or_text);
// Returns the schema that a $ref names, or `schema` itself.
const nlohmann::json& dereferenced(const nlohmann::json& schema);
// Whether this member of an object is an integer that may also be written with a unit (units.h).
bool takes_unit(std::string_view name, const nlohmann::json& schema);
// Replaces the sizes and lengths of time in such members by their numbers, in nested objects too.
std::optional<SchemaError> convert_units(const nlohmann::json& schema, nlohmann::json& value,
                                         const std::string& path = "");
// nullopt: `value` fits.
std::optional<SchemaError> check_schema(const nlohmann::json& schema, const nlohmann::json& value,
                                        const std::string& path = "");

}  // namespace cairn::server
