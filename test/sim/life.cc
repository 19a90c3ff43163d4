#include "test/sim/life.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "base/assert.h"
#include "server/cluster/wire/peer_frames.h"
#include "server/replica/replica.h"
#include "storage/tablet/tablet.h"
#include "storage/tablet/tablet_store.h"
#include "test/sim/address_changes.h"
#include "test/sim/checker_adapter.h"
#include "test/sim/client.h"
#include "test/sim/collection_workload.h"
#include "test/sim/invariants.h"
#include "test/sim/key_move_orders.h"
#include "test/sim/keyspace_workload.h"
#include "test/sim/modes.h"
#include "test/sim/nemesis.h"
#include "test/sim/operator.h"
#include "test/sim/protocol_workload.h"
#include "test/sim/script_workload.h"
#include "test/sim/sim_node.h"

namespace cairn::sim {
namespace {

constexpr Duration kStartLimit = 30 * kSecond;
constexpr Duration kHealLimit = 60 * kSecond;

// 0: the message is no vote.
Term term_given(const consensus::VoteReply& vote) { return vote.granted && !vote.pre ? vote.term : Term{}; }
Term term_given(const consensus::PromiseReply& promise) { return promise.term; }
Term term_given(const consensus::AckEpoch& ack) { return ack.term; }
Term term_given(const auto& /*other*/) { return {}; }

class Life {
 public:
  Life(uint64_t seed, const LifeOptions& options) : world_(seed), network_(world_), options_(options) {
    world_.verbose = options.verbose;
    report_.seed = seed;
  }

  LifeReport run() {
    build();
    if (start_cluster() && create_keyspace()) {
      chaos();
      heal_and_read();
    }
    finish();
    return std::move(report_);
  }

 private:
  // The order is that of dimensions::kWorkload. The clients of registers always run. With an emphasis, the named part
  // of the workload gets more clients, and the other parts get none.
  enum class Emphasis : uint8_t { kUsual, kRegisters, kCollections, kScripts };

  void violation(std::string text) {
    if (report_.violations.size() < 20) report_.violations.push_back(std::move(text));
  }

  bool with_keyspaces() const { return options_.mode == "keyspaces"; }
  bool with_addresses() const { return options_.mode == "addresses"; }
  bool with_key_moves() const { return options_.mode == "moves"; }
  bool with_transactions() const {
    return application_ == "transactions" || application_ == "one-slot" || application_ == "indexes";
  }

  bool run_until(Instant limit, const std::function<bool()>& done) {
    while (world_.now() < limit) {
      if (done()) return true;
      if (!world_.step()) return done();
      if (invariants_ && invariants_->broken()) return false;
    }
    return done();
  }

