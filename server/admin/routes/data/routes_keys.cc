// The routes that show keys: CAIRN.RANGE over HTTP, and those of the console's key browser.
#include <fmt/format.h>

#include <algorithm>

#include "server/admin/data_routes.h"
#include "server/admin/replica_calls.h"
#include "server/admin/routes/data/key_changes.h"
#include "server/admin/routes/data/key_reader.h"
#include "server/commands/generic/ordered_page.h"
#include "server/node/node_admin.h"

namespace cairn::server {
namespace {

using nlohmann::json;

constexpr uint64_t kUsualKeys = 100, kKeysOfPageMax = 10'000;

bool is_parameter_true(const RouteCall& call, std::string_view name) {
  return call.text(name) != nullptr && *call.text(name) == "true";
}

std::string parameter_text(const RouteCall& call, std::string_view name) {
  return call.text(name) != nullptr ? *call.text(name) : "";
}

std::string next_page_link_header(const RouteCall& call, std::string_view bound, const std::string& key) {
  std::string link = fmt::format("</v1/keyspaces/{}/keys?{}={}", *call.text("name"), bound, percent_encode(key));
  for (const auto& [name, value] : call.parameters) {
    if (name != "name" && name != bound) link += fmt::format("&{}={}", name, percent_encode(value));
  }
  return link + ">; rel=\"next\"";
}

AdminReply make_key_page_reply(const RouteCall& call, const Result<NodeAdmin::Elements>& reply) {
  if (!reply) return Problem{.status = 503, .detail = reply.error().message}.reply();
  const size_t step = is_parameter_true(call, "values") ? 2 : 1;
  json list = json::array();
  std::string last;
  for (size_t at = 0; at + step <= reply->size(); at += step) {
    json& item = list.emplace_back(json::object());
    last = (*reply)[at].value_or("");
    set_json_text_or_escaped(item, "key", last);
    if (step == 1) continue;
    if (const std::optional<std::string_view>& value = (*reply)[at + 1]) {
      set_json_text_or_escaped(item, "value", *value);
    } else {
      item["value"] = nullptr;
    }
  }
  AdminReply answer = json_reply(list);
  const bool reverse = is_parameter_true(call, "reverse");
  if (list.size() == call.number("limit").value_or(kUsualKeys) && !(reverse && last.empty()))
    answer.headers.emplace_back(
        "Link", reverse ? next_page_link_header(call, "end", last) : next_page_link_header(call, "start", last + '\0'));
  return answer;
}

void list_keys(const AdminSources& s, const CallPointer& call, const AdminDone& done) {
  if (const auto refused = problem_if_token_required(s, *call)) return done(refused->reply());
  const auto id = s.node->directory().keyspace_named(*call->text("name"));
  if (!id) return done(no_keyspace("name").reply());
  if (!is_ordered(*id) && !is_compound(*id)) {
    return done(
        Problem{.status = 409, .detail = "its sharding is not range or compound, so its keys have no order"}.reply());
  }
  std::vector<std::string> words{"CAIRN.RANGE", parameter_text(*call, "start"), parameter_text(*call, "end"), "LIMIT",
                                 std::to_string(call->number("limit").value_or(kUsualKeys))};
  if (is_compound(*id) && common_hash_tag_of_bounds(words[1], words[2]).empty()) {
    return done(
        Problem{.status = 400,
                .detail = "in a compound keyspace start and end need the same {tag}, or one of them is left out",
                .hint = "For example, start is user:{7}:a and end is user:{7}:m.",
                .field = "start"}
            .reply());
  }
  if (is_parameter_true(*call, "reverse")) words.emplace_back("REV");
  if (is_parameter_true(*call, "values")) words.emplace_back("WITHVALUES");
  if (const auto refused = problem_if_acl_denies(s, *call, *id, {words})) return done(refused->reply());
  s.node->run_key_range_command(
      *id, words, [call, done](const Result<NodeAdmin::Elements>& reply) { done(make_key_page_reply(*call, reply)); });
}

// These only read. They are POSTs because a key may be longer than a request line.
Route key_browser_route(std::string_view path, std::string_view id, std::string_view summary, std::string_view body,
                        std::string_view page, Handler run) {
  return {.method = "POST",
          .path = path,
          .id = id,
          .summary = summary,
          .access = Access::kViewer,
          .parameters = {},
          .body = body,
          .answers = {{200, kJson, page, "One page"},
                      {403, kProblemJson, "Problem",
                       "The user lacks permission, or clients need a password while the API needs none"},
                      {404, kProblemJson, "Problem", "No such keyspace"},
                      {409, kProblemJson, "Problem", "A key is too long, or has just changed its type"}},
          .run = std::move(run)};
}

}  // namespace

void add_key_routes(RouteTable& table, const AdminSources& sources) {
  const auto choice = [](std::string_view name, std::string_view help) {
    return Parameter{
        .name = name, .kind = ParameterKind::kChoice, .help = help, .example = "true", .choices = "true|false"};
  };
  table.push_back(
      {.method = "GET",
       .path = "/v1/keyspaces/{name}/keys",
       .id = "listKeys",
       .summary = "Keys of an ordered keyspace, or of one tag in a compound one, in their order",
       .access = Access::kViewer,
       .parameters = {{.name = "name", .help = "name of the keyspace", .example = "default"},
                      {.name = "start", .kind = ParameterKind::kBytes, .help = "the lowest key", .example = "a"},
                      {.name = "end", .kind = ParameterKind::kBytes, .help = "only keys below it", .example = "b"},
                      {.name = "limit",
                       .kind = ParameterKind::kNumber,
                       .help = "keys of one page, 100 by default; the header Link names the next page",
                       .example = "100",
                       .low = 1,
                       .high = kKeysOfPageMax},
                      choice("reverse", "true: the highest key first"),
                      choice("values", "true: with the values of strings")},
       .body = {},
       .answers = {{200, kJson, R"({"type": "array", "items": {"$ref": "#/components/schemas/Key"}})", "One page"},
                   {403, kProblemJson, "Problem",
                    "The user lacks permission, or clients need a password while the API needs none"},
                   {404, kProblemJson, "Problem", "No such keyspace"},
                   {409, kProblemJson, "Problem", "The keyspace is neither ordered nor compound"}},
       .run = [&sources](const CallPointer& call, const AdminDone& done) { list_keys(sources, call, done); }});
  table.push_back(key_browser_route(
      "/v1/keys/list", "browseKeys", "Keys with a prefix, in any keyspace, with their type, size, expiry and range",
      "KeySearch", "KeyListing",
      [&sources](const CallPointer& call, const AdminDone& done) { answer_key_listing(sources, call, done); }));
  table.push_back(key_browser_route(
      "/v1/keys/count", "countKeys", "How many keys have a prefix, in all and by the next part of their names",
      "KeyCountRequest", "KeyCounts",
      [&sources](const CallPointer& call, const AdminDone& done) { answer_key_count(sources, call, done); }));
  table.push_back(key_browser_route(
      "/v1/keys/value", "readValue", "One page of the value of a key, of any type", "ValueRequest", "ValuePage",
      [&sources](const CallPointer& call, const AdminDone& done) { answer_value_page(sources, call, done); }));
  add_key_change_routes(table, sources);
}

}  // namespace cairn::server
