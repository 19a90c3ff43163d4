#include "test/sim/crossing/deleted_keyspace.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>

#include "test/sim/crossing/forms.h"

namespace cairn::sim::crossing {
namespace {
constexpr size_t kUnitsOfOldConnection = 12;

void delete_under_commands(Stage& stage, const server::KeyspaceRecord& record) {
  const auto client = stage.connect(stage.number());
  std::vector<Words> commands;
  for (const Command& command : stage.commands().fill("hash", stage.commands().key("hash1"), true))
    commands.insert(commands.end(), 10, command.words());
  commands.push_back({"BLPOP", stage.commands().key("never"), "0"});
  stage.subject().ask({.kind = server::Request::Kind::kDeleteKeyspace, .text = record.encode()});
  if (const Reply last = client->ask_all(commands).back(); !last.error())
    throw Violation("BLPOP in a deleted keyspace answers " + to_text(last));
  stage.subject().settle();
}

// The command needs the keyspace that its connection has selected.
Command draw_for_selected_keyspace(Stage& stage) {
  for (const auto table = server::command_table();;) {
    Command command = stage.commands().draw(table[stage.random().below(table.size())]);
    const std::string_view name = command.spec().name;
    const Words keys = command.keys();
    const bool has_own_keys =
        !keys.empty() && std::ranges::all_of(keys, [&](const auto& k) { return stage.is_own(k); });
    if (!command.of_node() && (has_own_keys || name == "DBSIZE" || name == "KEYS" || name == "FLUSHDB")) return command;
  }
}

void expect_errors(Stage& stage, Connection& old) {
  constexpr std::array<std::string_view, 5> kFormNames{"alone", "alone", "MULTI", "script", "CAIRN.ONCE"};
  for (size_t i = 0; i < kUnitsOfOldConnection; ++i) {
    const Form& form = form_named(kFormNames.at(stage.random().below(kFormNames.size())));
    const Command command = draw_for_selected_keyspace(stage);
    const Manner manner{.level = {}, .declared = command.keys(), .token = stage.new_token()};
    for (const Reply& reply : perform(old, form, {command}, manner).each) {
      // TS.MADD has an answer for each sample.
      if (reply.error() || (!reply.items.empty() && std::ranges::all_of(reply.items, &Reply::error))) continue;
      throw Violation(fmt::format("{} answers {} in a deleted keyspace with {}, in the form {}",
                                  old.machine().address(), to_text(command.words()), to_text(reply), form.name));
    }
  }
}
}  // namespace

void delete_and_make_again(Stage& stage) {
  Cluster& cluster = stage.subject();
  std::vector<std::unique_ptr<Connection>> old;
  for (const auto& machine : cluster.machines()) old.push_back(stage.connect(*machine, stage.number()));
  const server::KeyspaceRecord record = cluster.directory().keyspace(stage.keyspace());
  delete_under_commands(stage, record);
  stage.create(record);
  const auto fresh = stage.connect(stage.number());
  const std::string key = stage.commands().key("string1");
  fresh->require({"SET", key, "new"});
  if (stage.convergent()) cluster.run_for(kSecond);  // Another site gets the write later.
  for (const auto& connection : old) expect_errors(stage, *connection);
  old.front()->require({"SELECT", std::to_string(stage.number())});
  if (fresh->require({"KEYS", "*"}).items.size() > 1 || old.front()->require({"GET", key}).text != "new")
    throw Violation("a connection of a deleted keyspace has changed the keyspace that has its number now");
}

}  // namespace cairn::sim::crossing