  void build() {
    Random& r = world_.setup;
    const Aim& aim = options_.aim;
    const uint64_t nodes = 3 + aim.choose(dimensions::kNodes, r.below(3));
    server::NodeOptions o;
    o.data_dir = "data";
    o.ranges = static_cast<uint32_t>(r.between(1, 4));
    o.whole = r.chance(0.1);
    o.redirect = server::RedirectMode::kNever;  // READONLY would make its connection a cluster client
    o.log.first_segment_bytes = 64 << 10;
    o.log.segment_bytes =
        aim.choose("tiny-segments", r.chance(0.5)) ? 64 << 10 : 1 << 20;  // tiny segments: recycled often
    o.store.memtable_bytes = r.chance(0.5) ? 4 << 10 : 64 << 10;
    o.store.memtable_budget_bytes = 4 * o.store.memtable_bytes;  // flushes lag now and then: writes have to wait
    o.store.block_bytes = 512;
    o.store.strategy = storage::kStrategyKinds[r.below(std::size(storage::kStrategyKinds))];
    o.store.block_cache_bytes = r.chance(0.3) ? 8 << 10 : 1 << 20;
    o.log_budget_bytes = 256 << 10;
    o.scrub_interval = r.chance(0.5) ? r.between(2, 20) * kSecond : 0;
    o.reserve_bytes = r.chance(0.5) ? 0 : 64 << 10;
    o.replica.catchup_bytes = r.chance(0.5) ? 8 << 10 : 1 << 20;  // laggards need snapshots
    if (o.store.block_cache_bytes == 8 << 10) {  // Logs are trimmed, fetches wait, and filters stay on disk.
      o.memory_budget_bytes = 128 << 10;
      o.store.large_blocks_from_bytes = 16 << 10;
      o.store.index_bytes_max = 1 << 10;
    }
    if (r.chance(0.25)) o.raft.inflight_messages_max = 1;
    if (r.chance(0.25)) o.raft.message_bytes_max = 1;
    if (r.chance(0.5)) o.raft.held_bytes_max = r.between(0, 4096);
    // Nearly every write is evaluated in the background.
    if (aim.choose("long-commands", r.chance(0.3))) o.replica.arguments_here_max = r.below(4);
    if (r.chance(0.3)) {
      o.replica.applied_whole_max = r.below(200);
      o.replica.applied_at_once_max = o.replica.applied_whole_max / 3;
      o.replica.operations_at_once = r.between(1, 3);
    }
    if (aim.choose("bulk", r.chance(0.6))) {  // commands on collections leave the loop, and write bulk rows
      o.replica.work_here_max = r.between(1, 250);
      o.replica.bulk_piece_bytes = r.between(200, 2000);
    }
    if (r.chance(0.4)) o.replica.guessing_runs = 0;           // Scripts across ranges wait from their first miss.
    if (r.chance(0.5)) o.replica.groups_before_mixing = 0;    // Few clients rarely keep a coordinator busy.
    const bool chunks = aim.choose("chunks", r.chance(0.4));  // nearly every value is a long one
    if (chunks) {
      o.replica.whole_bytes_max = r.between(0, 6);
      o.replica.chunk_bytes = static_cast<uint32_t>(r.between(3, 30));
    }
    if (chunks || report_.seed % 4 != 0) o.replica.packed_bytes_max = 80;  // Small collections move into rows.
    o.replace_after = r.chance(0.5) ? r.between(1, 4) * kSecond : o.replace_after;
    o.rebalancing = static_cast<sharding::Rebalancing>(r.below(sharding::kRebalancingNames.size()));
    o.settle_time = r.between(1, 20) * kSecond;
    if (r.chance(0.2)) o.split_bytes = r.between(64, 1024) << 10;
    if (r.chance(0.3)) o.snapshot_bytes_per_second = 4u << 20;
    if (r.chance(0.5)) o.snapshot_chunk_bytes = 16u << 10;
    if (r.chance(0.6)) {  // fewer heartbeats take less time to simulate
      o.link.heartbeat = 50 * kMillisecond;
      o.link.short_promise = 150 * kMillisecond;
    }
    if (options_.resting) {
      o.link.full_rate_peers = static_cast<uint32_t>(r.below(2));
      // In most lives the links rest soon after their use, and in some even while they are used.
      if (r.chance(0.8)) o.link.awake_for = r.below(4) * 100 * kMillisecond;
    }
    o.failures.lease_reads = aim.choose("lease-reads", world_.generator("reads").chance(0.25));
    mixed_promises_ = aim.choose("mixed-promises", r.chance(0.3));
    if (with_key_moves()) choose_application_for_key_moves(o);
    choice_ = ProtocolChoice::draw(application_, nodes, r, aim);
    if (choice_) choice_->is_converted = with_key_moves();
    if (choice_) {
      workload_.keyspace = ProtocolChoice::kNumber;
      o.ranges = 1;
      o.whole = false;
      if (application_ == "transactions") choose_spread_over_keyspaces(o);
      if (options_.mode == "series") o.replica.block_samples_min = static_cast<uint32_t>(r.between(2, 40));
      if (options_.mode == "cuts") o.export_page_bytes = r.between(100, 4000);
      if (options_.mode == "feed" && aim.choose("small-queues", r.chance(0.2)))
        o.replica.feed_queue_bytes_max = r.between(1000, 20000);
      // With small pages every backlog takes several, and each is taken while the one before it is on its way.
      if (options_.mode == "feed" && r.chance(0.5))
        o.replica.feed_page_bytes = static_cast<uint32_t>(r.between(50, 2000));
      if (with_transactions() && r.chance(0.3)) o.wait_for_leader = r.between(200, 2000) * kMillisecond;
      // What only a silent replica has is lost with it.
      if (!choice_->loses_disks) o.replace_after = server::NodeOptions().replace_after;
    }
    // Transactions gather the leaders on one node. The other lives keep them spread, so that steps cross the network.
    o.follow_clients = report_.seed % 3 == 0;
    node_options_ = o;
    invariants_ = std::make_unique<Invariants>(world_, machines_);
    network_.on_send = [this](const std::string& from, std::string_view frame) { watch_votes(from, frame); };
    for (uint64_t i = 1; i <= nodes; ++i) {
      server::NodeOptions mine = o;
      mine.bootstrap = i == 1;
      mine.initial_nodes = static_cast<uint32_t>(nodes);
      if (i != 1) mine.join = {"n1"};
      add_machine(fmt::format("n{}", i), std::move(mine));
    }
    workload_.registers = static_cast<uint32_t>(r.between(2, 12));
    workload_.counters = static_cast<uint32_t>(r.between(1, 3));
    workload_.hashes = static_cast<uint32_t>(r.between(0, 2));
    workload_.exploded = r.chance(0.5);
    emphasis_ = static_cast<Emphasis>(aim.choose(dimensions::kWorkload, 0));
    workload_.flush_all = r.chance(0.4) && !with_keyspaces() && emphasis_ == Emphasis::kUsual ? 0.02 : 0;
    if (aim.choose("eager-clients", false)) workload_.think_mean = 8 * kMillisecond;
    // A SCAN has to begin again after a conversion.
    if (workload_.flush_all == 0 && !(with_key_moves() && choice_))
      workload_.stable = static_cast<uint32_t>(r.between(3, 8));
    workload_.pairs = static_cast<uint32_t>(r.between(1, 2));
    workload_.watched = static_cast<uint32_t>(r.between(1, 2));
    workload_.expiring = static_cast<uint32_t>(r.between(0, 1));
    workload_.read_only = aim.choose("follower-reads", r.chance(0.6)) ? 0.4 : 0;
    cold_ = aim.choose("cold-rows", r.chance(0.3));
    workload_.large_value = r.chance(0.15) && !chunks ? 0.01 : 0;
    uint64_t clients = r.between(3, 6);
    if (with_transactions()) {
      clients += 9;
      workload_.read_only = 0;                              // its clients must know, so they send READONLY themselves
      if (r.chance(0.8)) workload_.timeout = 30 * kSecond;  // they wait for what the nodes find out
    }
    for (uint64_t i = 1; i <= clients; ++i) {
      clients_.push_back(std::make_unique<SimClient>(world_, i, machines_, workload_, history_));
    }
  }

