// INFO and the other commands about the node as a whole.
#include <fmt/format.h>

#include <algorithm>
#include <array>

#include "base/ascii.h"
#include "server/commands/info/command_info.h"
#include "server/session/answers/info_reply.h"
#include "server/session/connection_commands.h"
#include "server/session/shared/wording.h"

namespace cairn::server {
namespace {

constexpr std::string_view kKeyspaceTitle = "# Keyspace\r\n";

// `text` has the section of the keyspace, with the share of this node.
std::string with_key_counts(std::string text, const KeyCounts& counts, const DatabaseZero& database) {
  const size_t first = text.find(kKeyspaceTitle) + kKeyspaceTitle.size();
  size_t end = first;
  while (text.compare(end, 2, "db") == 0) end = text.find('\n', end) + 1;
  std::string lines;
  for (const auto& [name, value] : keyspace_info_fields(counts, database))
    lines += fmt::format("{}:{}\r\n", name, value);
  return text.replace(first, end - first, lines);
}

void info(const ConnectionCall& call) {
  if (call.client.sentinel_port) return answer_sentinel_info(call);
  // The session reports only at the end of its input, and an earlier command in that may have changed its state.
  if (const Session* session = call.hub.find(call.client.id)) call.hub.recount(*session);
  const Argv wanted = call.argv.subspan(1);
  std::string text = info_text(collect_info_sections(call.sink, call.client.selected.keyspace, wanted), wanted,
                               sees_standalone(call.client, call.sink), call.stats);
  if (!text.contains(kKeyspaceTitle) || !call.sees_all_nodes()) return call.reply.verbatim(text);
  Peers& peers = *call.hub.peers;
  const std::shared_ptr<const DatabaseZero> database = call.hub.keyspaces.database_zero;
  if (call.late == nullptr)
    return call.reply.verbatim(with_key_counts(std::move(text), peers.count_keys_here(), *database));
  call.answer_later([&peers, database, text = std::move(text), proto = call.reply.proto()](ReplyDone done) {
    peers.count_keys([text, proto, database, done = std::move(done)](const KeyCounts& counts) {
      std::string reply;
      RespWriter(reply, proto).verbatim(with_key_counts(text, counts, *database));
      done(reply);
    });
  });
}

// What INFO replication says.
void role(const ConnectionCall& call) {
  if (call.client.sentinel_port) return answer_sentinel_role(call);
  constexpr std::array<std::string_view, 1> kWanted{"replication"};
  call.reply.array(3);
  call.reply.bulk("master");
  call.reply.integer(static_cast<int64_t>(info_number(call.sink.info_sections(kWanted), "master_repl_offset")));
  call.reply.array(0);
}

void time(const ConnectionCall& call) {
  const uint64_t now_us = call.sink.wall_us();
  call.reply.array(2);
  for (const uint64_t part : {now_us / 1'000'000, now_us % 1'000'000}) call.reply.bulk(std::to_string(part));
}

// WAIT and WAITAOF where they do not block: inside MULTI, and with wrong arguments.
void copies_now(const ConnectionCall& call) {
  CopyRequest request;
  const std::string_view error = request.parse(call.argv);
  error.empty() ? request.answer(call.sink.certain_followers(call.written), call.reply) : call.reply.error(error);
}

// An OK without a store would make a tool copy a file that does not exist.
bool refuses_saves(const ConnectionCall& call) {
  if (call.hub.saves != nullptr && call.hub.saves->has_store()) return false;
  call.reply.error(
      "ERR Cairn writes no RDB file, and every acknowledged write is on disk already; to back up, set backup.stores "
      "and run `cairnd backup create`");
  return true;
}

void save(const ConnectionCall& call) {
  if (call.argv.size() > 2 || (call.argv.size() == 2 && !equals_ignoring_case(call.argv[1], "SCHEDULE")))
    return call.reply.error(kSyntaxError);
  if (refuses_saves(call)) return;
  call.answer_later([&saves = *call.hub.saves, waits = call.spec.name == "SAVE"](ReplyDone done) {
    saves.save(waits, std::move(done));
  });
}

void last_save(const ConnectionCall& call) {
  if (!refuses_saves(call)) call.reply.integer(static_cast<int64_t>(call.hub.saves->last_save_ms() / 1000));
}

constexpr ConnectionCommand kNodeAnswers[] = {
    {"BGSAVE", save},
    {"CAIRN.IMPORT", answer_import},
    {"COMMAND", [](const ConnectionCall& c) { answer_command(c.subcommand_name(), c.argv, c.reply); }},
    {"HOTKEYS", answer_hot_keys},
    {"INFO", info},
    {"LASTSAVE", last_save},
    {"LATENCY", answer_latency},
    {"LOLWUT", answer_lolwut},
    {"MEMORY", answer_memory},
    {"MODULE", [](const ConnectionCall& c) { write_modules(c.reply); }},
    {"ROLE", role},
    {"SAVE", save},
    {"SENTINEL", answer_sentinel},
    {"SLOWLOG", answer_slowlog},
    {"TIME", time},
    {"WAIT", copies_now},
    {"WAITAOF", copies_now},
};

}  // namespace

std::span<const ConnectionCommand> node_answers() { return kNodeAnswers; }

}  // namespace cairn::server
