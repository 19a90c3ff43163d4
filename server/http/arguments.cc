#include "server/http/arguments.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "base/ascii.h"
#include "server/http/argument_units.h"
#include "server/http/json_schema.h"

namespace cairn::server {
namespace {

using nlohmann::json;

constexpr uint64_t kNumberDigitsMax = 18;
// For a body that only stands in for the query. The probes take one without a login, so parsing it must be cheap.
constexpr size_t kParametersBodyBytesMax = 16 * 1024;

Problem invalid_argument_problem(std::string_view name, std::string_view why, std::string_view hint = {}) {
  return {.status = 400,
          .detail = fmt::format("`{}` {}", name, why),
          .hint = std::string(hint),
          .field = std::string(name)};
}

Problem unknown_parameter_problem(std::string_view name) {
  return {.status = 400,
          .detail = fmt::format("there is no parameter `{}`", name),
          .hint = "/v1/openapi.json lists the parameters.",
          .field = std::string(name)};
}

const Parameter* find_route_parameter(const Route& route, std::string_view name, bool in_path) {
  const auto found = std::ranges::find(route.parameters, name, &Parameter::name);
  return found != route.parameters.end() && is_in_path(route, name) == in_path ? &*found : nullptr;
}

// These two return why the value is wrong, or nothing. A size or a length of time becomes its number.
std::string check_and_normalize_number(const Parameter& parameter, std::string& value) {
  if (!is_all_digits(value) && has_unit(parameter.name)) {
    const Result<uint64_t> number = number_in_unit_of(parameter.name, value);
    if (!number) return number.error().message;
    value = std::to_string(*number);
  }
  if (!is_all_digits(value) || value.size() > kNumberDigitsMax) return "is not a whole number";
  const uint64_t number = std::stoull(value);
  if (number >= parameter.low && number <= parameter.high) return {};
  return fmt::format("is not in [{}, {}]", parameter.low, parameter.high);
}

std::string check_and_normalize_value(const Parameter& parameter, std::string& value) {
  switch (parameter.kind) {
    case ParameterKind::kNumber: return check_and_normalize_number(parameter, value);
    case ParameterKind::kChoice: {
      auto choices = split_at(parameter.choices, '|');
      if (std::ranges::count(choices, value) != 0) return {};
      std::erase(choices, "");
      return fmt::format("is not one of {}", fmt::join(choices, ", "));
    }
    case ParameterKind::kNode:
      if (value.empty()) return "is neither the number nor the name of a node";
      if (is_all_digits(value)) return check_and_normalize_number(parameter, value);
      [[fallthrough]];
    case ParameterKind::kText:
      return std::ranges::any_of(value, [](unsigned char c) { return c < ' '; }) ? "holds control characters" : "";
    case ParameterKind::kBytes: break;
  }
  return {};
}

std::optional<Problem> validate_and_store_parameter(const Parameter& parameter, std::string value, RouteCall& call) {
  if (const std::string why = check_and_normalize_value(parameter, value); !why.empty())
    return invalid_argument_problem(parameter.name, why, parameter.help);
  if (call.parameters.emplace(parameter.name, std::move(value)).second) return std::nullopt;
  return invalid_argument_problem(parameter.name, "is given twice");
}

std::optional<Problem> parse_path_and_query_parameters(const Route& route, RouteCall& call) {
  const auto take = [&](std::string_view name, std::string_view raw, bool in_path) -> std::optional<Problem> {
    const Parameter* parameter = find_route_parameter(route, name, in_path);
    if (parameter == nullptr) return unknown_parameter_problem(name);
    std::string value;
    if (!percent_decode(raw, !in_path, value)) return invalid_argument_problem(name, "is not percent-encoded properly");
    return validate_and_store_parameter(*parameter, std::move(value), call);
  };
  const std::string_view target = call.request.target;
  const size_t mark = target.find('?');
  const auto wanted = split_at(route.path, '/'), given = split_at(target.substr(0, mark), '/');
  for (size_t i = 0; i < wanted.size(); ++i) {
    if (!wanted[i].starts_with('{')) continue;
    if (auto wrong = take(wanted[i].substr(1, wanted[i].size() - 2), given.at(i), true)) return wrong;
  }
  if (mark == std::string_view::npos) return std::nullopt;
  for (const std::string_view item : split_at(target.substr(mark + 1), '&')) {
    if (item.empty()) continue;
    const size_t equals = item.find('=');
    std::string name;
    if (!percent_decode(item.substr(0, equals), true, name))
      return Problem{.status = 400, .detail = "the name of a parameter is not percent-encoded properly"};
    if (auto wrong = take(name, equals == std::string_view::npos ? "" : item.substr(equals + 1), false)) return wrong;
  }
  return std::nullopt;
}

// The parser's own message quotes the input, which may be a password. So only the position is passed on.
std::optional<Problem> parse_body(const std::string& text, json& body) {
  try {
    body = json::parse(text);
    return std::nullopt;
  } catch (const json::parse_error& error) {
    const std::string_view before = std::string_view(text).substr(0, std::max<size_t>(error.byte, 1) - 1);
    const size_t line = 1 + static_cast<size_t>(std::ranges::count(before, '\n'));
    const size_t column = line == 1 ? before.size() + 1 : before.size() - before.rfind('\n');
    return Problem{.status = 400,
                   .detail = fmt::format("the body is not JSON: it {} at line {}, column {}",
                                         before.size() == text.size() ? "ends too early" : "goes wrong", line, column),
                   .field = "body",
                   .line = line,
                   .column = column};
  } catch (const json::out_of_range&) {
    return Problem{.status = 400, .detail = "the body has a number that is too large", .field = "body"};
  }
}

// Returns the member as a query would have it, where a list is written with commas. None: it has no such form.
std::optional<std::string> json_to_query_value(const json& member, bool may_be_list) {
  if (member.is_string()) return member.get<std::string>();
  if (member.is_primitive()) return member.dump();
  if (!member.is_array() || !may_be_list) return std::nullopt;
  std::vector<std::string> items;
  for (const json& item : member) {
    auto text = json_to_query_value(item, false);
    if (!text) return std::nullopt;
    items.push_back(std::move(*text));
  }
  return fmt::format("{}", fmt::join(items, ","));
}

// Moves the members that name a parameter out of the body, so that the handler cannot tell how they came.
std::optional<Problem> take_parameters_from_body(const Route& route, RouteCall& call) {
  const json schema = schema_of(route.body);
  const json own = dereferenced(schema).value("properties", json::object());
  for (const Parameter& parameter : route.parameters) {
    const auto member = call.body.find(parameter.name);
    if (member == call.body.end() || is_in_path(route, parameter.name) || own.contains(parameter.name)) continue;
    auto value = json_to_query_value(*member, parameter.kind == ParameterKind::kText);
    // A null is refused: a script whose variable for `dry_run` or `keyspace` is unset must not get the default.
    if (!value || member->is_null())
      return invalid_argument_problem(parameter.name, "must be a string, a number or a boolean", parameter.help);
    if (auto wrong = validate_and_store_parameter(parameter, std::move(*value), call)) return wrong;
    call.body.erase(member);
  }
  return std::nullopt;
}

std::optional<Problem> parse_and_validate_body(const Route& route, RouteCall& call) {
  const std::string& body = call.request.body;
  if (route.body.empty() && body.empty()) return std::nullopt;
  const std::string* type = call.request.header("content-type");
  if (type == nullptr || ascii_lower(bare_media_type(*type)) != route.body_type) {
    if (route.body.empty() && !takes_parameters_in_body(route))
      return Problem{.status = 400, .detail = "this operation takes no body"};
    return Problem{.status = 415,
                   .detail = type == nullptr ? "the request names no Content-Type"
                                             : fmt::format("the body is not {}", route.body_type),
                   .hint = fmt::format("Send the header Content-Type: {}.", route.body_type)};
  }
  if (route.body_type != kJson) return std::nullopt;
  if (route.body.empty() && body.size() > kParametersBodyBytesMax)
    return Problem{.status = 413, .detail = "the body of this operation has at most 16 KiB", .field = "body"};
  if (auto wrong = parse_body(body, call.body)) return wrong;
  if (auto wrong = take_parameters_from_body(route, call)) return wrong;
  if (route.body.empty()) {
    if (!call.body.is_object()) return invalid_argument_problem("body", "must be of type object");
    return call.body.empty() ? std::nullopt : std::optional(unknown_parameter_problem(call.body.begin().key()));
  }
  const json schema = schema_of(route.body);
  auto error = convert_units(schema, call.body);
  if (!error) error = check_schema(schema, call.body);
  if (error) return invalid_argument_problem(error->path.empty() ? "body" : error->path, error->what);
  return std::nullopt;
}

}  // namespace

std::vector<std::string_view> split_at(std::string_view text, char separator) {
  std::vector<std::string_view> parts;
  for (;;) {
    const size_t end = text.find(separator);
    parts.push_back(text.substr(0, end));
    if (end == std::string_view::npos) return parts;
    text.remove_prefix(end + 1);
  }
}

std::string_view without_blanks(std::string_view text) {
  while (!text.empty() && (text.front() == ' ' || text.front() == '\t')) text.remove_prefix(1);
  while (!text.empty() && (text.back() == ' ' || text.back() == '\t')) text.remove_suffix(1);
  return text;
}

std::string_view bare_media_type(std::string_view type) { return without_blanks(type.substr(0, type.find(';'))); }

bool is_all_digits(std::string_view text) {
  return !text.empty() && std::ranges::all_of(text, [](char c) { return c >= '0' && c <= '9'; });
}

bool is_in_path(const Route& route, std::string_view parameter) {
  return route.path.contains(fmt::format("{{{}}}", parameter));
}

bool takes_parameters_in_body(const Route& route) {
  return route.body_type == kJson &&
         std::ranges::any_of(route.parameters, [&](const Parameter& one) { return !is_in_path(route, one.name); });
}

std::optional<Problem> read_arguments(const Route& route, RouteCall& call) {
  if (auto wrong = parse_path_and_query_parameters(route, call)) return wrong;
  if (auto wrong = parse_and_validate_body(route, call)) return wrong;
  for (const Parameter& parameter : route.parameters) {
    if (parameter.required && !call.parameters.contains(parameter.name))
      return invalid_argument_problem(parameter.name, "is missing", fmt::format("It is the {}.", parameter.help));
  }
  return std::nullopt;
}

}  // namespace cairn::server