  void choose_spread_over_keyspaces(server::NodeOptions& options) {
    SeededRandom random = world_.generator("prefix rules");
    const bool can_spread = choice_->keyspace.sharding == server::Sharding::kHash && !choice_->tagged;
    if (!options_.aim.choose("across-keyspaces", random.chance(0.5)) || !can_spread) return;
    choice_->spread_over_keyspaces(random);
    workload_.keyspace = 0;
    options.whole = random.chance(0.2);
    if (!options.whole) options.ranges = static_cast<uint32_t>(random.between(1, 3));
  }

  // With small pages and little memory for changes, every stage takes several steps, and some copies begin again.
  void choose_application_for_key_moves(server::NodeOptions& options) {
    constexpr std::array kModes{"mix", "multipaxos", "transactions"};  // In the order of dimensions::kMovedKeys.
    Random& random = world_.setup;
    application_ = kModes.at(options_.aim.choose(dimensions::kMovedKeys, random.below(kModes.size())));
    if (random.chance(0.7)) options.key_move_page_bytes = random.between(100, 3000);
    if (options_.aim.choose("small-change-logs", random.chance(0.2)))
      options.change_log_bytes = random.between(500, 8000);
  }

  SimMachine& add_machine(const std::string& address, server::NodeOptions options) {
    if (mixed_promises_ && world_.setup.chance(0.5)) options.link.short_promise = options.link.promise;
    if (choice_ && choice_->sites != 0) options.zone = fmt::format("site{}", machines_.size() % choice_->sites);
    SimMachine& machine =
        *machines_.emplace_back(std::make_unique<SimMachine>(world_, network_, address, std::move(options)));
    machine.after_turn = [this](SimMachine& m) {
      invariants_->after_turn(m);
      flush_under_fetches(m);
      key_moves_.observe(m);
    };
    machine.before_end = [this](SimMachine& m) {
      invariants_->machine_gone(m);
      address_changes_.process_ends(m);
      key_moves_.process_ends(m);
      if (protocol_) protocol_->process_ends(m);
      for (auto& client : clients_) client->machine_gone(m);
    };
    machine.session_output = [this, &machine](uint64_t session) {
      for (auto& client : clients_) client->output_ready(machine, session);
    };
    return machine;
  }

