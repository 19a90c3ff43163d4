// What the operations share that show or change the data of clients.
#pragma once

#include <functional>

#include "server/admin/admin_api.h"

namespace cairn::server {

// The API must not be a way around the password of clients. On the range loop.
std::optional<Problem> refuse_without_token(const AdminSources& sources);
Problem problem_of(const Error& error);  // of SeriesClients

// `use` gets the keyspace of the parameter `name`, if the request may use its series. Otherwise `done` gets the
// problem.
void open_series(const AdminSources& sources, const RouteCall& call, const AdminDone& done,
                 std::function<void(KeyspaceId)> use);
std::vector<Answer> series_answers(Answer success);

// JSON has no strings but those of UTF-8. Other bytes are percent-encoded, under NAME_escaped.
void put_bytes_as(nlohmann::json& object, const std::string& name, std::string_view bytes);

}  // namespace cairn::server
