// Clients of a convergent keyspace, and what they may see. Where quorums meet, every read is judged. Otherwise only the
// last ones are, after the replicas have become equal.
//
//   registers  a read returns no write that a later, acknowledged one has overwritten
//   things     keys, members and fields that are added once and removed once: none is lost, and none comes back
//   counters   they lie between the increments that were acknowledged and those that may have been applied
//   sessions   a connection with SESSION reads its own writes
//   rivals     of two SETs at one moment, one wins with its value and its expiry
//   heirs      a counter that begins in a key that has expired stays, also while that is purged
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <array>
#include <deque>
#include <map>
#include <set>

#include "server/replica/replica.h"
#include "server/resp/reply_parser.h"
#include "sharding/slot.h"
#include "test/sim/protocol_workload.h"

namespace cairn::sim {
namespace {
using Words = std::vector<std::string>;

class ConvergentWorkload final : public ProtocolWorkload {
 public:
  explicit ConvergentWorkload(Stage stage) : stage_(std::move(stage)), random_(stage_.world.random) {}

  void drive(SimClient& client) override {
    stage_.world.after(stage_.world.exponential(20 * kMillisecond), [this, &client] {
      if (stopped_) return;
      drive(client);
      if (client.idle()) issue(client);
      last_client_ = &client;
    });
  }
  void stop() override { stopped_ = true; }
  uint64_t operations() const override { return commands_.size(); }
  uint64_t answered() const override { return static_cast<uint64_t>(std::ranges::count_if(commands_, &Command::ok)); }

  std::vector<std::string> judge(SimClient& client) override {
    if (stage_.choice.sites != 0) write_in_cut_sites(client);
    if (!stage_.run_until(stage_.world.now() + 60 * kSecond, [this] { return converged(); }))
      problems_.emplace_back("the replicas are not equal 60 s after healing");
    final_ = true;
    for (const auto& [key, writes] : registers_) read_register(client, key);
    for (const auto& [key, increments] : counters_) read_counter(client, key);
    for (size_t thing = 0; thing < things_.size(); ++thing) look_for(client, thing);
    for (size_t key = 0; key < rivals_; ++key) read_rivals(client, key);
    for (const std::string& key : heirs_) read_heir(client, key);
    stage_.run_until(stage_.world.now() + 30 * kSecond, [&] { return client.idle(); });
    return problems_;
  }

 private:
  struct Command {
    Instant invoked = 0, returned = kNever;  // kNever: it may take effect at any time
    bool ok = false, refused = false;
    std::optional<std::string> value = {};  // of a write to a register
    int64_t number = 0;                     // an increment; the reply of a removal
  };
  struct Thing {
    size_t kind = 0;  // in kThingCommands
    std::string name;
    const Command* added = nullptr;
    const Command* removed = nullptr;
  };
  static constexpr std::array<std::array<std::string_view, 4>, 3> kThingCommands{
      {{"", "SET", "DEL", "EXISTS"}, {"set", "SADD", "SREM", "SISMEMBER"}, {"hash", "HSET", "HDEL", "HEXISTS"}}};
  using Replied = std::function<void(Command&, const server::ReplyHead&)>;

  Command& send(SimClient& client, const Words& words, Replied replied = {}) {
    Command& command = commands_.emplace_back(Command{stage_.world.now()});
    const auto done = [this, &command, words, replied = std::move(replied)](std::string_view reply) {
      if (stage_.world.verbose)
        fmt::print("op {} {} {}: {}\n", command.invoked, stage_.world.now(), fmt::join(words, " "), reply);
      server::ReplyHead head;
      const bool unknown = reply.empty() || reply.starts_with("-INDETERMINATE");
      command.ok =
          !unknown && server::read_reply_head(reply, head) == server::ReplyState::kComplete && head.type != '-';
      command.refused = !unknown && !command.ok;
      if (!unknown) command.returned = stage_.world.now();
      if (command.ok && replied) replied(command, head);
      if (final_ && !command.ok && !reply.starts_with("-SIBLINGS"))
        problems_.push_back(fmt::format("{} fails after healing: {}", fmt::join(words, " "), reply));
    };
    command.refused = !client.ask(words, done);
    return command;
  }