  SimMachine& add_joiner(const std::string& address) {
    server::NodeOptions options = node_options_;
    for (const auto& machine : machines_) {
      if (machine->address() != address) options.join.push_back(machine->address());
    }
    return add_machine(address, std::move(options));
  }

  // Aimed: now and then everything is deleted while somebody waits for rows from disk.
  void flush_under_fetches(SimMachine& machine) {
    if (!flusher_aims_ || machine.node() == nullptr) return;
    const uint64_t fetches = machine.node()->data_plane().counters().replica.row_fetches.get();
    uint64_t& seen = fetches_seen_[&machine];
    if (fetches > seen && world_.faults.chance(0.3)) clients_.back()->flush_now();
    seen = fetches;
  }

  void watch_votes(const std::string& from, std::string_view frame) {
    if (server::frame_kind(frame) != static_cast<uint8_t>(server::FrameKind::kConsensus)) return;
    const auto consensus = server::ConsensusFrame::decode(SharedBytes(std::string(frame)));
    const auto message = consensus ? consensus::decode_message(consensus->message) : std::nullopt;
    const Term term = message ? std::visit([](const auto& m) { return term_given(m); }, *message) : Term{};
    if (term.value == 0) return;
    for (const auto& machine : machines_) {
      if (machine->address() != from || !machine->running()) continue;
      world_.trace("vote of " + from, consensus->range.value, term.value);
      invariants_->vote_left(*machine, consensus->range, consensus->from, term);
      if (nemesis_) nemesis_->vote_left(*machine);
    }
  }

  bool start_cluster() {
    for (auto& machine : machines_) {
      SimMachine* m = machine.get();
      world_.after(world_.setup.between(0, 50) * kMillisecond, [this, m] {
        if (!m->start()) violation("a fresh node did not start: " + to_string(m->error()));
      });
    }
    const bool up = run_until(world_.now() + kStartLimit, [&] {
      return std::all_of(machines_.begin(), machines_.end(),
                         [](const auto& m) { return m->running() && m->node()->cluster_ready(nullptr); });
    });
    if (!up) {
      std::string why = "nothing";
      for (const auto& m : machines_) {
        if (!m->running()) {
          why = m->address() + " is not running";
        } else if (!m->node()->cluster_ready(&why)) {
          why = m->address() + ": " + why;
          break;
        }
      }
      violation("the cluster did not form: " + why);
    }
    return up;
  }

