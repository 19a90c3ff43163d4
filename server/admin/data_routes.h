// What the operations share that show or change the data of clients.
#pragma once

#include <functional>

#include "server/admin/admin_api.h"

namespace cairn::server {

// The command that a request stands for.
struct EquivalentCommand {
  std::vector<std::string> words;
  bool writes_any_key = false;  // that begins like the first argument
};

// The API must not be a way around the passwords and rules of clients. A user has his own rules, a request without a
// login has those of `default`, and admin.token has none. These run on the range loop.
std::optional<Problem> refuse_without_token(const AdminSources& sources, const RouteCall& call);
std::optional<Problem> refuse_by_rules(const AdminSources& sources, const RouteCall& call, KeyspaceId keyspace,
                                       const EquivalentCommand& command);
bool may_read_all_keys(const AdminSources& sources, const RouteCall& call);
Problem problem_of(const Error& error);  // of SeriesClients

// `use` gets the keyspace of the parameter `name`, if the request may use its series. Otherwise `done` gets the
// problem.
void open_series(const AdminSources& sources, const CallPointer& call, EquivalentCommand command, const AdminDone& done,
                 std::function<void(KeyspaceId)> use);
std::vector<Answer> series_answers(Answer success);

// JSON has no strings but those of UTF-8. Other bytes are percent-encoded, under NAME_escaped.
void put_bytes_as(nlohmann::json& object, const std::string& name, std::string_view bytes);

}  // namespace cairn::server
