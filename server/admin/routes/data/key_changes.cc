// Deletes a key or changes its expiry, for the key browser.
#include "server/admin/routes/data/key_changes.h"

#include "server/admin/admin_logins.h"
#include "server/admin/data_routes.h"
#include "server/admin/routes/data/key_reader.h"

namespace cairn::server {
namespace {

// Returns the command that makes the change. Its reply is 1 if the key has changed, and 0 otherwise.
using KeyChange = KeyReader::Command (*)(const nlohmann::json& body, const std::string& key);

KeyReader::Command key_deletion_command(const nlohmann::json& /*body*/, const std::string& key) { return {"DEL", key}; }

KeyReader::Command key_expiry_command(const nlohmann::json& body, const std::string& key) {
  const nlohmann::json& ttl_ms = body.at("ttl_ms");
  if (ttl_ms.is_null()) return {"PERSIST", key};
  return {"PEXPIRE", key, std::to_string(ttl_ms.get<uint64_t>())};
}

void change_one_key(const AdminSources& sources, const CallPointer& call, const AdminDone& done, KeyChange change) {
  const auto key = percent_decode_body_field(*call, "key");
  if (!key) return done(key.error().reply());
  const auto reader = KeyReader::open(sources, call, done, *key);
  if (!reader) return done(reader.error().reply());
  const KeyReader::Command command = change(call->body, *key);
  if (!(*reader)->check_acl_or_reply_forbidden(command)) return;
  (*reader)->run_commands({command}, [&sources, call, command, reader = *reader](const KeyReader::Replies& replies) {
    const std::string keyspace = call->body.at("keyspace");
    audit(sources, call->request, "keys", command[0] + " " + keyspace + " " + call->body.at("key").get<std::string>());
    reader->send_json_reply({{"changed", replies[0].number > 0}});
  });
}

Route key_change_route(const AdminSources& sources, std::string_view path, std::string_view id,
                       std::string_view summary, std::string_view body, KeyChange change) {
  return {.method = "POST",
          .path = path,
          .id = id,
          .summary = summary,
          .access = Access::kAdmin,
          .parameters = {},
          .body = body,
          .answers = {{200, kJson, "KeyChange", "Whether the key has changed"},
                      {403, kProblemJson, "Problem",
                       "The user lacks permission, or clients need a password while the API needs none"},
                      {404, kProblemJson, "Problem", "No such keyspace"},
                      {503, kProblemJson, "Problem",
                       "The write was refused, or was not confirmed in time and may still take effect"}},
          .run = [&sources, change](const CallPointer& call, const AdminDone& done) {
            change_one_key(sources, call, done, change);
          }};
}

}  // namespace

void add_key_change_routes(RouteTable& table, const AdminSources& sources) {
  table.push_back(key_change_route(sources, "/v1/keys/delete", "deleteKey", "Deletes one key", "KeyDeletion",
                                   key_deletion_command));
  table.push_back(key_change_route(sources, "/v1/keys/expire", "expireKey", "Sets or removes the expiry of one key",
                                   "KeyExpiry", key_expiry_command));
}

}  // namespace cairn::server
