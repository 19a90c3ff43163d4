// Helpers for the routes that show or change the data of clients.
#pragma once

#include <functional>

#include "server/admin/admin_api.h"

namespace cairn::server {

// The Redis command that a request stands for. The request needs the rights that this command would need.
struct EquivalentCommand {
  std::vector<std::string> words;
  bool writes_any_key = false;  // The request may write any key that begins with the command's first argument.
};

// The API must not be a way around the passwords and rules of clients. A user has that user's rules, a request without
// a login has the rules of `default`, and admin.token has no restrictions. These checks run on the range loop.
std::optional<Problem> problem_if_token_required(const AdminSources& sources, const RouteCall& call);
std::optional<Problem> problem_if_acl_denies(const AdminSources& sources, const RouteCall& call, KeyspaceId keyspace,
                                             const EquivalentCommand& command);
// The same ACL check as problem_if_acl_denies(), for filtering items out of a response. It adds nothing to ACL LOG.
bool acl_rules_allow(const AdminSources& sources, const RouteCall& call, KeyspaceId keyspace,
                     const EquivalentCommand& command);
bool may_read_all_keys(const AdminSources& sources, const RouteCall& call);
bool may_read_all_keys(const acl::User& user);  // Thread safety: any thread.
bool may_read_key(const AdminSources& sources, const RouteCall& call, uint32_t database, std::string_view key);
Problem series_error_to_problem(const Error& error);  // Turns an error of TimeSeriesCommandRunner into an HTTP problem.

// `use` gets the keyspace of the parameter `name`, if the request may use its series. Otherwise `done` gets the
// problem.
void open_series_keyspace(const AdminSources& sources, const CallPointer& call, EquivalentCommand command,
                          const AdminDone& done, std::function<void(KeyspaceId)> use);
std::vector<Answer> documented_series_responses(Answer success);

// Sets `object[name]`. JSON strings must be UTF-8, so other bytes go percent-encoded under NAME_escaped.
void set_json_text_or_escaped(nlohmann::json& object, const std::string& name, std::string_view bytes);

}  // namespace cairn::server
