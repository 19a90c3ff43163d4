// SENTINEL is answered from the node's SentinelView. The fields have the names that Redis Sentinel gives them.
#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "server/session/connection_commands.h"
#include "server/session/parts/sentinel_view.h"

namespace cairn::server {
namespace {

using SentinelFields = std::vector<std::pair<std::string_view, std::string>>;

// A node that advertises a wildcard is best reached where this client has reached it.
SentinelView sentinel_view_for(const ConnectionCall& call) {
  SentinelView view = call.hub.sentinel_view ? call.hub.sentinel_view(call.client.tls) : SentinelView();
  const auto self = std::ranges::find(view.nodes, view.self, &SentinelNode::id);
  const std::string& reached = call.client.local_address;
  if (self != view.nodes.end() && self->host_is_guessed && reached.contains(':')) {
    self->host = reached.substr(0, reached.rfind(':'));
    std::erase_if(self->host, [](char c) { return c == '[' || c == ']'; });
  }
  return view;
}

// Without a master the replies describe this node, as a master that is down.
SentinelNode master_or_self(const SentinelView& view) {
  if (const SentinelNode* master = view.master()) return *master;
  const auto self = std::ranges::find(view.nodes, view.self, &SentinelNode::id);
  return self != view.nodes.end() ? *self : SentinelNode{view.self};
}

void write_instance(std::string name, const SentinelNode& node, std::string flags, const SentinelFields& further,
                    RespWriter& reply) {
  SentinelFields fields{{"name", std::move(name)},
                        {"ip", node.host},
                        {"port", std::to_string(node.port)},
                        {"runid", node.run_id},
                        {"flags", std::move(flags)}};
  fields.insert(fields.end(), further.begin(), further.end());
  reply.map(fields.size());
  for (const auto& [field, value] : fields) {
    reply.bulk(field);
    reply.bulk(value);
  }
}

void write_master(const SentinelView& view, std::string_view name, RespWriter& reply) {
  const SentinelNode master = master_or_self(view);
  const std::string others = std::to_string(std::max<size_t>(view.nodes.size(), 1) - 1);
  write_instance(std::string(name), master, master.serves() ? "master" : "master,s_down,o_down",
                 {{"role-reported", "master"},
                  {"config-epoch", "0"},
                  {"num-slaves", others},
                  {"num-other-sentinels", others},
                  {"quorum", std::to_string((view.nodes.size() / 2) + 1)}},
                 reply);
}

void write_replicas(const SentinelView& view, RespWriter& reply) {
  const SentinelNode master = master_or_self(view);
  reply.array(view.nodes.size() - static_cast<size_t>(std::ranges::count(view.nodes, master.id, &SentinelNode::id)));
  for (const SentinelNode& node : view.nodes) {
    if (node.id == master.id) continue;
    const bool up = node.state == SentinelNode::State::kUp;
    write_instance(fmt::format("{}:{}", node.host, node.port), node, up ? "slave" : "slave,s_down,disconnected",
                   {{"role-reported", "slave"},
                    {"master-link-down-time", "0"},
                    {"master-link-status", up ? "ok" : "err"},
                    {"master-host", master.host},
                    {"master-port", std::to_string(master.port)},
                    {"slave-priority", "100"},
                    {"slave-repl-offset", "0"}},
                   reply);
  }
}

void write_sentinels(const SentinelView& view, RespWriter& reply) {
  reply.array(view.nodes.size() - static_cast<size_t>(std::ranges::count(view.nodes, view.self, &SentinelNode::id)));
  for (const SentinelNode& node : view.nodes) {
    if (node.id == view.self) continue;
    write_instance(node.run_id, node, node.serves() ? "sentinel" : "sentinel,s_down,disconnected", {}, reply);
  }
}

// A null makes a client ask its next sentinel.
void write_master_address(const SentinelNode* master, RespWriter& reply) {
  if (master == nullptr) return reply.null_array();
  reply.array(2);
  reply.bulk(master->host);
  reply.bulk(std::to_string(master->port));
}

}  // namespace

void answer_sentinel(const ConnectionCall& call) {
  const std::string_view subcommand = call.subcommand_name();
  const SentinelView view = sentinel_view_for(call);
  const std::vector<std::string_view> names = sentinel_names(call.hub.settings.sentinel_names);
  RespWriter& reply = call.reply;
  if (subcommand == "MYID") {
    const auto self = std::ranges::find(view.nodes, view.self, &SentinelNode::id);
    if (self == view.nodes.end() || view.self.value == 0)
      return reply.error("CLUSTERDOWN this node is not a member of its cluster yet");
    return reply.bulk(self->run_id);
  }
  if (subcommand == "MASTERS") {
    // Tools such as Redis Insight take a server that answers this for a sentinel without data.
    if (call.hub.settings.sentinel_names.empty())
      return reply.error("ERR this node lists no masters until cluster.sentinel_names is set, for example to mymaster");
    reply.array(names.size());
    for (const std::string_view name : names) write_master(view, name, reply);
    return;
  }
  const bool known = std::ranges::find(names, call.argv[2]) != names.end();
  if (subcommand == "GET-MASTER-ADDR-BY-NAME") return write_master_address(known ? view.master() : nullptr, reply);
  if (!known) return reply.error("ERR No such master with that name; add it to cluster.sentinel_names");
  if (subcommand == "MASTER") return write_master(view, call.argv[2], reply);
  if (subcommand == "SENTINELS") return write_sentinels(view, reply);
  write_replicas(view, reply);
}

}  // namespace cairn::server
