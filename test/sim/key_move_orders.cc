#include "test/sim/key_move_orders.h"

#include <fmt/format.h>

#include <algorithm>

#include "server/cluster/wire/requests.h"
#include "server/coordination/clients/prefix_search.h"

namespace cairn::sim {

void KeyMoveOrders::start(std::vector<std::string> prefixes) {
  prefixes_ = std::move(prefixes);
  schedule_next_order();
}

void KeyMoveOrders::schedule_next_order() {
  world_.after(draw_exponential(random_, 200 * kMillisecond), [this] {
    if (is_stopped_) return;
    SimMachine& machine = *machines_[random_.below(machines_.size())];
    if (machine.running()) machine.run_on_loop([this, &machine] { give_order(*machine.node()); });
    schedule_next_order();
  });
}

server::KeyspaceRecord KeyMoveOrders::draw_keyspace(std::string name) {
  using server::Sharding;
  constexpr std::array kShardings{Sharding::kHash, Sharding::kWhole, Sharding::kRange, Sharding::kCompound};
  server::KeyspaceRecord record{.strategy = {}, .name = std::move(name), .sharding = kShardings.at(random_.below(4))};
  const bool has_slots = record.sharding == Sharding::kHash || record.sharding == Sharding::kCompound;
  record.ranges = has_slots ? static_cast<uint32_t>(random_.between(1, 3)) : 1;
  record.replication.protocol = static_cast<consensus::Protocol>(random_.below(3));
  return record;
}

// Mostly the prefix has a rule, and then it often goes back to where it has come from.
server::KeyspaceRecord KeyMoveOrders::draw_handover(const server::Directory& directory,
                                                    const std::vector<std::string>& names) {
  std::vector<server::PrefixRule> rules;
  for (const auto& [id, record] : directory.keyspaces()) rules.append_range(record.rules);
  server::KeyspaceRecord wanted{.strategy = {}, .name = names[random_.below(names.size())]};
  if (rules.empty() || random_.chance(0.2)) {
    wanted.rules = {{prefixes_[random_.below(prefixes_.size())]}};
    return wanted;
  }
  const server::PrefixRule& rule = wanted.rules.emplace_back(rules[random_.below(rules.size())]);
  if (random_.chance(0.6)) wanted.name = is_default(rule.from) ? "default" : directory.keyspace(rule.from).name;
  return wanted;
}

void KeyMoveOrders::give_order(server::Node& node) {
  using server::Request;
  constexpr size_t kKeyspacesMax = 6;
  const server::Directory& directory = node.directory();
  const server::KeyMoves& moves = directory.key_moves();
  const auto submit = [&](const Request& request) {
    node.admin().submit_operator_request(request, false, [](const std::string& /*reply*/) {});
  };
  if (moves.running) {
    if (random_.chance(0.02)) submit({.kind = Request::Kind::kCancelKeyMove, .serial = moves.running->serial});
    return;
  }
  std::vector<std::string> names;
  for (const auto& [id, record] : directory.keyspaces()) {
    if (!is_default(id) && id != kCursorKeyspace) names.push_back(record.name);
  }
  server::KeyMoveOrder order;
  if (!prefixes_.empty() && !names.empty() && random_.chance(0.5)) {
    order.keyspace = draw_handover(directory, names).encode();
    if (random_.chance(0.4)) order.max_pause_ms = random_.between(10, 200);
    return submit({.kind = Request::Kind::kMovePrefixes, .serial = moves.last_serial + 1, .text = order.encode()});
  }
  order.converts = prefixes_.empty() || names.size() >= kKeyspacesMax || (!names.empty() && random_.chance(0.4));
  if (order.converts && names.empty()) return;
  server::KeyspaceRecord wanted =
      draw_keyspace(order.converts ? names[random_.below(names.size())] : fmt::format("moved{}", moves.last_serial));
  for (uint64_t left = order.converts ? 0 : random_.between(1, 3); left > 0; --left)
    wanted.rules.push_back({prefixes_[random_.below(prefixes_.size())]});
  order.keyspace = wanted.encode();
  if (random_.chance(0.4)) order.max_pause_ms = random_.between(10, 200);
  submit({.kind = Request::Kind::kBeginKeyMove, .serial = moves.last_serial + 1, .text = order.encode()});
}

void KeyMoveOrders::observe(SimMachine& machine) {
  using Outcome = server::KeyMove::Outcome;
  if (machine.node() == nullptr) return;
  for (const server::KeyMoves::Ended& job : machine.node()->directory().key_moves().ended) {
    if (job.serial <= last_ended_) continue;
    last_ended_ = job.serial;
    ++counts_[job.outcome == Outcome::kCancelled         ? "(key move cancelled)"
              : job.outcome != Outcome::kDone            ? "(key move failed)"
              : job.description.contains("is converted") ? "(keyspace converted)"
              : job.description.contains(" to default")  ? "(prefix moved back)"
                                                         : "(prefix moved)"];
    if (job.reason.contains("the copy differs")) problems_.push_back(job.description + ": " + job.reason);
  }
}

void KeyMoveOrders::process_ends(SimMachine& machine) {
  if (machine.node() == nullptr) return;
  if (const auto& move = machine.node()->directory().key_moves().running)
    ++counts_[fmt::format("(process ends in stage {} of a key move)", std::to_underlying(move->stage))];
}

// A client would see the keys behind the rules too, so the node itself searches.
void KeyMoveOrders::look_for_old_keys() {
  const auto running = std::ranges::find_if(machines_, [](const auto& machine) { return machine->running(); });
  if (running == machines_.end()) return;
  SimMachine& machine = **running;
  const auto note = [this](const Result<std::optional<std::string>>& found) {
    if (!found) return problems_.push_back("the search for old keys has failed: " + found.error().message);
    if (*found) problems_.push_back(fmt::format("a keyspace still has keys that have moved: {:.100}", **found));
  };
  machine.run_on_loop([&machine, note] {
    for (const auto& [id, record] : machine.node()->directory().keyspaces()) {
      for (const server::PrefixRule& rule : record.rules)
        server::find_key_with_prefix(machine.node()->data_plane().router(), rule.from, rule.prefix, note);
      for (const std::string& prefix : record.former_prefixes)
        server::find_key_with_prefix(machine.node()->data_plane().router(), id, prefix, note);
    }
  });
}

}  // namespace cairn::sim
