#include "test/sim/backups/load_watch.h"

#include <fmt/format.h>

#include <algorithm>

namespace cairn::sim::backups {
namespace {
constexpr std::string_view kCountingScript =
    "local n = 0 for _, key in ipairs(KEYS) do n = n + redis.call('EXISTS', key) end return n";

Words with_watched_keys(Words command, const std::set<std::string>& keys) {
  command.insert(command.end(), keys.begin(), keys.end());
  return command;
}

Words counting_script_for(const std::set<std::string>& keys) {
  return with_watched_keys({"EVAL", std::string(kCountingScript), std::to_string(keys.size())}, keys);
}
}  // namespace

bool LoadWatch::read_through(SimMachine& machine) {
  Connection client(cluster_, machine);
  return !client.ask({"SELECT", std::to_string(subject_.database)}).error() && read(client);
}

void LoadWatch::read_while_catching_up(SimMachine& machine) {
  constexpr size_t kClients = 24;
  // Each client sends before the machine has run again, or soon after.
  std::deque<Connection> clients;
  const Words across =
      subject_.is_convergent ? with_watched_keys({"EXISTS"}, subject_.keys) : counting_script_for(subject_.keys);
  std::vector<Words> local;
  for (const std::string& key : subject_.keys) local.push_back({"CAIRN.WITH", "ONE", "EXISTS", key});
  // One replica of an eventually consistent range promises nothing.
  const auto reads_of = [&](size_t client) {
    return subject_.is_convergent || client % 2 == 0 ? std::vector<Words>{across} : local;
  };
  for (size_t i = 0; i < kClients; ++i) {
    Connection& client = clients.emplace_back(cluster_, machine);
    client.send({{"SELECT", std::to_string(subject_.database)}});
    client.send(reads_of(i));
    cluster_.run_for(cluster_.world().random.between(1, 4) * kMillisecond);
  }
  for (size_t i = 0; i < kClients; ++i) {
    Connection& client = clients[i];
    const bool is_selected = !client.receive().error();
    for (const Words& command : reads_of(i)) {
      if (const Reply reply = client.receive(); is_selected) judge(command, reply);
    }
  }
}

bool LoadWatch::read(Connection& client) {
  const std::string& key =
      *std::next(subject_.keys.begin(), static_cast<ptrdiff_t>(cluster_.world().random.below(subject_.keys.size())));
  const Words exists = with_watched_keys({"EXISTS"}, subject_.keys);
  std::vector<Words> reads{{"EXISTS", key}, {"CAIRN.WITH", "ONE", "EXISTS", key}, {"DBSIZE"}, {"KEYS", "*"}, exists};
  if (!subject_.is_convergent) reads.push_back(counting_script_for(subject_.keys));
  bool is_loading = false;
  for (const Words& command : reads) {
    const Reply reply = client.ask(command);
    is_loading = is_loading || (reply.error() && reply.text.starts_with("LOADING"));
    judge(command, reply);
  }
  if (subject_.is_convergent) return is_loading;
  const Reply executed = client.ask_all({{"MULTI"}, exists, {"EXEC"}}).back();
  judge(exists, executed.items.empty() ? executed : executed.items.front());
  return is_loading;
}

void LoadWatch::judge(const Words& command, const Reply& reply) const {
  if (reply.error() || reply.type == Reply::kLost) return;
  const auto is_watched = [this](const auto& key) { return subject_.keys.contains(key); };
  const bool covers_keyspace = command.front() == "KEYS" || command.front() == "DBSIZE";
  const int64_t all = covers_keyspace ? std::ssize(subject_.keys) : std::ranges::count_if(command, is_watched);
  const int64_t found =
      command.front() == "KEYS" ? std::ranges::count_if(reply.items, is_watched, &Reply::text) : reply.number;
  if (found < all && (found != 0 || subject_.were_there))
    throw Violation(fmt::format("a client sees partial data: {} {} finds {} of {} keys", command.front(),
                                command.size() > 1 ? command[1].substr(0, 10) : "", found, all));
}

}  // namespace cairn::sim::backups
