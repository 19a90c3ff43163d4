#include "server/admin/openapi.h"

#include <fmt/format.h>

#include <algorithm>
#include <cctype>
#include <sstream>

#include "base/version.h"
#include "server/http/argument_units.h"
#include "server/http/arguments.h"
#include "server/http/json_schema.h"

namespace cairn::server {
namespace {

using nlohmann::json;

json schema_of_parameter(const Parameter& parameter) {
  switch (parameter.kind) {
    case ParameterKind::kNumber:
      return {{"type", has_unit(parameter.name) ? json{"integer", "string"} : json("integer")},
              {"minimum", parameter.low},
              {"maximum", parameter.high}};
    case ParameterKind::kChoice: {
      json choices = json::array();
      std::stringstream text{std::string(parameter.choices)};
      for (std::string choice; std::getline(text, choice, '|');) choices.push_back(choice);
      return {{"type", "string"}, {"enum", choices}};
    }
    case ParameterKind::kNode: return {{"type", {"integer", "string"}}};
    case ParameterKind::kText:
    case ParameterKind::kBytes: break;
  }
  return {{"type", "string"}};
}

json parameters_of(const Route& route) {
  json list = json::array();
  for (const Parameter& parameter : route.parameters) {
    const bool in_path = is_in_path(route, parameter.name);
    json example = std::string(parameter.example);
    if (parameter.kind == ParameterKind::kNumber) example = std::stoull(std::string(parameter.example));
    list.push_back({{"name", parameter.name},
                    {"in", in_path ? "path" : "query"},
                    {"required", in_path || parameter.required},
                    {"description", parameter.help},
                    {"schema", schema_of_parameter(parameter)},
                    {"example", std::move(example)}});
  }
  return list;
}

// The router converts sizes and lengths of time before it checks a body, so the description has to allow them.
void allow_units(json& schema) {
  if (!schema.contains("properties")) return;
  for (const auto& [name, member] : schema["properties"].items()) {
    allow_units(member);
    if (!takes_unit(name, member)) continue;
    if (!member["type"].is_array()) member["type"] = json::array({member["type"]});
    member["type"].push_back("string");
  }
}

// The members by which a body may carry the parameters of the query.
json parameters_as_members(const Route& route) {
  json members = json::object();
  for (const Parameter& parameter : route.parameters) {
    if (is_in_path(route, parameter.name)) continue;
    json& member = members[std::string(parameter.name)] = schema_of_parameter(parameter);
    if (parameter.kind == ParameterKind::kChoice && parameter.choices.contains("true"))
      member = {{"anyOf", json::array({member, {{"type", "boolean"}}})}};
    if (parameter.kind == ParameterKind::kText) member["type"] = {"string", "integer", "array"};
    member["description"] = parameter.help;
  }
  return members;
}

// Returns null for a route without a body. A GET takes one too, but OpenAPI advises against describing that.
json request_body_of(const Route& route, json& components) {
  const bool has_parameters = takes_parameters_in_body(route) && route.method != "GET";
  if (route.body.empty() && !has_parameters) return nullptr;
  json schema = route.body.empty() ? json{{"type", "object"}, {"additionalProperties", false}} : schema_of(route.body);
  json& described = schema.contains("$ref") ? components.at(std::string(route.body)) : schema;
  allow_units(described);
  if (has_parameters) {
    const json members = parameters_as_members(route);
    for (const auto& [name, member] : members.items()) described["properties"].emplace(name, member);
  }
  return {{"required", !route.body.empty()}, {"content", {{std::string(route.body_type), {{"schema", schema}}}}}};
}

void add_answer(json& responses, unsigned status, std::string_view type, const json& schema, std::string_view help) {
  json& response = responses[std::to_string(status)];
  if (!response.contains("description")) response["description"] = help;
  if (!type.empty()) response["content"][std::string(type)]["schema"] = schema;
}

// What any operation may answer, from how it was asked.
json responses_of(const Route& route) {
  json responses = json::object();
  for (const Answer& answer : route.answers) {
    add_answer(responses, answer.status, answer.type, schema_of(answer.schema), answer.help);
  }
  const auto problem = [&](unsigned status, std::string_view help) {
    add_answer(responses, status, kProblemJson, schema_of("Problem"), help);
  };
  problem(400, "A parameter, the body or the request itself is wrong; `field` names it.");
  if (route.access.least != Access::kOpen) problem(401, "The login is missing or wrong.");
  problem(403, "The role or the rules of the user do not allow it, or the Origin of the request is another site's.");
  problem(406, "Accept takes none of the media types of this operation.");
  problem(421, "The Host of the request is not a name of this node.");
  if (!route.body.empty() || takes_parameters_in_body(route)) {
    problem(413, "The body is above the limit.");
    problem(415, fmt::format("The body is not {}.", route.body_type));
  }
  problem(503, "The node does not answer in time, or is not ready for this.");
  return responses;
}

json security_schemes() {
  return {
      {"token", {{"type", "http"}, {"scheme", "bearer"}, {"description", "`admin.token`, or one of POST /v1/tokens"}}},
      {"password", {{"type", "http"}, {"scheme", "basic"}, {"description", "Of a user; only over TLS or loopback"}}},
      {"certificate", {{"type", "mutualTLS"}, {"description", "Its common name is the user"}}}};
}

}  // namespace

json openapi(const RouteTable& routes) {
  json paths = json::object(), components = schemas();
  for (const Route& route : routes) {
    json operation = {{"operationId", route.id},
                      {"summary", route.summary},
                      {"x-role", to_string(route.access.least)},
                      {"parameters", parameters_of(route)},
                      {"responses", responses_of(route)}};
    if (json body = request_body_of(route, components); !body.is_null()) operation["requestBody"] = std::move(body);
    if (route.access.least == Access::kOpen) operation["security"] = json::array({json::object()});
    std::string method(route.method);
    std::transform(method.begin(), method.end(), method.begin(), [](unsigned char c) { return std::tolower(c); });
    paths[std::string(route.path)][method] = std::move(operation);
  }
  return {{"openapi", "3.1.0"},
          {"info",
           {{"title", "Cairn admin API"},
            {"version", kVersion},
            {"description",
             "Served by every node on `admin.listen`. Lists and objects tell about the whole cluster unless they say "
             "otherwise. Errors are application/problem+json. `x-role` is the least role that may ask. Parameters of "
             "the query may be members of a JSON body instead, required ones too. An integer whose name ends in "
             "`bytes`, `_ms`, `_s` or `seconds` may be a text such as `100MiB` or `30s`. With the header `Cairn-Node` "
             "or the query parameter `on`, set to the number or name of a node, that node answers any operation; 501, "
             "502, 503 and 504 then say that forwarding has failed. With `all` the answer is a `NodeAnswers`."},
            {"license", {{"name", "see the repository"}, {"url", "about:blank"}}}}},
          {"servers", json::array({{{"url", "/"}}})},
          {"security", json::array({{{"token", json::array()}},
                                    {{"password", json::array()}},
                                    {{"certificate", json::array()}},
                                    json::object()})},
          {"paths", std::move(paths)},
          {"components", {{"schemas", std::move(components)}, {"securitySchemes", security_schemes()}}}};
}

}  // namespace cairn::server