  bool create_keyspace() {
    const auto create = [this](const server::KeyspaceRecord& record) { return create_keyspace(record); };
    return !choice_ || (create(choice_->keyspace) && std::ranges::all_of(choice_->neighbours, create));
  }

  bool create_keyspace(const server::KeyspaceRecord& record) {
    const auto serves = [&](const auto& machine) {
      server::Node& node = *machine->node();
      const std::optional<KeyspaceId> id = node.directory().keyspace_named(record.name);
      return id && std::ranges::all_of(node.directory().keyspace(*id).rules, &server::PrefixRule::active) &&
             node.cluster_ready(nullptr);
    };
    for (const Instant limit = world_.now() + kStartLimit; world_.now() < limit;) {
      machines_.front()->run_on_loop([this, record] {
        server::Node& node = *machines_.front()->node();
        const auto zoned = [](const auto& member) { return !member.second.zone.empty(); };
        if (choice_->sites != 0 && !std::ranges::all_of(node.directory().nodes(), zoned)) return;
        node.admin().submit_operator_request({.kind = server::Request::Kind::kCreateKeyspace, .text = record.encode()},
                                             false, [](const std::string&) {});
      });
      if (run_until(world_.now() + 200 * kMillisecond, [&] { return std::ranges::all_of(machines_, serves); }))
        return true;
    }
    violation("the keyspace was not created");
    return false;
  }

  void start_protocol_clients() {
    ProtocolWorkload::Stage stage{
        world_,
        network_,
        machines_,
        *choice_,
        [this](Instant limit, const std::function<bool()>& done) { return run_until(limit, done); },
        report_.seed,
        options_.aim};
    const bool convergent = is_convergent(choice_->keyspace.replication.protocol);
    const auto make = options_.mode == "series" ? &make_series_workload
                      : options_.mode == "cuts" ? &make_moment_workload
                      : options_.mode == "feed" ? &make_feed_workload
                      : with_transactions()     ? &make_transaction_workload
                      : convergent              ? &make_convergent_workload
                                                : &make_durability_workload;
    protocol_ = make(std::move(stage));
    for (const auto& client : clients_) {
      client->stop();
      protocol_->drive(*client);
    }
  }

  void start_clients() {
    clients_.push_back(std::make_unique<SimClient>(world_, clients_.size() + 1, machines_, workload_, history_));
    clients_.back()->stop();  // does nothing of its own accord
    for (size_t i = 0; i + 1 < clients_.size(); ++i) clients_[i]->start();
    const auto has = [&](Emphasis part, double chance) {
      const bool drawn = workload_.flush_all == 0 && world_.setup.chance(chance);
      return emphasis_ == Emphasis::kUsual ? drawn : emphasis_ == part;
    };
    const bool collections = has(Emphasis::kCollections, 0.7);
    const int driven = emphasis_ == Emphasis::kUsual ? 4 : 16;
    const auto driven_client = [&]() -> SimClient& {
      clients_.push_back(std::make_unique<SimClient>(world_, clients_.size() + 1, machines_, workload_, history_));
      clients_.back()->stop();
      return *clients_.back();
    };
    if (has(Emphasis::kScripts, 0.5)) {
      scripts_.listen(driven_client());
      for (int i = 0; i < driven; ++i) scripts_.drive(driven_client());
    }
    for (int i = 0; collections && i < driven; ++i) collections_.drive(driven_client());
    if (with_keyspaces()) keyspaces_.manage();
    for (int i = 0; with_keyspaces() && i < 3; ++i) keyspaces_.drive(driven_client());
    flusher_aims_ = cold_ && workload_.flush_all > 0;
  }

