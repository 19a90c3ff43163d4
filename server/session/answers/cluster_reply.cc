// CLUSTER is answered from the advertised topology.
#include <algorithm>

#include "server/commands/key_access.h"
#include "server/session/connection_commands.h"
#include "sharding/slot.h"

namespace cairn::server {
namespace {

constexpr std::string_view kNoClusterSupport = "ERR This instance has cluster support disabled";

// The nodes as a connection of one kind reaches them. This node takes the slots of those that have no port for it, and
// forwards their commands.
Topology reached_by(Topology topology, ListenerKind kind) {
  const auto is_out_of_reach = [&](const TopologyNode& node) {
    const bool only_other_kind = kind.tls ? node.tls_port == 0 : node.port == 0 && node.tls_port != 0;
    return (only_other_kind || (kind.internal && node.internal_port == 0)) && node.id != topology.self;
  };
  const auto self = std::ranges::find(topology.nodes, topology.self, &TopologyNode::id);
  for (TopologyNode& node : topology.nodes) {
    if (kind.tls) node.host = node.tls_host;
    if (kind.internal && node.internal_port != 0) {
      node.host = node.internal_host;
      if (node.port != 0) node.port = node.internal_port;
      if (node.tls_port != 0) node.tls_port = node.internal_port;
    }
    if (self == topology.nodes.end() || !is_out_of_reach(node)) continue;
    self->slots.insert(self->slots.end(), node.slots.begin(), node.slots.end());
    std::ranges::sort(self->slots);
  }
  std::erase_if(topology.nodes, is_out_of_reach);
  return topology;
}

// Every node is a master of the slots it is advertised for, and none is anybody's replica: clients cannot
// deal with an address in two roles.
void answer_slots(const Topology& topology, bool tls, RespWriter& reply) {
  struct Row {
    std::pair<uint16_t, uint16_t> slots;
    const TopologyNode* node;
  };
  std::vector<Row> rows;
  for (const TopologyNode& node : topology.nodes) {
    for (const auto& slots : node.slots) rows.push_back({slots, &node});
  }
  std::sort(rows.begin(), rows.end(), [](const Row& a, const Row& b) { return a.slots < b.slots; });
  reply.array(rows.size());
  for (const Row& row : rows) {
    reply.array(3);
    reply.integer(row.slots.first);
    reply.integer(row.slots.second);
    reply.array(4);
    reply.bulk(row.node->host);
    reply.integer(tls ? row.node->tls_port : row.node->port);
    reply.bulk(row.node->hex_id);
    reply.map(0);
  }
}

void answer_shards(const Topology& topology, RespWriter& reply) {
  reply.array(topology.nodes.size());
  for (const TopologyNode& node : topology.nodes) {
    reply.map(3);
    reply.bulk("slots");
    reply.array(2 * node.slots.size());
    for (const auto& [first, last] : node.slots) {
      reply.integer(first);
      reply.integer(last);
    }
    reply.bulk("nodes");
    reply.array(1);
    const bool plain = node.port != 0 || node.tls_port == 0;
    reply.map(plain && node.tls_port != 0 ? 8 : 7);
    reply.bulk("id");
    reply.bulk(node.hex_id);
    if (plain) {
      reply.bulk("port");
      reply.integer(node.port);
    }
    if (node.tls_port != 0) {
      reply.bulk("tls-port");
      reply.integer(node.tls_port);
    }
    reply.bulk("ip");
    reply.bulk(node.host);
    reply.bulk("endpoint");
    reply.bulk(node.host);
    reply.bulk("role");
    reply.bulk("master");
    reply.bulk("replication-offset");
    reply.integer(0);
    reply.bulk("health");
    reply.bulk(node.connected || node.id == topology.self ? "online" : "fail");
    reply.bulk("id");
    reply.bulk(node.hex_id);  // a shard is known by its only member
  }
}

void answer_nodes(const Topology& topology, bool tls, RespWriter& reply) {
  std::string text;
  for (const TopologyNode& node : topology.nodes) {
    const bool self = node.id == topology.self;
    text += node.hex_id + " " + node.host + ":" + std::to_string(tls ? node.tls_port : node.port) + "@" +
            std::to_string(node.bus_port);
    text += self ? " myself,master" : node.connected ? " master" : " master,fail";
    text += " - 0 0 " + std::to_string(topology.epoch);
    text += self || node.connected ? " connected" : " disconnected";
    for (const auto& [first, last] : node.slots) {
      text += " " + std::to_string(first);
      if (last != first) text += "-" + std::to_string(last);
    }
    text += "\n";
  }
  reply.verbatim(text);
}

void answer_info(const Topology& topology, RespWriter& reply) {
  const auto size = std::count_if(topology.nodes.begin(), topology.nodes.end(),
                                  [](const TopologyNode& node) { return !node.slots.empty(); });
  const std::string assigned = std::to_string(topology.slots_assigned);
  const std::string epoch = std::to_string(topology.epoch);
  std::string text;
  const auto line = [&](std::string_view name, std::string_view value) {
    text.append(name).append(":").append(value).append("\r\n");
  };
  line("cluster_enabled", "1");
  line("cluster_state", topology.ok ? "ok" : "fail");
  line("cluster_slots_assigned", assigned);
  line("cluster_slots_ok", topology.ok ? assigned : "0");
  line("cluster_slots_pfail", "0");
  line("cluster_slots_fail", topology.ok ? "0" : assigned);
  line("cluster_known_nodes", std::to_string(topology.nodes.size()));
  line("cluster_size", std::to_string(size));
  line("cluster_current_epoch", epoch);
  line("cluster_my_epoch", epoch);
  line("cluster_stats_messages_sent", "0");
  line("cluster_stats_messages_received", "0");
  line("total_cluster_links_buffer_limit_exceeded", "0");
  reply.verbatim(text);
}

// One outgoing and one incoming connection to every node that can be reached.
void answer_links(const Topology& topology, RespWriter& reply) {
  std::vector<const TopologyNode*> reached;
  for (const TopologyNode& node : topology.nodes) {
    if (node.id != topology.self && node.connected) reached.push_back(&node);
  }
  reply.array(2 * reached.size());
  for (const TopologyNode* node : reached) {
    for (const std::string_view direction : {"to", "from"}) {
      reply.map(6);
      reply.bulk("direction");
      reply.bulk(direction);
      reply.bulk("node");
      reply.bulk(node->hex_id);
      reply.bulk("create-time");
      reply.integer(static_cast<int64_t>(node->connected_ms));
      reply.bulk("events");
      reply.bulk("rw");
      reply.bulk("send-buffer-allocated");
      reply.integer(0);  // frames wait in a buffer that all of a node's groups share
      reply.bulk("send-buffer-used");
      reply.integer(0);
    }
  }
}

// It dials nobody.
void answer_meet(const Topology& topology, Argv argv, RespWriter& reply) {
  const auto is_there = [&](const TopologyNode& node) {
    if (node.internal_port != 0 && node.internal_host == argv[2] && std::to_string(node.internal_port) == argv[3])
      return true;
    if (node.tls_port != 0 && node.tls_host == argv[2] && std::to_string(node.tls_port) == argv[3]) return true;
    return node.host == argv[2] && (std::to_string(node.port) == argv[3] || std::to_string(node.plain_port) == argv[3]);
  };
  if (std::ranges::any_of(topology.nodes, is_there)) return reply.ok();
  reply.error("ERR a node joins when it is started with --join and the peer address of a member");
}

// Null: an error was written.
const TopologyNode* named_node(const Topology& topology, std::string_view hex, RespWriter& reply) {
  for (const TopologyNode& node : topology.nodes) {
    if (node.hex_id == hex) return &node;
  }
  reply.error("ERR Unknown node " + std::string(until_zero(hex)));
  return nullptr;
}

void forget(const ConnectionCall& call) {
  const Topology topology = call.sink.topology();
  if (sees_standalone(call.client, call.sink)) return call.reply.error(kNoClusterSupport);
  const TopologyNode* node = named_node(topology, call.argv[2], call.reply);
  if (node == nullptr) return;
  if (node->id == topology.self) return call.reply.error("ERR a node cannot forget itself; ask another one");
  call.answer_later([&sink = call.sink, id = node->id](ReplyDone done) { sink.decommission(id, std::move(done)); });
}

// No option skips the agreement of the majority.
void failover(const ConnectionCall& call) {
  const auto is_option = [](std::string_view word) {
    return equals_ignoring_case(word, "FORCE") || equals_ignoring_case(word, "TAKEOVER");
  };
  if (sees_standalone(call.client, call.sink)) return call.reply.error(kNoClusterSupport);
  if (call.argv.size() > 3 || (call.argv.size() == 3 && !is_option(call.argv[2])))
    return call.reply.error(kSyntaxError);
  call.answer_later([&sink = call.sink](ReplyDone done) { sink.lead_one_more(std::move(done)); });
}

void cluster(const ConnectionCall& call) {
  const std::string_view subcommand = call.subcommand_name();
  const Topology topology = call.sink.topology();
  RespWriter& reply = call.reply;
  if (sees_standalone(call.client, call.sink)) return reply.error(kNoClusterSupport);
  if (subcommand == "SLOTS" || subcommand == "SHARDS" || subcommand == "NODES") note_map_asked(call.client, call.sink);
  const ListenerKind kind = call.client.listener_kind();
  if (subcommand == "SLOTS") return answer_slots(reached_by(topology, kind), kind.tls, reply);
  if (subcommand == "SHARDS") return answer_shards(reached_by(topology, kind), reply);
  if (subcommand == "NODES") return answer_nodes(reached_by(topology, kind), kind.tls, reply);
  if (subcommand == "INFO") return answer_info(topology, reply);
  if (subcommand == "MEET") return answer_meet(topology, call.argv, reply);
  if (subcommand == "LINKS") return answer_links(topology, reply);
  if (subcommand == "REPLICAS" || subcommand == "SLAVES") {
    if (named_node(topology, call.argv[2], reply) != nullptr) reply.array(0);
    return;
  }
  if (subcommand == "COUNT-FAILURE-REPORTS") {
    if (const TopologyNode* node = named_node(topology, call.argv[2], reply)) {
      reply.integer(node->id == topology.self || node->connected ? 0 : 1);
    }
    return;
  }
  if (subcommand == "KEYSLOT") return reply.integer(sharding::key_slot(call.argv[2]));
  const auto self = std::ranges::find(topology.nodes, topology.self, &TopologyNode::id);  // MYID, MYSHARDID
  if (self == topology.nodes.end()) return reply.error("CLUSTERDOWN this node is not a member of its cluster yet");
  reply.bulk(self->hex_id);
}

constexpr ConnectionCommand kClusterAnswers[] = {
    {"CLUSTER", cluster}, {"CLUSTER FAILOVER", failover}, {"CLUSTER FORGET", forget}};

}  // namespace

std::span<const ConnectionCommand> cluster_answers() { return kClusterAnswers; }

}  // namespace cairn::server