  bool is_judged() const { return stage_.choice.quorums_meet || (final_ && stage_.choice.keeps_writes); }

  void issue(SimClient& client) {
    if (random_.chance(0.04)) return write_rivals(client);
    if (random_.chance(0.15)) return use_expiring(client);
    const uint64_t dice = random_.below(100);
    const std::string key = std::to_string(random_.below(3));
    if (dice < 20) return write_register(client, "r" + key);
    if (dice < 40) return read_register(client, "r" + key);
    if (dice < 55) return void(count(client, "c" + key));
    if (dice < 62) return read_counter(client, "c" + key);
    if (dice < 68) return use_session(client);
    if (dice < 78 || things_.empty()) return add_thing(client);
    // Mostly one of the last, whose writes may still be on their way.
    const size_t thing = things_.size() - 1 - random_.below(std::min<size_t>(things_.size(), dice % 2 == 0 ? 8 : 1000));
    dice < 88 ? remove_thing(client, thing) : look_for(client, thing);
  }

  // ---- registers ----

  void write_register(SimClient& client, const std::string& key) {
    const std::string value = fmt::format("v{}", commands_.size());
    const bool deletes = random_.chance(0.25);
    Words words = deletes ? Words{"DEL", key} : Words{"SET", key, value};
    if (!deletes && random_.chance(0.2)) words.insert(words.end(), {"EX", "10000000"});
    Command& write = send(client, words);
    if (!deletes) write.value = value;
    registers_[key].push_back(&write);
  }

  void read_register(SimClient& client, const std::string& key) {
    send(client, {"GET", key}, [this, key](const Command& read, const server::ReplyHead& head) {
      const auto value = head.number < 0 ? std::nullopt : std::optional<std::string>(head.text);
      Instant overwritten_before = 0;
      for (const Command* write : registers_[key]) {
        if (write->ok && write->returned < read.invoked && stage_.choice.quorums_meet)
          overwritten_before = std::max(overwritten_before, write->invoked);
      }
      const auto explains = [&](const Command* write) {
        return !write->refused && write->value == value && write->returned >= overwritten_before;
      };
      if ((value || overwritten_before != 0) && std::ranges::none_of(registers_[key], explains))
        problems_.push_back(fmt::format("GET {} at {} returns {}", key, read.invoked, value.value_or("nil")));
    });
  }

  // ---- counters ----

  static Words counter_words(const std::string& key, bool reads) {
    if (key == "c2") return {reads ? "HGET" : "HINCRBY", key, "field"};
    return {reads ? "GET" : "INCRBY", key};
  }

  const Command& count(SimClient& client, const std::string& key) {
    const auto amount = static_cast<int64_t>(random_.between(1, 1000));
    Words words = counter_words(key, false);
    words.push_back(std::to_string(amount));
    Command& increment = send(client, words);
    increment.number = amount;
    counters_[key].push_back(&increment);
    return increment;
  }

  void read_counter(SimClient& client, const std::string& key) {
    send(client, counter_words(key, true), [this, key](const Command& read, const server::ReplyHead& head) {
      int64_t least = 0, most = 0;
      for (const Command* increment : counters_[key]) {
        least += increment->ok && increment->returned < read.invoked && is_judged() ? increment->number : 0;
        most += increment->refused ? 0 : increment->number;
      }
      const int64_t sum = head.number < 0 ? 0 : std::stoll(std::string(head.text));
      if (sum < least || sum > most)
        problems_.push_back(
            fmt::format("the counter {} is {} at {}, not {} to {}", key, sum, read.invoked, least, most));
    });
  }

  // ---- things ----