  void chaos() {
    choice_ && !choice_->linearizable ? start_protocol_clients() : start_clients();
    if (cold_) {  // rows come from disk, in the background, and take their time
      for (auto& machine : machines_) {
        machine->cold_reads = true;
        machine->set_background_slowness(10);
      }
    }
    const std::string faults = with_keyspaces() || with_addresses() || with_key_moves() ? "mix" : options_.mode;
    nemesis_ =
        choice_ ? std::make_unique<Nemesis>(world_, network_, machines_, choice_->faults, choice_->spared, options_)
                : std::make_unique<Nemesis>(world_, network_, machines_, faults, std::vector<std::string>(), options_);
    Nemesis& nemesis = *nemesis_;
    nemesis.start();
    if (with_addresses()) {
      operator_.keep_members();
      address_changes_.start();
    }
    // These prefixes tear the keys of transactions apart.
    if (with_key_moves() && choice_)
      key_moves_.start(choice_->spans_keyspaces() ? std::vector<std::string>{"0", "1", "2.", "a:0", "b:1"}
                                                  : std::vector<std::string>());
    if (with_key_moves() && !choice_) key_moves_.start({"r", "r1", "c", "h", "e", "{t", "{w", "{q}", "{z}"});
    const size_t style = options_.aim.choose(dimensions::kOperator, world_.setup.chance(0.85) ? 1 : 0);
    operator_.start(static_cast<Operator::Style>(style), !choice_ || choice_->loses_disks);
    const Instant end = world_.now() + world_.setup.between(30, 40) * kSecond / (choice_ || with_addresses() ? 2 : 1);
    run_until(end, [&] { return world_.now() >= end && history_.size() >= 1000 && nemesis.faults() >= 20; });
    nemesis.stop();
    operator_.stop();
    keyspaces_.stop();
    key_moves_.stop();
    address_changes_.stop();
    if (protocol_) protocol_->stop();
    for (const auto& [kind, count] : operator_.granted()) report_.faults["(" + kind + ")"] += count;
    flusher_aims_ = false;
    for (const auto& [kind, count] : nemesis.fired()) report_.faults[kind] += count;
    for (const std::string& problem : nemesis.problems()) violation(problem);
  }

