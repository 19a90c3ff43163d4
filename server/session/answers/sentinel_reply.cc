// SENTINEL is answered from the node's SentinelView. The fields have the names that Redis Sentinel gives them.
#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "server/resp/number.h"
#include "server/session/answers/info_reply.h"
#include "server/session/connection_commands.h"
#include "server/session/session.h"
#include "server/session/shared/sentinel_view.h"

namespace cairn::server {
namespace {

using SentinelFields = std::vector<std::pair<std::string_view, std::string>>;

// A node that advertises a wildcard is best reached where this client has reached it. But all sentinels must name the
// same address for a shared master, so they use that host only if the whole cluster runs on it.
SentinelView sentinel_view_for(const SessionHub& hub, const ClientState& client) {
  SentinelView view = hub.sentinel_view ? hub.sentinel_view(client.listener_kind()) : SentinelView();
  const SentinelNode* self = view.find(view.self);
  const std::string& reached = client.local_address;
  if (self == nullptr || !self->host_is_guessed || !reached.contains(':')) return view;
  const std::string own_host = self->host;
  const auto is_here = [&](const SentinelNode& node) { return node.host_is_guessed && node.host == own_host; };
  if (view.shared_master.value != 0 && !std::ranges::all_of(view.nodes, is_here)) return view;
  for (SentinelNode& node : view.nodes) {
    if (!is_here(node)) continue;
    node.host = reached.substr(0, reached.rfind(':'));
    std::erase_if(node.host, [](char c) { return c == '[' || c == ']'; });
  }
  return view;
}

// Without a master the replies describe this node, as a master that is down.
SentinelNode master_or_self(const SentinelView& view) {
  const SentinelNode* master = view.advertised_master();
  const SentinelNode* described = master != nullptr ? master : view.find(view.self);
  SentinelNode node = described != nullptr ? *described : SentinelNode{view.self};
  // A shared master that only other nodes reach still serves its clients.
  const bool is_up = master != nullptr && master->state != SentinelNode::State::kDown;
  node.state = is_up ? SentinelNode::State::kUp : SentinelNode::State::kDown;
  return node;
}

void write_sentinel_instance_fields(std::string name, const SentinelNode& node, std::string flags,
                                    const SentinelFields& extra_fields, RespWriter& reply) {
  SentinelFields fields{{"name", std::move(name)},
                        {"ip", node.host},
                        {"port", std::to_string(node.port)},
                        {"runid", node.run_id},
                        {"flags", std::move(flags)}};
  fields.insert(fields.end(), extra_fields.begin(), extra_fields.end());
  reply.map(fields.size());
  for (const auto& [field, value] : fields) {
    reply.bulk(field);
    reply.bulk(value);
  }
}

void write_sentinel_master_reply(const SentinelView& view, std::string_view name, RespWriter& reply) {
  const SentinelNode master = master_or_self(view);
  const std::string others = std::to_string(std::max<size_t>(view.nodes.size(), 1) - 1);
  write_sentinel_instance_fields(std::string(name), master, master.serves() ? "master" : "master,s_down,o_down",
                                 {{"role-reported", "master"},
                                  {"config-epoch", "0"},
                                  {"num-slaves", others},
                                  {"num-other-sentinels", others},
                                  {"quorum", std::to_string((view.nodes.size() / 2) + 1)}},
                                 reply);
}

// Predis asks by the older name SLAVES, and insists that the ROLE of what it gets is "slave". The flag `disconnected`
// sends it to the master instead, while redis-py still spreads its reads.
void write_sentinel_replicas_reply(const SentinelView& view, bool asked_as_slaves, RespWriter& reply) {
  const char* flags_if_up = asked_as_slaves ? "slave,disconnected" : "slave";
  const SentinelNode master = master_or_self(view);
  reply.array(view.nodes.size() - static_cast<size_t>(std::ranges::count(view.nodes, master.id, &SentinelNode::id)));
  for (const SentinelNode& node : view.nodes) {
    if (node.id == master.id) continue;
    const bool up = node.state == SentinelNode::State::kUp;
    write_sentinel_instance_fields(fmt::format("{}:{}", node.host, node.port), node,
                                   up ? flags_if_up : "slave,s_down,disconnected",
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

// The nodes do not tell each other their Sentinel ports. Each lies as far from its client port as this node's does.
int64_t sentinel_port_offset(const SentinelView& view, const ClientState& client) {
  const SentinelNode* self = view.find(view.self);
  const std::string_view address = client.local_address;
  int64_t port = 0;
  const bool has_own_port = client.sentinel_port && parse_integer(address.substr(address.rfind(':') + 1), port);
  return has_own_port && self != nullptr ? port - self->port : 0;
}

void write_other_sentinels_reply(const SentinelView& view, int64_t port_distance, RespWriter& reply) {
  reply.array(view.nodes.size() - static_cast<size_t>(std::ranges::count(view.nodes, view.self, &SentinelNode::id)));
  for (SentinelNode node : view.nodes) {
    if (node.id == view.self) continue;
    node.port = static_cast<uint16_t>(node.port + port_distance);
    write_sentinel_instance_fields(node.run_id, node, node.serves() ? "sentinel" : "sentinel,s_down,disconnected", {},
                                   reply);
  }
}

void write_master_address(const SentinelNode* master, RespWriter& reply) {
  if (master == nullptr) return reply.null_array();
  reply.array(2);
  reply.bulk(master->host);
  reply.bulk(std::to_string(master->port));
}

struct SentinelQuestion {
  std::string subcommand, master_name;
  int proto = 2;
};

void write_sentinel_answer(const SessionHub& hub, const ClientState& client, const SentinelView& view,
                           const SentinelQuestion& question, RespWriter& reply) {
  const std::string_view subcommand = question.subcommand;
  const std::vector<std::string_view> names = parse_sentinel_master_names(hub.settings.sentinel_names);
  if (subcommand == "MYID") {
    const SentinelNode* self = view.find(view.self);
    if (self == nullptr || view.self.value == 0)
      return reply.error("CLUSTERDOWN this node is not a member of its cluster yet");
    return reply.bulk(self->run_id);
  }
  if (subcommand == "MASTERS") {
    // Tools such as Redis Insight take a server that answers this for a sentinel without data.
    if (hub.settings.sentinel_names.empty() && !client.sentinel_port)
      return reply.error("ERR this node lists no masters until cluster.sentinel_names is set, for example to mymaster");
    reply.array(names.size());
    for (const std::string_view name : names) write_sentinel_master_reply(view, name, reply);
    return;
  }
  const bool known = std::ranges::find(names, question.master_name) != names.end();
  if (subcommand == "GET-MASTER-ADDR-BY-NAME")
    return write_master_address(known ? view.likeliest_master() : nullptr, reply);
  if (!known) return reply.error("ERR No such master with that name; add it to cluster.sentinel_names");
  if (subcommand == "MASTER") return write_sentinel_master_reply(view, question.master_name, reply);
  if (subcommand == "SENTINELS") return write_other_sentinels_reply(view, sentinel_port_offset(view, client), reply);
  write_sentinel_replicas_reply(view, subcommand == "SLAVES", reply);
}

// Whether the answer is likely to be better in a moment. Of the replies about a master, only its bare address has no
// flag by which a node with an outdated record can send the client to another sentinel.
bool should_delay_answer(const SentinelView& view, const SentinelQuestion& question) {
  if (!question.subcommand.contains("MASTER")) return false;
  const SentinelNode* master = view.advertised_master();
  if (master != nullptr) return !master->serves() || view.is_master_in_doubt;
  return question.subcommand == "GET-MASTER-ADDR-BY-NAME" && view.self.value != 0;
}

// A client that has lost its master asks at once, before the successor is recorded. If it got the old master again, it
// would back off for much longer than the failover takes: node-redis waits for a second.
void answer_after_failover(SessionHub& hub, uint64_t id, const SentinelQuestion& question, Duration waited,
                           const ReplyDone& done) {
  constexpr Duration kLookEvery = 10 * kMillisecond, kWaitMax = 700 * kMillisecond;
  hub.run_after(kLookEvery, [&hub, id, question, waited, done] {
    const Session* session = hub.find(id);
    if (session == nullptr) return;
    const SentinelView view = sentinel_view_for(hub, session->client());
    if (should_delay_answer(view, question) && waited < kWaitMax)
      return answer_after_failover(hub, id, question, waited + kLookEvery, done);
    std::string text;
    RespWriter reply(text, question.proto);
    write_sentinel_answer(hub, session->client(), view, question, reply);
    done(text);
  });
}

}  // namespace

void answer_sentinel(const ConnectionCall& call) {
  const SentinelView view = sentinel_view_for(call.hub, call.client);
  const SentinelQuestion question{std::string(call.subcommand_name()),
                                  std::string(call.argv.size() > 2 ? call.argv[2] : ""), call.reply.proto()};
  if (call.late == nullptr || !should_delay_answer(view, question))
    return write_sentinel_answer(call.hub, call.client, view, question, call.reply);
  call.answer_later([&hub = call.hub, id = call.client.id, question](const ReplyDone& done) {
    answer_after_failover(hub, id, question, 0, done);
  });
}

// A sentinel has no data, so the sections about them are left out.
void answer_sentinel_info(const ConnectionCall& call) {
  constexpr std::array<std::string_view, 1> kServerSection{"server"};
  InfoSections sections = collect_info_sections(call.sink, {}, kServerSection);
  std::erase_if(sections, [](const auto& section) { return section.first != "server"; });
  sections[0].second.emplace_back("redis_mode", "sentinel");

  const SentinelView view = sentinel_view_for(call.hub, call.client);
  const SentinelNode master = master_or_self(view);
  const std::vector<std::string_view> names = parse_sentinel_master_names(call.hub.settings.sentinel_names);
  auto& masters = sections.emplace_back("sentinel", InfoSections::value_type::second_type()).second;
  masters.emplace_back("sentinel_masters", std::to_string(names.size()));
  for (size_t i = 0; i < names.size(); ++i) {
    masters.emplace_back(fmt::format("master{}", i),
                         fmt::format("name={},status={},address={}:{},slaves={},sentinels={}", names[i],
                                     master.serves() ? "ok" : "odown", master.host, master.port,
                                     std::max<size_t>(view.nodes.size(), 1) - 1, view.nodes.size()));
  }

  const auto is_asked = [asked = call.argv.subspan(1)](std::string_view section) {
    return asked.empty() || std::ranges::any_of(asked, [&](std::string_view word) {
             return equals_ignoring_case(word, section) || equals_ignoring_case(word, "DEFAULT") ||
                    equals_ignoring_case(word, "ALL") || equals_ignoring_case(word, "EVERYTHING");
           });
  };
  std::vector<std::string_view> wanted;
  if (is_asked("SERVER")) wanted.emplace_back("server");
  if (is_asked("SENTINEL")) wanted.emplace_back("sentinel");
  call.reply.verbatim(wanted.empty() ? "" : info_text(std::move(sections), wanted, false, nullptr));
}

void answer_sentinel_role(const ConnectionCall& call) {
  const std::vector<std::string_view> names = parse_sentinel_master_names(call.hub.settings.sentinel_names);
  call.reply.array(2);
  call.reply.bulk("sentinel");
  call.reply.array(names.size());
  for (const std::string_view name : names) call.reply.bulk(name);
}

}  // namespace cairn::server