  static Words thing_words(const Thing& thing, size_t command) {
    const auto& names = kThingCommands.at(thing.kind);
    Words words{std::string(names.at(command)), std::string(names.front()), thing.name};
    std::erase(words, "");
    if (command == 1 && names.front() != "set") words.emplace_back("here");
    return words;
  }

  void add_thing(SimClient& client) {
    Thing& thing =
        things_.emplace_back(Thing{random_.below(kThingCommands.size()), fmt::format("t{}", things_.size())});
    thing.added = &send(client, thing_words(thing, 1));
  }

  void remove_thing(SimClient& client, size_t number) {
    Thing& thing = things_[number];
    if (!thing.added->ok || thing.removed != nullptr) return;
    thing.removed = &send(client, thing_words(thing, 2),
                          [](Command& removal, const server::ReplyHead& head) { removal.number = head.number; });
  }

  void look_for(SimClient& client, size_t number) {
    const Thing& thing = things_[number];
    send(client, thing_words(thing, 3), [this, &thing](const Command& read, const server::ReplyHead& head) {
      const auto before = [&](const Command* command) { return command->ok && command->returned < read.invoked; };
      const bool removal = thing.removed != nullptr && !thing.removed->refused;
      // A removal that has not seen the thing leaves it.
      const bool gone = removal && before(thing.removed) && (thing.removed->number == 1 || stage_.choice.quorums_meet);
      const bool wrong = head.number == 1 ? gone || thing.added->refused : before(thing.added) && !removal;
      if (wrong && is_judged()) {
        problems_.push_back(fmt::format("{} {} at {}", fmt::join(thing_words(thing, 1), " "),
                                        head.number == 1 ? "has come back" : "is lost", read.invoked));
      }
    });
  }

  // ---- rivals and heirs ----

  void write_rivals(SimClient& client) {
    if (stage_.choice.keyspace.replication.siblings || last_client_ == nullptr || !last_client_->idle()) return;
    const std::string key = fmt::format("rival{}", rivals_++);
    send(client, {"SET", key, "temp", "EX", "10000000"});
    send(*last_client_, {"SET", key, "kept"});
  }

  void read_rivals(SimClient& client, size_t number) {
    const std::string key = fmt::format("rival{}", number);
    const auto value = std::make_shared<std::string>();
    send(client, {"GET", key}, [value](const Command&, const server::ReplyHead& head) { *value = head.text; });
    send(client, {"TTL", key}, [this, key, value](const Command&, const server::ReplyHead& head) {
      if ((*value == "temp") != (head.number > 0))
        problems_.push_back(fmt::format("{} is {} with the TTL {}", key, *value, head.number));
    });
  }

  // The increment comes about when the purge does.
  void use_expiring(SimClient& client) {
    if (expiring_.empty() || stage_.world.now() < expiring_.front().first) {
      const std::string key = fmt::format("heir{}", commands_.size());
      send(client, {"SET", key, "7", "PX", "1"}, [this, key](const Command& write, const server::ReplyHead&) {
        expiring_.emplace_back(write.returned + random_.between(2000, 3000) * kMillisecond, key);
      });
      return;
    }
    const std::string key = std::move(expiring_.front().second);
    expiring_.pop_front();
    send(client, {"INCR", key}, [this, key](const Command&, const server::ReplyHead& head) {
      if (head.number == 1 && stage_.choice.quorums_meet) heirs_.push_back(key);
    });
  }

  void read_heir(SimClient& client, const std::string& key) {
    send(client, {"EXISTS", key}, [this, key](const Command&, const server::ReplyHead& head) {
      if (head.number != 1) problems_.push_back(fmt::format("the counter {} is lost with the value before it", key));
    });
  }

  // ---- sessions ----