  // A live majority must serve again by itself; then everything acknowledged must be there.
  void heal_and_read() {
    if (invariants_->broken()) return;
    network_.heal_all();
    network_.faults = {};
    for (auto& m : machines_) {
      m->set_faults({});
      m->set_capacity(~uint64_t{0});
      m->cold_reads = false;
      m->clock().freeze_wall(false);
      m->set_slowness(1);
      m->crash_at_operation(0);
      m->set_background_slowness(1);
      m->set_disk_slowness(1);
    }
    for (auto& client : clients_) client->stop();
    collections_.stop();
    scripts_.stop();
    const Instant healed = world_.now();
    // Processes that ended themselves are started again, as a service manager would.
    Instant look_at = 0;
    const bool ready = run_until(healed + kHealLimit, [&] {
      if (world_.now() < look_at) return false;
      look_at = world_.now() + 10 * kMillisecond;
      bool all = true;
      for (auto& m : machines_) {
        if (m->retired) continue;
        if (!m->running() && !m->start()) {
          all = false;
          continue;
        }
        all = all && !m->paused() && !m->stopping() && m->node()->cluster_ready(nullptr);
      }
      return all && operator_.unrest().empty() && address_changes_.unrest().empty();
    });
    if (!ready) {
      std::string text = "not ready 60 s after healing: " + operator_.unrest() + ";";
      if (with_addresses()) text += " " + address_changes_.unrest() + ";";
      for (auto& m : machines_) {
        if (m->retired) continue;
        std::string why = "ready";
        if (!m->running()) {
          why = "not running: " + to_string(m->error());
        } else {
          m->node()->cluster_ready(&why);
        }
        text += " " + m->address() + " " + why + ";";
        if (m->running() && world_.verbose) {
          for (const auto& [id, replica] : m->node()->replicas()) {
            const auto s = replica->core().status();
            std::printf(
                "%s range %llu: %s term %llu leader %llu last %llu commit %llu applied %llu suspect %d deadline %.3f "
                "now %.3f voters %zu\n",
                m->address().c_str(), (unsigned long long)id.value, std::string(to_string(s.role)).c_str(),
                (unsigned long long)s.term.value, (unsigned long long)s.leader.value,
                (unsigned long long)s.last_index.value, (unsigned long long)s.commit.value,
                (unsigned long long)s.applied.value, s.suspect, (double)replica->core().next_deadline() * 1e-9,
                (double)m->clock().now() * 1e-9, s.configuration.voters.size());
          }
        }
      }
      violation(text);
      return;
    }
    const auto idle = [&] {
      return std::all_of(clients_.begin(), clients_.end(), [](const auto& c) { return c->idle(); });
    };
    // What was sent over a crawling link is still on its way, and what is sent now arrives behind it.
    const Instant settled = world_.now() + 4 * kSecond;
    run_until(world_.now() + 10 * kSecond, [&] { return world_.now() >= settled && idle(); });
    // Twice, through different nodes.
    for (int round = 0; round < 2 && !protocol_; ++round) {
      const size_t before = history_.size();
      clients_[static_cast<size_t>(round)]->read_everything();
      if (with_keyspaces()) keyspaces_.read_back(*clients_[static_cast<size_t>(round)]);
      if (world_.verbose && !run_until(world_.now() + 2 * kSecond, idle)) print_waiting();
      run_until(world_.now() + 20 * kSecond, idle);
      for (size_t i = before; i < history_.size(); ++i) {
        if (history_[i].outcome != Outcome::kOk) {
          violation("a key cannot be read after healing: " + to_string(history_[i]));
          break;
        }
      }
    }
    if (!invariants_->broken()) scrub_and_mend();
    run_until(world_.now() + kSecond, [] { return false; });  // leaders go home
    if (protocol_) {
      for (std::string& problem : protocol_->judge(*clients_.back())) violation(std::move(problem));
    } else {
      collections_.prepare_reading(*clients_.back());
      run_until(world_.now() + 10 * kSecond, [&] { return collections_.prepared(); });
      scripts_.read_back(*clients_.back());
      if (with_key_moves()) key_moves_.look_for_old_keys();
      collections_.read_back(*clients_.back());
    }
    run_until(world_.now() + 20 * kSecond, idle);
    run_until(world_.now() + kSecond, [] { return false; });  // XREADGROUP writes, and replicas apply that in parts
    if (!invariants_->broken()) {
      for (std::string& problem : invariants_->compare_replicas(
               [&](Instant limit, const std::function<bool()>&done) { return run_until(limit, done); })) {
        violation(std::move(problem));
      }
    }
  }

  // Damage that no read has met is found, and every replica gets whole again from its leader.
  void scrub_and_mend() {
    for (const auto& m : machines_) {
      m->run_on_loop([machine = m.get()] {
        std::vector<RangeId> ranges;
        for (const auto& [id, replica] : machine->node()->replicas()) ranges.push_back(id);
        (void)machine->node()->admin().scrubs().try_start_scrub(ranges);
      });
    }
    std::string left;
    const auto whole = [&] {
      left.clear();
      for (const auto& m : machines_) {
        if (!m->running()) continue;
        if (m->node()->admin().scrubs().status().state != storage::ScrubStatus::State::kDone)
          left += " scrub of " + m->address();
        for (const auto& [id, replica] : m->node()->replicas()) {
          if (replica->core().suspect() || replica->core().damaged() || replica->tablet().stats().corrupt) {
            left += fmt::format(" range {} of {}", id.value, m->address());
          }
        }
      }
      return left.empty();
    };
    if (!run_until(world_.now() + 60 * kSecond, whole)) violation("not whole 60 s after a scrub:" + left);
    for (const auto& m : machines_) {
      if (m->running()) report_.faults["(repairs)"] += m->node()->data_plane().counters().repairs.get();
    }
  }

