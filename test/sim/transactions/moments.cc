// The mode `cuts`. Each client adds a number to one set and, after the reply, to another one, also by transactions. The
// cluster is exported meanwhile. No file has the second without the first, half a transaction, or lacks a write that
// was answered before it began.
#include <fmt/format.h>

#include "server/call/outcome.h"
#include "server/commands/dump/rdb_value.h"
#include "server/coordination/cut/export_gaps.h"
#include "server/replica/replica.h"
#include "server/replica/transaction_participant.h"
#include "test/sim/protocol_workload.h"
#include "test/sim/transactions/ambush.h"
#include "test/sim/transactions/history.h"
#include "test/sim/transactions/keys.h"
#include "test/sim/transactions/requests.h"

namespace cairn::sim::transactions {
namespace {
using Sets = std::map<std::string, std::set<std::string>>;

// None: the file is malformed.
std::optional<Sets> sets_in_file(std::string_view file) {
  namespace rdb = server::rdb;
  rdb::Input in(file);
  in.skip(9);
  Sets sets;
  for (uint8_t first = in.u8(); in.ok() && first != rdb::kEndRecord; first = in.u8()) {
    if (first == rdb::kDatabaseRecord) {
      in.length();  // The nemesis writes to another one.
    } else if (const std::string name = in.read_string(); first == rdb::kNoteRecord) {
      in.read_string();
    } else {
      const rdb::Value value = rdb::read_rdb_value_in_pieces(in, static_cast<rdb::Type>(first), 10, {});
      in.fail_unless(sets.try_emplace(name, value.items.begin(), value.items.end()).second);
    }
  }
  const uint64_t checksum = in.checksum_of_bytes_read();
  return in.u64() == checksum && in.ok() && in.at_end() ? std::optional(sets) : std::nullopt;
}

class MomentWorkload final : public ProtocolWorkload {
 public:
  explicit MomentWorkload(Stage stage) : stage_(std::move(stage)) { export_later(); }

  void drive(SimClient& client) override {
    clients_.push_back(&client);
    sets_.push_back(keys_.first_of_group(clients_.size(), "set", 4));
    think(clients_.size() - 1);
  }
  void stop() override {
    stopped_ = true;
    ambush_.stop();
  }
  uint64_t operations() const override { return requests_.sent(); }
  uint64_t answered() const override { return requests_.answered(); }
  void process_ends(SimMachine& machine) override {
    if (&machine == origin_) close();
  }
  std::map<std::string, uint64_t> counts() const override {
    std::map<std::string, uint64_t> counts = ambush_.fired();
    counts["(exports)"] = files_.size();
    counts["(exports that failed)"] = begun_ - files_.size();
    return counts;
  }

  // A weak durability may lose writes. Those that the cluster still has in the end were never lost.
  std::vector<std::string> judge(SimClient& /*client*/) override {
    const auto await_file = [&] { stage_.run_until(now() + 60 * kSecond, [&] { return !session_; }); };
    await_file();
    const size_t before = files_.size();
    while (!session_) begin_export();
    await_file();
    if (files_.size() == before) requests_.complain("no export after healing: " + last_error_);
    for (size_t i = 0; files_.size() > before && i < files_.size(); ++i) judge_file(files_[i], files_.back().sets);
    return requests_.problems();
  }

 private:
  struct Write {
    Words keys;
    std::string member;
    Instant answered = kNever;
    std::optional<size_t> after;  // it was sent when that one was answered
  };
  struct File {
    Instant began = 0;
    Sets sets;
  };

  Instant now() const { return stage_.world.now(); }

  void think(size_t client) {
    stage_.world.after(stage_.world.exponential(300 * kMillisecond), [this, client] {
      if (stopped_) return;
      write(client, std::nullopt);
      think(client);
    });
  }

  // The first write goes to the sets 0 and 1 or to one of them, and the second likewise to 2 and 3.
  void write(size_t client, std::optional<size_t> after) {
    if (stopped_ || !clients_[client]->idle() || !has_connection(*clients_[client])) return;
    const size_t index = writes_.size(), first = after ? 2 : 0;
    Write& write = writes_.emplace_back(Write{{sets_[client][first]}, std::to_string(index), kNever, after});
    const auto done = [this, client, index, after](Outcome outcome, std::string_view /*reply*/) {
      if (outcome != Outcome::kOk) return;
      writes_[index].answered = now();
      if (after && now() >= rush_until_) return;
      stage_.world.after(0, [=, this] { this->write(client, after ? std::nullopt : std::optional(index)); });
    };
    if (stage_.world.random.chance(0.7))
      return requests_.send(*clients_[client], {"SADD", write.keys[0], write.member}, Requests::Kind::kWrite, done);
    write.keys.push_back(sets_[client][first + 1]);
    requests_.send_exec(*clients_[client],
                        {{"SADD", write.keys[0], write.member}, {"SADD", write.keys[1], write.member}},
                        Requests::Kind::kWrite, done);
  }

  // All clients write as fast as they can. Mostly a fault strikes meanwhile, or a range changes.
  void export_later() {
    World& world = stage_.world;
    world.after(world.exponential(400 * kMillisecond), [this, &world] {
      if (stopped_) return;
      export_later();
      if (session_) return;
      rush();
      if (world.faults.chance(0.4)) ambush_.reshape();
      world.after(world.random.below(8 * kMillisecond), [this, &world] {
        if (!stopped_ && !session_) begin_export();
        if (!session_ || stopped_) return;
        world.faults.chance(0.4) ? spread_marks() : world.faults.chance(0.4) ? ambush_.lay() : void();
      });
    });
  }