  void use_session(SimClient& client) {
    auto& [connection, key, written] = sessions_[&client];
    const bool goes_on = connection == client.connection() && !key.empty() && commands_[written].ok;
    if (goes_on && stage_.choice.keeps_writes && random_.chance(0.7)) {
      const auto check = [this, wanted = key](const Command& read, const server::ReplyHead& head) {
        if (head.number < 0)
          problems_.push_back(fmt::format("a session misses its write of {} at {}", wanted, read.invoked));
      };
      written = commands_.size();
      return void(send(client, {"CAIRN.WITH", "SESSION", "GET", key}, check));
    }
    written = commands_.size();
    key = fmt::format("{{own}}{}", written);
    send(client, {"CAIRN.WITH", "SESSION", "SET", key, "mine"});
    connection = client.connection();
  }

  // ---- the end ----

  // Each site that has a majority of its replicas of a key takes writes to it alone.
  void write_in_cut_sites(SimClient& client) {
    for (const auto& a : stage_.machines) {
      for (const auto& b : stage_.machines) {
        if (!a->retired && !b->retired && a->options().zone != b->options().zone)
          stage_.network.cut(a->address(), b->address());
      }
    }
    stage_.run_until(stage_.world.now() + 1500 * kMillisecond, [] { return false; });
    for (const auto& machine : stage_.machines) {
      if (!machine->running() || !site_has("c0", *machine)) continue;
      client.stay_at(machine.get());
      const Command& increment = count(client, "c0");
      stage_.run_until(stage_.world.now() + 10 * kSecond, [&] { return client.idle(); });
      if (!increment.ok) problems_.push_back(machine->address() + " takes no write while its site is cut off");
    }
    client.stay_at(nullptr);
    stage_.network.heal_all();
  }

  bool site_has(const std::string& key, SimMachine& machine) const {
    const server::Directory& directory = machine.node()->directory();
    const KeyspaceId keyspace = directory.keyspace_named(stage_.choice.keyspace.name).value_or(KeyspaceId{});
    const auto* row =
        directory.find_range(directory.range_map().locate({keyspace, sharding::key_slot(key)}).value_or(RangeId()));
    if (row == nullptr || directory.with_orders().contains(row->id)) return false;
    int lead = 0;  // of the site's replicas that exist over those on a lost disk
    for (const auto& [node, replica] : row->members) {
      const server::NodeRecord& record = directory.nodes().at(node);
      if (record.zone == machine.options().zone) lead += record.membership == server::Membership::kLost ? -1 : 1;
    }
    return lead > 0;
  }

  bool converged() {
    if (stage_.world.now() < look_at_) return false;
    look_at_ = stage_.world.now() + 100 * kMillisecond;
    std::map<RangeId, std::set<std::optional<uint64_t>>> digests;
    for (const auto& machine : stage_.machines) {
      if (!machine->running()) continue;
      if (machine->node()->data_plane().convergent().hint_bytes() > 0 || !machine->node()->cluster_ready(nullptr))
        return false;
      for (const auto& [id, replica] : machine->node()->replicas()) {
        if (replica->convergent()) digests[id].insert(machine->node()->admin().digest(id));
      }
    }
    return std::ranges::all_of(digests,
                               [](const auto& range) { return range.second.size() == 1 && *range.second.begin(); });
  }

  Stage stage_;
  Random& random_;
  bool stopped_ = false, final_ = false;
  Instant look_at_ = 0;
  std::deque<Command> commands_;
  std::map<std::string, std::vector<const Command*>> registers_, counters_;
  std::deque<Thing> things_;
  SimClient* last_client_ = nullptr;
  size_t rivals_ = 0;
  std::deque<std::pair<Instant, std::string>> expiring_;  // and when each is to be counted
  std::vector<std::string> heirs_;
  std::map<const SimClient*, std::tuple<uint64_t, std::string, size_t>> sessions_;  // connection, key, last command
  std::vector<std::string> problems_;
};
}  // namespace

std::unique_ptr<ProtocolWorkload> make_convergent_workload(ProtocolWorkload::Stage stage) {
  return std::make_unique<ConvergentWorkload>(std::move(stage));
}

}  // namespace cairn::sim