  void print_waiting() {
    for (const auto& m : machines_) {
      if (!m->running()) continue;
      std::printf("%s forwarding %zu\n", m->address().c_str(),
                  m->node()->data_plane().range_router().forwarding().waiting());
      for (const auto& [id, replica] : m->node()->replicas()) {
        std::printf("  %s term %llu leader %llu\n", replica->waiting_text().c_str(),
                    static_cast<unsigned long long>(replica->core().term().value),
                    static_cast<unsigned long long>(replica->core().leader().value));
      }
    }
  }

  void finish() {
    if (invariants_->broken()) violation(invariants_->what());
    for (const std::string& problem : collections_.problems()) violation(problem);
    for (const std::string& problem : scripts_.problems()) violation(problem);
    for (const std::string& problem : keyspaces_.problems()) violation(problem);
    for (const std::string& problem : key_moves_.problems()) violation(problem);
    for (const auto& [kind, count] : key_moves_.counts()) report_.faults[kind] += count;
    for (const std::string& problem : address_changes_.problems()) violation(problem);
    for (const auto& [kind, count] : address_changes_.counts()) report_.faults[kind] += count;
    bool undecided = false;
    for (const std::string& problem : check_history(history_, &undecided)) violation(problem);
    if (undecided) ++report_.faults["(history undecided)"];
    if (world_.verbose) {
      for (const Operation& op : history_) std::printf("op %s\n", to_string(op).substr(0, 200).c_str());
    }
    for (const auto& client : clients_) {
      for (const std::string& problem : client->problems()) violation(problem);
    }
    for (const auto& machine : machines_) {
      for (const auto& [kind, count] : machine->fired) report_.faults[kind] += count;
    }
    for (const auto& [kind, count] : network_.fired) report_.faults[kind] += count;
    report_.operations = history_.size();
    for (const Operation& op : history_) report_.acknowledged += op.outcome == Outcome::kOk ? 1 : 0;
    if (protocol_) {
      report_.operations = protocol_->operations();
      report_.acknowledged = protocol_->answered();
      for (const auto& [kind, count] : protocol_->counts()) report_.faults[kind] += count;
    }
    report_.trace_hash = world_.hash();
    report_.simulated = world_.now();
    report_.events = world_.events();
    for (auto& machine : machines_) {
      if (protocol_ && machine->running()) protocol_->process_ends(*machine);
    }
    clients_.clear();
    for (auto& machine : machines_) {
      machine->after_turn = nullptr;
      machine->before_end = nullptr;
      machine->session_output = nullptr;
    }
    world_.forget_events();
    machines_.clear();
  }

  World world_;
  Network network_;
  LifeOptions options_;
  LifeReport report_;
  WorkloadOptions workload_;
  std::vector<Operation> history_;
  std::vector<std::unique_ptr<SimMachine>> machines_;
  std::vector<std::unique_ptr<SimClient>> clients_;
  std::unique_ptr<Invariants> invariants_;
  std::unique_ptr<Nemesis> nemesis_;
  CollectionWorkload collections_{world_};
  ScriptWorkload scripts_{world_};
  KeyspaceWorkload keyspaces_{world_, machines_, history_};
  Operator operator_{world_, machines_,
                     [this](const std::string& address) -> SimMachine& { return add_joiner(address); }};
  AddressChanges address_changes_{world_, network_, machines_};
  KeyMoveOrders key_moves_{world_, machines_};
  std::string application_ = options_.mode;  // The mode whose clients run.
  std::optional<ProtocolChoice> choice_;
  std::unique_ptr<ProtocolWorkload> protocol_;  // null: the history is linearizable
  server::NodeOptions node_options_;            // of those that join later
  bool mixed_promises_ = false;                 // some nodes ask for the longest promises
  Emphasis emphasis_ = Emphasis::kUsual;
  bool cold_ = false;
  bool flusher_aims_ = false;
  std::map<const SimMachine*, uint64_t> fetches_seen_;
};

}  // namespace

LifeReport run_life(uint64_t seed, const LifeOptions& options) { return Life(seed, options).run(); }

}  // namespace cairn::sim
