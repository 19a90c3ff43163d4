// The secondary indexes of all keyspaces.
#include "server/admin/data_routes.h"
#include "server/node/node_admin.h"

namespace cairn::server {
namespace {

using nlohmann::json;

json index_json(const IndexRecord::Index& index, bool with_keys) {
  constexpr std::array kScopes{"local", "global", "async"};
  const search::Definition& definition = index.definition;
  json fields = json::array();
  for (const search::Field& field : definition.fields) {
    fields.push_back({{"name", field.name},
                      {"alias", field.alias},
                      {"type", search::name_of(field.type)},
                      {"unique", field.unique}});
  }
  const bool failed = !index.failure.empty(), built = index.percent == IndexRecord::kBuilt;
  json object = {{"name", definition.name},
                 {"aliases", index.aliases},
                 {"scope", kScopes.at(static_cast<size_t>(definition.scope))},
                 {"prefixes", definition.prefixes},
                 {"fields", std::move(fields)},
                 {"state", built ? "ready" : "building"},
                 {"percent", index.percent},
                 {"failure", nullptr}};
  if (failed) object.update({{"state", "failed"}, {"failure", with_keys ? index.failure : "FT.INFO tells why"}});
  return object;
}

json indexes_json(const AdminSources& s, bool with_keys) {
  const Directory& directory = s.node->directory();
  json list = json::array();
  for (const auto& [id, known] : directory.all_indexes()) {
    const KeyspaceRecord& keyspace = directory.keyspace(id);
    for (const IndexRecord::Index& index : known.record.indexes) {
      if (index.definition.of_labels()) continue;
      list.push_back(index_json(index, with_keys));
      list.back().update({{"keyspace", is_default(id) ? "default" : keyspace.name}, {"number", keyspace.number}});
    }
  }
  return {{"indexes", std::move(list)}};
}

}  // namespace

void add_index_routes(RouteTable& table, const AdminSources& s) {
  table.push_back({.method = "GET",
                   .path = "/v1/indexes",
                   .id = "getIndexes",
                   .summary = "The secondary indexes of all keyspaces",
                   .access = Access::kViewer,
                   .runs_on = RunsOn::kRangeLoop,
                   .parameters = {},
                   .body = {},
                   .answers = {{200, kJson, "Indexes", "As this node knows them"}},
                   .run = [&s](const CallPointer& call, const AdminDone& done) {
                     done(json_reply(indexes_json(s, may_read_all_keys(s, *call))));
                   }});
}

}  // namespace cairn::server
