#include "server/admin/data_routes.h"

#include "config/node_config.h"
#include "server/admin/replica_calls.h"
#include "server/cluster/clients/series_clients.h"
#include "server/cluster/node_admin.h"

namespace cairn::server {

std::optional<Problem> refuse_without_token(const AdminSources& sources) {
  if (!sources.node->has_password() || (sources.config != nullptr && !sources.config->admin_token.empty()))
    return std::nullopt;
  return Problem{.status = 403,
                 .detail = "clients need a password, and this API needs none",
                 .hint = "Set admin.token, and send it as the bearer token."};
}

Problem problem_of(const Error& error) {
  if (error.code == ErrorCode::kNotFound) return no_keyspace("name");
  if (error.code == ErrorCode::kUnsupported) return {.status = 409, .detail = error.message};
  return {.status = error.code == ErrorCode::kInvalidArgument ? 400U : 503U, .detail = error.message};
}

void open_series(const AdminSources& sources, const RouteCall& call, const AdminDone& done,
                 std::function<void(KeyspaceId)> use) {
  if (const auto refused = refuse_without_token(sources)) return done(refused->reply());
  sources.node->series().open(*call.text("name"), [done, use = std::move(use)](const Result<KeyspaceId>& keyspace) {
    keyspace ? use(*keyspace) : done(problem_of(keyspace.error()).reply());
  });
}

std::vector<Answer> series_answers(Answer success) {
  return {success,
          {403, kProblemJson, "Problem", "Clients need a password, and the API has no token"},
          {404, kProblemJson, "Problem", "No such keyspace or series"},
          {409, kProblemJson, "Problem", "The keyspace is convergent"}};
}

void put_bytes_as(nlohmann::json& object, const std::string& name, std::string_view bytes) {
  using nlohmann::json;
  const json text = bytes;
  const auto dump = [&](json::error_handler_t bad_bytes) { return text.dump(-1, ' ', false, bad_bytes); };
  if (dump(json::error_handler_t::ignore) == dump(json::error_handler_t::replace)) {
    object[name] = text;
  } else {
    object[name + "_escaped"] = percent_encode(bytes);
  }
}

}  // namespace cairn::server
