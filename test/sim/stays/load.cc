#include "test/sim/stays/load.h"

#include <fmt/format.h>

#include <algorithm>

#include "server/resp/reply_parser.h"

namespace cairn::sim::stays {
namespace {
using Work = Exchange::Work;

constexpr uint64_t kRegisters = 48;
constexpr size_t kLongValueBytes = 2 << 10, kHeavyValueBytes = 16 << 10;
constexpr size_t kLargeValueBytes = server::kLargeFrameBytes + 4096;
constexpr char kPadding = '_';
constexpr Duration kPushAfter = 20 * kMillisecond;

std::string without_padding(std::string_view value) { return std::string(value.substr(0, value.find(kPadding))); }

// Returns the first line of a reply that reports a failure, or nothing. EXEC reports refused writes inside its array.
std::string_view error_in(std::string_view reply) {
  if (const size_t inner = reply.find("\r\n-"); reply.starts_with('*') && inner != std::string_view::npos)
    reply.remove_prefix(inner + 2);
  return reply.starts_with('-') || reply.starts_with("*-1") ? reply.substr(0, reply.find('\r')) : std::string_view();
}
}  // namespace

std::string Exchange::text() const {
  return fmt::format("{}, sent at {}, got {} at {}", what, seconds_text(sent), failure, seconds_text(ended));
}

Load::Load(Cluster& cluster, Duration timeout, bool heavy)
    : cluster_(cluster), world_(cluster.world()), has_log_(!is_convergent(cluster.shape().protocol)) {
  options_.timeout = timeout;
  for (size_t node = 0; node < cluster.size(); ++node) {
    for (int i = 0; i < 2; ++i) add_worker(node, Work::kPlain, 100 * kMillisecond);
    // That node then has over four fifths of the commands.
    for (size_t i = 0; cluster.shape().has_most_clients(node) && i < cluster.size(); ++i)
      add_worker(node, Work::kPlain, 10 * kMillisecond);
    if (has_log_) add_worker(node, Work::kPop, 500 * kMillisecond);
    // A link within a site carries only the writes of its two ends. One client on each would barely make probes late.
    const int writers = cluster.shape().protocol == consensus::Protocol::kSites ? 3 : 1;
    for (int i = 0; heavy && i < writers; ++i) add_worker(node, Work::kBytes, writers * 60 * kMillisecond);
    add_worker(node, Work::kLarge, 6 * kSecond);
    add_worker(node, Work::kSystem, 2 * kSecond);
    cluster.machine(node).session_output = [this, &machine = cluster.machine(node)](uint64_t session) {
      for (SimClient& client : clients_) client.output_ready(machine, session);
    };
  }
  cluster.before_end = [this](size_t node) { process_ends(node); };
}

Load::~Load() {
  for (size_t node = 0; node < cluster_.size(); ++node) {
    cluster_.machine(node).session_output = nullptr;
    process_ends(node);
  }
  cluster_.before_end = nullptr;
}

SimClient& Load::add_client(size_t node) {
  SimClient& client = clients_.emplace_back(world_, clients_.size() + 1, cluster_.machines(), options_, history_);
  client.stop();  // It sends only what a worker asks for.
  client.stay_at(&cluster_.machine(node));
  return client;
}

void Load::add_worker(size_t node, Work work, Duration think_mean) {
  workers_.push_back({node, work, think_mean, &add_client(node), work == Work::kPop ? &add_client(node) : nullptr});
}

void Load::process_ends(size_t node) {
  process_ends_ = true;
  for (SimClient& client : clients_) client.machine_gone(cluster_.machine(node));
  process_ends_ = false;
}

void Load::start() {
  for (Worker& worker : workers_) think(worker);
}

void Load::think(Worker& worker) {
  world_.after(world_.exponential(worker.think_mean), [this, &worker] {
    act(worker);
    if (worker.open == 0) think(worker);  // The node has taken no connection.
  });
}

void Load::act(Worker& worker) {
  const auto send = [&](Words words) { ask(worker, *worker.client, {std::move(words)}); };
  switch (worker.work) {
    case Work::kPlain: return use_registers(worker);
    case Work::kPop: return pop(worker);
    case Work::kBytes: return send({"SET", draw_key("heavy", 32), std::string(kHeavyValueBytes, kPadding)});
    case Work::kLarge:
      if (world_.random.chance(0.5)) return send({"GET", draw_key("large", 4)});
      return send({"SET", draw_key("large", 4), std::string(kLargeValueBytes, kPadding)});
    case Work::kSystem:
      return send({"ACL", "SETUSER", fmt::format("guest{}", worker.node), "resetkeys", fmt::format("~{}", ++serial_)});
  }
}

// A new connection sends SELECT ahead of its first request. SimClient cannot do that itself, because it expects the
// reply at once, and in a cluster with users a node may first have to ask for them. False: the node takes no
// connection.
bool Load::connect(SimClient& client) {
  if (client.connected() && !refusals_.contains(&client)) return true;
  refusals_.erase(&client);
  return client.ask({"SELECT", std::to_string(kKeyspaceNumber)}, [this, &client](std::string_view reply) {
    if (reply.starts_with('-')) refusals_[&client] = reply;
  });
}

// Several commands run as one transaction. False: the node has taken no connection.
bool Load::ask(Worker& worker, SimClient& client, const std::vector<Words>& commands, OnReply on_reply) {
  if (!connect(client)) return false;
  const bool several = commands.size() > 1;
  std::string what = several ? "EXEC of" : "";
  for (const Words& words : commands) what += fmt::format("{}{} {}", what.empty() ? "" : " ", words[0], words[1]);
  if (several) {
    client.ask({"MULTI"}, {});
    for (const Words& words : commands) client.ask(words, {});
  }
  const auto done = [this, &worker, &client, index = exchanges_.size(),
                     on_reply = std::move(on_reply)](std::string_view reply) {
    if (const auto refusal = refusals_.find(&client); refusal != refusals_.end()) reply = refusal->second;
    end(exchanges_[index], reply);
    if (on_reply) on_reply(reply);
    if (--worker.open == 0) think(worker);
  };
  client.ask(several ? Words{"EXEC"} : commands.front(), done);
  ++worker.open;
  Exchange& exchange = exchanges_.emplace_back();
  exchange.node = worker.node;
  exchange.work = worker.work;
  exchange.what = std::move(what);
  exchange.sent = world_.now();
  return true;
}

void Load::end(Exchange& exchange, std::string_view reply) {
  exchange.ended = world_.now();
  exchange.cut_off = process_ends_;
  if (reply.empty() && !process_ends_) exchange.failure = "no reply";
  if (const std::string_view error = error_in(reply); !error.empty()) exchange.failure = fmt::format("\"{}\"", error);
  if (exchange.failed())
    world_.trace(fmt::format("client of {} fails: {}", cluster_.machine(exchange.node).name(), exchange.text()));
}

std::string Load::draw_key(std::string_view prefix, uint64_t count) {
  return fmt::format("{}{}", prefix, world_.random.below(count));
}

std::string Load::draw_value() {
  return fmt::format("v{}", ++serial_) + std::string(world_.random.chance(0.2) ? kLongValueBytes : 0, kPadding);
}

void Load::use_registers(Worker& worker) {
  const uint64_t dice = world_.random.below(100);
  Words keys{draw_key("r", kRegisters)};
  const bool spans = dice >= (cluster_.shape().gathers ? 50 : 85);
  while (has_log_ && spans && keys.size() < 2) {
    if (std::string key = draw_key("r", kRegisters); key != keys.front()) keys.push_back(std::move(key));
  }
  use_keys(worker, dice < 40 ? OpKind::kRead : OpKind::kWrite, keys);
}

void Load::use_keys(Worker& worker, OpKind kind, const Words& keys) {
  const std::string value = kind == OpKind::kWrite ? draw_value() : "";
  std::vector<Words> commands;
  for (const std::string& key : keys) commands.push_back(value.empty() ? Words{"GET", key} : Words{"SET", key, value});
  const auto settle_all = [this, first = history_.size(), count = keys.size()](std::string_view reply) {
    for (size_t i = first; i < first + count; ++i) settle(history_[i], reply);
  };
  if (!ask(worker, *worker.client, commands, settle_all)) return;
  for (const std::string& key : keys) {
    history_.push_back({history_.size(), worker.node + 1, key, kind, without_padding(value), Outcome::kUnknown,
                        std::nullopt, world_.now(), ~Instant{0}});
  }
}

void Load::settle(Operation& operation, std::string_view reply) {
  if (reply.empty() || reply.starts_with("-INDETERMINATE")) return;
  operation.returned = world_.now();
  operation.outcome = error_in(reply).empty() ? Outcome::kOk : Outcome::kNotApplied;
  if (operation.kind != OpKind::kRead || operation.outcome != Outcome::kOk) return;
  server::ReplyHead head;
  (void)server::read_reply_head(reply, head);
  if (head.number != -1) operation.result = without_padding(head.text);
}

// Each pop waits at a new list, so it really blocks, and the pops meet all ranges.
void Load::pop(Worker& worker) {
  const std::string list = fmt::format("list{}", ++serial_);
  if (!ask(worker, *worker.client, {{"BLPOP", list, "0"}})) return;
  ++worker.open;
  world_.after(kPushAfter, [this, &worker, list] {
    ask(worker, *worker.pusher, {{"RPUSH", list, "element"}});
    if (--worker.open == 0) think(worker);
  });
}

}  // namespace cairn::sim::stays
