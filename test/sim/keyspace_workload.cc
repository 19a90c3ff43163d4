#include "test/sim/keyspace_workload.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>

#include "server/resp/reply_parser.h"

namespace cairn::sim {
namespace {
constexpr uint64_t kKeyspaceClient = 1000;  // in the history
constexpr std::string_view kContested = "p:0", kInDatabase = "d:0";
constexpr std::string_view kOrderedHead = "o:";
// The first two tags have one slot and one hash, so their rows lie among each other.
constexpr std::array<std::string_view, 3> kTaggedHeads{"g:{23212703}", "g:{27308578}", "g:{a}"};

std::string numbered_key(std::string_view head, uint64_t number) { return fmt::format("{}{:02}", head, number); }

bool has_active_rule(const server::Directory& directory, const std::string& name) {
  const auto id = directory.keyspace_named(name);
  return id && std::ranges::any_of(directory.keyspace(*id).rules, &server::PrefixRule::active);
}

server::ReplyHead next_head(std::string_view& reply) {
  server::ReplyHead head;
  if (server::read_reply_head(reply, head) == server::ReplyState::kComplete) reply.remove_prefix(head.bytes);
  return head;
}
}  // namespace

std::string KeyspaceWorkload::ordered_key(uint64_t number) { return numbered_key(kOrderedHead, number); }

void KeyspaceWorkload::manage() {
  world_.after(world_.exponential(300 * kMillisecond), [this] {
    if (stopped_) return;
    SimMachine& machine = *machines_[world_.random.below(machines_.size())];
    machine.run_on_loop([this, &machine] {
      if (!stopped_) ask_for_keyspace(*machine.node());
    });
    manage();
  });
}

void KeyspaceWorkload::ask_for_keyspace(server::Node& node) {
  using Kind = server::Request::Kind;
  const server::Directory& directory = node.directory();
  ordered_ = ordered_ || has_active_rule(directory, "ordered");
  compound_ = compound_ || has_active_rule(directory, "compound");
  databases_ = databases_ || directory.whole();
  server::KeyspaceRecord record{
      .strategy = {}, .name = "ordered", .sharding = server::Sharding::kRange, .rules = {{"o:"}}};
  if (ordered_ && !compound_ && world_.random.chance(0.5)) {
    record = {
        .strategy = {}, .name = "compound", .sharding = server::Sharding::kCompound, .ranges = 2, .rules = {{"g:"}}};
  } else if (ordered_) {
    const bool contested = world_.random.chance(0.7);
    record = {.strategy = {}, .name = contested ? "contested" : "passing", .ranges = 1};
    if (contested) record.rules = {{"p:"}};
    if (world_.random.chance(0.5)) record.sharding = server::Sharding::kWhole;
  }
  const Kind later = record.rules.empty() ? Kind::kDeleteKeyspace : Kind::kChangeKeyspace;
  const Kind kind = directory.keyspace_named(record.name) ? later : Kind::kCreateKeyspace;
  node.admin().submit_operator_request({.kind = kind, .text = record.encode()}, false, [](const std::string&) {});
}

void KeyspaceWorkload::drive(SimClient& client) {
  world_.after(world_.exponential(60 * kMillisecond), [this, &client] {
    if (stopped_) return;
    drive(client);
    if (!client.idle()) return;
    Random& random = world_.random;
    const OpKind kind = random.chance(0.4) ? OpKind::kRead : random.chance(0.5) ? OpKind::kWrite : OpKind::kDelete;
    const uint64_t first = random.below(kOrderedKeys), dice = random.below(100);
    if (dice < 15) return use_register(client, std::string(kContested), kind);
    if (dice < 25 && databases_) return use_register(client, std::string(kInDatabase), kind);
    if (!ordered_) return;
    const std::string_view head =
        compound_ && random.chance(0.4) ? kTaggedHeads.at(random.below(kTaggedHeads.size())) : kOrderedHead;
    if (dice < 85) return use_register(client, numbered_key(head, first), kind);
    read_in_order(client, head, first, random.between(first + 1, kOrderedKeys), random.chance(0.5));
  });
}

size_t KeyspaceWorkload::begin_operation(OpKind kind, const std::string& key) {
  Operation& op = history_.emplace_back();
  op.id = history_.size() - 1;
  op.client = kKeyspaceClient;
  op.kind = kind;
  op.key = key;
  if (kind == OpKind::kWrite) op.argument = fmt::format("k{}", op.id);
  op.outcome = Outcome::kUnknown;
  op.invoked = world_.now();
  op.returned = ~Instant{0};
  return op.id;
}

bool KeyspaceWorkload::end_operation(size_t index, std::string_view reply) {
  if (reply.empty() || reply.starts_with("-INDETERMINATE")) return false;
  Operation& op = history_[index];
  op.returned = world_.now();
  op.outcome = reply.starts_with('-') ? Outcome::kNotApplied : Outcome::kOk;
  return op.outcome == Outcome::kOk;
}

void KeyspaceWorkload::use_register(SimClient& client, const std::string& key, OpKind kind) {
  const size_t index = begin_operation(kind, key);
  std::vector<std::string> words{kind == OpKind::kRead ? "GET" : kind == OpKind::kWrite ? "SET" : "DEL", key};
  if (kind == OpKind::kWrite) words.push_back(history_[index].argument);
  if (key == kInDatabase)
    words.insert(words.begin(), {"EVAL", "redis.call('SELECT', 1) return redis.call(unpack(ARGV))", "1", key});
  const bool sent = client.ask(words, [this, index, kind](std::string_view reply) {
    if (!end_operation(index, reply)) return;
    const server::ReplyHead head = next_head(reply);
    if (kind == OpKind::kDelete) history_[index].result = std::to_string(head.number);
    if (kind == OpKind::kRead && head.number >= 0) history_[index].result = std::string(head.text);
  });
  if (!sent) history_.pop_back();
}

// It reads every key of its interval once, also those that it does not show.
void KeyspaceWorkload::read_in_order(SimClient& client, std::string_view head, uint64_t first, uint64_t end,
                                     bool reverse) {
  const size_t begin = history_.size();
  for (uint64_t i = first; i < end; ++i)
    begin_operation(OpKind::kRead, numbered_key(head, reverse ? first + end - 1 - i : i));
  std::vector<std::string> words{"CAIRN.RANGE", numbered_key(head, first), numbered_key(head, end), "WITHVALUES"};
  if (reverse) words.emplace_back("REV");
  const bool sent = client.ask(words, [this, begin, behind = history_.size()](std::string_view reply) {
    bool read = false;
    for (size_t index = begin; index < behind; ++index) read = end_operation(index, reply);
    size_t index = begin;
    for (uint64_t left = read ? next_head(reply).children / 2 : 0; left > 0; --left) {
      const std::string_view key = next_head(reply).text;
      while (index < behind && history_[index].key != key) ++index;
      if (index == behind) return problems_.push_back(fmt::format("CAIRN.RANGE shows {} out of its place", key));
      if (const server::ReplyHead value = next_head(reply); value.number >= 0)
        history_[index].result = std::string(value.text);
      ++index;
    }
  });
  if (!sent) history_.resize(begin);
}

void KeyspaceWorkload::read_back(SimClient& client) {
  use_register(client, std::string(kContested), OpKind::kRead);
  if (databases_) use_register(client, std::string(kInDatabase), OpKind::kRead);
  if (ordered_) read_in_order(client, kOrderedHead, 0, kOrderedKeys, true);
  for (const std::string_view head : kTaggedHeads) {
    if (compound_) read_in_order(client, head, 0, kOrderedKeys, false);
  }
}

}  // namespace cairn::sim