  // The marks reach one node late, and another one loses its connection to the origin, and with that its locks.
  void spread_marks() {
    SimMachine& late = *stage_.machines[stage_.world.faults.below(stage_.machines.size())];
    stage_.network.slow(origin_->address(), late.address(), stage_.world.faults.between(5, 20) * kMillisecond, true);
    await_mark(origin_->address(), late, now() + 300 * kMillisecond);
  }

  void await_mark(const std::string& origin, SimMachine& late, Instant until) {
    const auto is_cut = [](const auto& replica) {
      return replica.second->participant() != nullptr && replica.second->participant()->is_locked_for_snapshot();
    };
    for (const auto& machine : stage_.machines) {
      if (machine.get() == &late || machine->address() == origin || !machine->running() || stopped_) continue;
      if (std::ranges::none_of(machine->node()->replicas(), is_cut)) continue;
      stage_.network.reset(origin, machine->address());
      rush();
      until = 0;
    }
    if (now() >= until) return stage_.network.slow(origin, late.address(), 0, true);
    stage_.world.after(2 * kMillisecond, [=, this, &late] { await_mark(origin, late, until); });
  }

  void rush() {
    rush_until_ = now() + 30 * kMillisecond;
    for (size_t client = 0; client < clients_.size(); ++client) write(client, std::nullopt);
  }

  void begin_export() {
    SimMachine& machine = *stage_.machines[stage_.world.random.below(stage_.machines.size())];
    if (!machine.running()) return;
    origin_ = &machine;
    server::CommandRouter& router = machine.node()->data_plane().router();
    session_ = std::make_unique<server::Session>(router.new_session_id(), router, server::SessionOptions());
    router.add_session(*session_);
    began_ = now();
    received_.clear();
    machine.run_on_loop([this, number = ++begun_] {
      if (number != begun_ || !session_) return;
      session_->on_input(command_bytes({"REPLCONF", "rdb-only", "1", "cairn-for", "redis-7.0"}) +
                         command_bytes({"SYNC"}));
      receive(number);
    });
  }

  void receive(uint64_t number) {
    if (number != begun_ || !session_) return;
    received_ += session_->output().take();
    session_->on_output_sent();
    if (session_->idle()) return take_file();
    stage_.world.after(2 * kMillisecond, [this, number] {
      if (number == begun_ && session_) origin_->run_on_loop([this, number] { receive(number); });
    });
  }

  void take_file() {
    close();
    std::string file;
    server::ReplyHead last;
    for (std::string_view rest = received_; !rest.empty();) {
      last = server::take_head(rest);
      if (last.type == 0) return requests_.complain("the frames of an export are malformed");
      if (last.type == '$') file += last.text;
      // The export itself says that it lacks the keys of unavailable ranges, so it is no consistent snapshot.
      if (last.type == '+' && server::parse_export_gap(last.text) == server::ExportGap::kUnavailableRanges) return;
    }
    last_error_ = last.text;
    if (last.type == '-' && !last.text.starts_with("CLUSTERDOWN") && !last.text.contains("disk is full"))
      requests_.complain("no fault explains the error of an export: " + last_error_);
    if (last.type == '-') return;
    auto sets = sets_in_file(file);
    sets ? files_.push_back({began_, std::move(*sets)}) : requests_.complain("an exported file is malformed");
  }

  void close() {
    if (!session_) return;
    session_->on_close();
    if (origin_->node() != nullptr) origin_->node()->data_plane().router().remove_session(session_->id());
    session_.reset();
  }

  static size_t copies_of(const Write& write, const Sets& sets) {
    return std::ranges::count_if(
        write.keys, [&](const std::string& key) { return sets.contains(key) && sets.at(key).contains(write.member); });
  }

  void judge_file(const File& file, const Sets& in_the_end) {
    const auto lacks = [&](const Write& write) {
      return copies_of(write, file.sets) == 0 && (stage_.choice.keeps_writes || copies_of(write, in_the_end) != 0);
    };
    for (const Write& write : writes_) {
      const size_t copies = copies_of(write, file.sets);
      const std::string_view fault = copies != 0 && copies != write.keys.size()    ? "has half of the transaction"
                                     : copies > copies_of(write, in_the_end)       ? "has the lost write"
                                     : write.answered < file.began && lacks(write) ? "lacks the answered write"
                                     : copies != 0 && write.after && lacks(writes_[*write.after])
                                         ? "lacks the write in front of"
                                         : "";
      if (fault.empty()) continue;
      return requests_.complain(fmt::format("the export of {} {} {}", seconds_of(file.began), fault, write.member),
                                {write.member, writes_[write.after.value_or(0)].member});
    }
  }

  Stage stage_;
  Keys keys_{stage_.choice};
  Requests requests_{stage_.world};
  std::vector<SimClient*> clients_;
  std::vector<Words> sets_;  // of each client
  Ambush ambush_{stage_, clients_};
  std::vector<Write> writes_;
  std::vector<File> files_;
  Instant rush_until_ = 0;
  bool stopped_ = false;

  SimMachine* origin_ = nullptr;
  std::unique_ptr<server::Session> session_;  // of the export under way
  uint64_t begun_ = 0;
  Instant began_ = 0;
  std::string received_, last_error_;
};
}  // namespace
}  // namespace cairn::sim::transactions

namespace cairn::sim {

std::unique_ptr<ProtocolWorkload> make_moment_workload(ProtocolWorkload::Stage stage) {
  return std::make_unique<transactions::MomentWorkload>(std::move(stage));
}

}  // namespace cairn::sim
