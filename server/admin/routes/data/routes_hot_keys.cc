// The busiest keys of the cluster.
#include <cmath>

#include "server/admin/data_routes.h"
#include "server/cluster/wire/range_facts.h"
#include "server/node/node_admin.h"
#include "server/session/stats/key_sample.h"
#include "sharding/slot.h"

namespace cairn::server {
namespace {

using nlohmann::json;

constexpr uint64_t kHotKeysListed = 20, kHotKeysListedMax = 100;

json hot_key_json(const NodeAdmin& node, const BusyKeys::Key& key, double all_commands_per_second) {
  const Directory& directory = node.directory();
  const auto range = directory.range_map().locate({key.keyspace, sharding::key_slot(key.name)}, key.name);
  const RangeFacts* led = range && !consensus::is_convergent(key.keyspace) ? node.range_facts(*range) : nullptr;
  json item = {{"keyspace", is_default(key.keyspace) ? "default" : directory.keyspace(key.keyspace).name},
               {"database", key.database != UINT32_MAX ? json(key.database) : json(nullptr)},
               {"commands_per_second", std::round(key.commands_per_second)},
               {"share", std::round(1e4 * key.commands_per_second / all_commands_per_second) / 1e4},
               {"range", range ? json(range->value) : json(nullptr)},
               {"node", led != nullptr ? json(led->leader.value) : json(nullptr)}};
  set_json_text_or_escaped(item, "key", key.name);
  return item;
}

void list_hot_keys(const AdminSources& s, const CallPointer& call, const AdminDone& done) {
  if (const auto refused = problem_if_token_required(s, *call)) return done(refused->reply());
  s.node->find_busy_keys([&s, call, done](const BusyKeys& busy) {
    json keys = json::array(), missing = json::array();
    for (const BusyKeys::Key& key : busy.keys) {
      if (keys.size() < call->number("limit").value_or(kHotKeysListed) &&
          may_read_key(s, *call, key.database, key.name))
        keys.push_back(hot_key_json(*s.node, key, busy.commands_per_second));
    }
    for (const NodeId node : busy.missing) missing.push_back(node.value);
    done(json_reply({{"window_seconds", KeySample::kWindow / kSecond}, {"keys", keys}, {"missing_nodes", missing}}));
  });
}

}  // namespace

void add_hot_key_routes(RouteTable& table, const AdminSources& s) {
  table.push_back({.method = "GET",
                   .path = "/v1/hot-keys",
                   .id = "listHotKeys",
                   .summary = "The keys that the clients of all nodes use most, among those that the caller may read",
                   .access = Access::kViewer,
                   .runs_on = RunsOn::kRangeLoop,
                   .parameters = {{.name = "limit",
                                   .kind = ParameterKind::kNumber,
                                   .help = "the most keys to list; default: 20",
                                   .example = "10",
                                   .low = 1,
                                   .high = kHotKeysListedMax}},
                   .body = {},
                   .answers = {{200, kJson, "HotKeys", "The busiest key first"}},
                   .run = [&s](const CallPointer& call, const AdminDone& done) { list_hot_keys(s, call, done); }});
}

}  // namespace cairn::server
