#include "server/session/answers/node_commands.h"

#include <charconv>

#include "base/version.h"
#include "server/commands/command_info.h"
#include "server/commands/key_access.h"
#include "server/session/answers/cluster_reply.h"
#include "server/session/answers/info_reply.h"
#include "server/session/own_commands.h"
#include "server/session/session.h"

namespace cairn::server {
namespace {

void forget(const OwnCall& call) {
  const Topology topology = call.sink.topology();
  if (!topology.cluster_mode) return call.reply.error(kNoClusterSupport);
  const TopologyNode* node = named_node(topology, call.argv[2], call.reply);
  if (node == nullptr) return;
  if (node->id == topology.self) return call.reply.error("ERR a node cannot forget itself; ask another one");
  call.answer_later([&sink = call.sink, id = node->id](ReplyDone done) { sink.decommission(id, std::move(done)); });
}

// No option skips the agreement of the majority.
void failover(const OwnCall& call) {
  const auto is_option = [](std::string_view word) {
    return equals_ignoring_case(word, "FORCE") || equals_ignoring_case(word, "TAKEOVER");
  };
  if (call.sink.whole()) return call.reply.error(kNoClusterSupport);
  if (call.argv.size() > 3 || (call.argv.size() == 3 && !is_option(call.argv[2])))
    return call.reply.error(kSyntaxError);
  call.answer_later([&sink = call.sink](ReplyDone done) { sink.lead_one_more(std::move(done)); });
}

void cluster(const OwnCall& call) {
  const std::string_view subcommand = call.subcommand_name();
  if (subcommand == "SLOTS" || subcommand == "SHARDS" || subcommand == "NODES") {
    note_map_asked(call.client, call.hub, call.sink.now());
  }
  answer_cluster(subcommand, call.argv, call.sink.topology(), call.reply);
}

void info(const OwnCall& call) {
  call.reply.verbatim(info_text(call.sink.info_sections(), call.argv.subspan(1), call.sink.whole(), call.stats));
}

void latency(const OwnCall& call) {
  answer_latency(call.subcommand_name(), call.argv, call.hub, call.stats, call.sink.wall_us() / 1'000'000, call.reply);
}

void lolwut(const OwnCall& call) {
  const Topology topology = call.sink.topology();
  std::string self;
  for (const TopologyNode& node : topology.nodes) {
    if (node.id == topology.self) self = node.hex_id;
  }
  answer_lolwut(self, kVersion, call.reply);
}

// What INFO replication says.
void role(const OwnCall& call) {
  int64_t offset = 0;
  for (const auto& [section, fields] : call.sink.info_sections()) {
    for (const auto& [name, value] : fields) {
      if (name == "master_repl_offset") std::from_chars(value.data(), value.data() + value.size(), offset);
    }
  }
  call.reply.array(3);
  call.reply.bulk("master");
  call.reply.integer(offset);
  call.reply.array(0);
}

void time(const OwnCall& call) {
  const uint64_t now_us = call.sink.wall_us();
  call.reply.array(2);
  for (const uint64_t part : {now_us / 1'000'000, now_us % 1'000'000}) {
    char digits[24];
    const char* end = std::to_chars(digits, digits + sizeof digits, part).ptr;
    call.reply.bulk({digits, static_cast<size_t>(end - digits)});
  }
}

// WAIT and WAITAOF where they do not block: inside MULTI, and with wrong arguments.
void copies_now(const OwnCall& call) {
  CopyRequest request;
  const std::string_view error = request.parse(call.argv);
  error.empty() ? request.answer(call.sink.certain_followers(call.session.written()), call.reply)
                : call.reply.error(error);
}

constexpr OwnCommand kNodeAnswers[] = {
    {"ACL", [](const OwnCall& c) { answer_acl(c.subcommand_name(), c.argv, !c.sink.requirepass().empty(), c.reply); }},
    {"CLUSTER", cluster},
    {"CLUSTER FAILOVER", failover},
    {"CLUSTER FORGET", forget},
    {"COMMAND", [](const OwnCall& c) { answer_command(c.subcommand_name(), c.argv, c.reply); }},
    {"INFO", info},
    {"LATENCY", latency},
    {"LOLWUT", lolwut},
    {"MEMORY", [](const OwnCall& c) { answer_memory(c.subcommand_name(), c.sink.info_sections(), c.hub, c.reply); }},
    {"MODULE", [](const OwnCall& c) { c.reply.array(0); }},
    {"ROLE", role},
    {"SLOWLOG", [](const OwnCall& c) { answer_slowlog(c.subcommand_name(), c.argv, c.hub, c.reply); }},
    {"TIME", time},
    {"WAIT", copies_now},
    {"WAITAOF", copies_now},
};

}  // namespace

std::span<const OwnCommand> node_answers() { return kNodeAnswers; }

}  // namespace cairn::server
