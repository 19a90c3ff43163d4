#include "test/sim/sim_node.h"

#include "base/assert.h"
#include "base/paranoid_checks.h"
#include "server/replica/replica.h"
#include "storage/compaction/output_job.h"
#include "storage/tablet/tablet.h"

namespace cairn::sim {

using storage::FileOp;

void SimWriter::write(storage::File& file, uint64_t offset, std::string_view data, Done done) {
  ++writes;
  // A fast disk answers while the caller still waits for it.
  if (world_.now() >= hung_until && world_.scheduling.chance(0.1)) return done(file.write_durable(offset, data));
  auto shared = std::make_shared<Done>(std::move(done));
  // What has begun may reach the device in parts.
  const auto begun = storage::begin_durable(file, offset, data);
  Duration time =
      (60 + draw_exponential(world_.scheduling, 80 * kMicrosecond) / kMicrosecond) * kMicrosecond * slowness;
  if (world_.scheduling.chance(0.005)) time += world_.scheduling.between(1, 5) * kMillisecond;
  const Instant at = std::max(world_.now() + time, hung_until);
  auto finish = std::make_shared<std::function<void()>>();
  *finish = [this, process = process_, shared, &file, offset, data, begun, finish] {
    if (!process->alive) {
      *finish = nullptr;
      return;
    }
    if (process->paused_until > world_.now() || hung_until > world_.now()) {
      world_.at(std::max(process->paused_until, hung_until), [finish] {
        if (const auto f = *finish) f();  // a copy: it clears itself
      });
      return;
    }
    auto result = begun ? storage::complete_durable(file, offset, data) : begun;
    *finish = nullptr;
    loop_.post([shared, result = std::move(result)]() mutable { (*shared)(std::move(result)); });
  };
  world_.at(at, [finish] {
    if (const auto f = *finish) f();
  });
}

void SimScriptThreads::submit(JobPriority priority, Slice slice) {
  if (run_time_ == 0) return background_.submit(priority, std::move(slice));
  world_.after(run_time_, [this, process = process_, priority, slice = std::move(slice)]() mutable {
    if (process->alive) background_.submit(priority, std::move(slice));
  });
}

SimMachine::SimMachine(World& world, Network& network, std::string address, server::NodeOptions options)
    : world_(world),
      network_(network),
      name_(address),
      address_(std::move(address)),
      options_(std::move(options)),
      process_seeds_(world.machines.next()),
      disk_random_(world.machines.next()),
      clock_(world),
      faulty_(fs_) {
  storage::FaultPolicy policy;
  policy.fail = [this](FileOp op, const std::string& path) { return fault(op, path); };
  policy.after_read = [this](const std::string&, uint64_t, std::span<char>, size_t& got) {
    if (got > 1 && faults_.short_read > 0 && disk_random_.chance(faults_.short_read)) {
      ++fired["short read"];
      got = disk_random_.below(got);
    }
  };
  faulty_.set_policy(std::move(policy));
}

SimMachine::~SimMachine() {
  after_turn = nullptr;
  before_end = nullptr;
  if (life_) bury(false, {});
}

std::optional<Error> SimMachine::fault(FileOp op, const std::string& path) {
  if (dead_disk_) return Error{ErrorCode::kIoError, "the process is gone"};
  if (crash_in_ > 0 && life_ && --crash_in_ == 0) {
    ++fired["crash at operation"];
    dead_disk_ = true;
    world_.after(0, [this, process = life_->process] {
      if (process->alive) kill(disk_random_.chance(0.5));
    });
    return Error{ErrorCode::kIoError, "the process is gone"};
  }
  if (op == FileOp::kReadCached && cold_reads) return Error{ErrorCode::kUnavailable, "not in the page cache"};
  if (op == FileOp::kRead && faults_.read_error > 0 && disk_random_.chance(faults_.read_error)) {
    ++fired["read error"];
    return Error{ErrorCode::kIoError, path + ": injected EIO"};
  }
  if ((op == FileOp::kWrite || op == FileOp::kWriteDurable) && faults_.write_error > 0 &&
      disk_random_.chance(faults_.write_error)) {
    ++fired["write error"];
    return Error{ErrorCode::kIoError, path + ": injected EIO"};
  }
  if ((op == FileOp::kSync || op == FileOp::kSyncDir) && faults_.sync_error > 0 &&
      disk_random_.chance(faults_.sync_error)) {
    ++fired["sync error"];
    return Error{ErrorCode::kIoError, path + ": injected failed sync"};
  }
  return std::nullopt;
}

void SimMachine::end_turn() {
  const auto process = life_->process;
  server::Node& node = *life_->node;
  node.data_plane().end_turn();
  if (!process->alive) return;
  for (const char* violation : {node.disk().account().check_invariants(), node.memory_budget().check_invariants()})
    CAIRN_ASSERT_MSG(violation == nullptr, violation);
  if (after_turn) after_turn(*this);
}

bool SimMachine::start() {
  CAIRN_ASSERT(!life_);
  if (retired) return false;
  paranoid_checks = true;
  died_ = false;
  dead_disk_ = false;
  life_ = std::make_unique<Life>();
  Life& life = *life_;
  const auto process = life.process;
  life.loop = std::make_unique<SimExecutor>(world_, clock_, process, [this, process] {
    // The end of a turn: what came together goes together.
    if (!life_ || life_->turn_scheduled || !life_->node) return;
    life_->turn_scheduled = true;
    world_.after(world_.scheduling.between(2, 30) * kMicrosecond, [this, process] {
      if (!process->alive) return;
      life_->turn_scheduled = false;
      if (process->paused_until > world_.now()) {
        life_->turn_scheduled = true;
        world_.at(process->paused_until, [this, process] {
          if (!process->alive) return;
          life_->turn_scheduled = false;
          end_turn();
        });
        return;
      }
      end_turn();
    });
  });
  life.link_loop = std::make_unique<SimExecutor>(world_, clock_, process, nullptr);
  life.background = std::make_unique<SimBackground>(world_, process);
  life.background->slowness = background_slowness_;
  life.script_threads = std::make_unique<SimScriptThreads>(world_, process, *life.background, script_time);
  life.writer = std::make_unique<SimWriter>(world_, process, *life.loop);
  life.data = std::make_unique<SimTransport>(network_, address_, *life.loop, process);
  life.link = std::make_unique<SimTransport>(network_, address_, *life.link_loop, process);
  life.random = std::make_unique<SeededRandom>(process_seeds_.next());

  server::DataPlaneEnvironment env;
  env.clock = &clock_;
  env.random = life.random.get();
  env.loop = life.loop.get();
  env.background = life.background.get();
  env.long_scripts = life.script_threads.get();
  env.coroutines = &life.coroutines;
  env.fs = &faulty_;
  env.writer = life.writer.get();
  env.data = life.data.get();
  env.log = [this](server::LogLevel, std::string_view text) {
    world_.trace(address_, hash64(text));
    if (on_log) on_log(text);
    if (world_.verbose)
      std::printf("%10.6f %s: %.*s\n", static_cast<double>(world_.now()) * 1e-9, address_.c_str(),
                  static_cast<int>(text.size()), text.data());
  };
  env.fatal = [this, process](const Error& error) {
    if (!process->alive || died_) return;
    error_ = error;
    died_ = true;
    retired = error.message.contains("has been removed from the cluster");
    dead_disk_ = true;  // exit at once: nothing more reaches the disk
    world_.trace("fatal", hash64(error.message));
    if (world_.verbose) std::printf("%s fatal: %s\n", address_.c_str(), to_string(error).c_str());
    world_.after(0, [this, process] {
      if (process->alive) kill(false);
    });
  };
  env.session_output = [this](uint64_t session) {
    if (session_output) session_output(session);
  };
  server::NodeOptions options = options_;
  options.addresses = {address_, address_ + "9", address_ + "8"};
  if (has_client_port) options.addresses.client += ":6379";
  options.cluster_address = address_ + "7";
  options.name = name_;
  options.internal = {address_ + "6", address_ + "5"};
  life.node =
      std::make_unique<server::Node>(server::NodeEnvironment{env, life.link_loop.get(), life.link.get()}, options);
  life.data->set_events(&life.node->data_plane());
  life.node->on_identity = [this, process](const server::Identity& identity) {
    const PeerIdentity self{identity.node, identity.incarnation};
    life_->data->set_identity(identity.cluster, self);
    life_->link->set_identity(identity.cluster, self);
    life_->link->set_events(life_->node->links());
  };
  if (moved_) {
    life.node->open_cluster_port = [address = options.cluster_address](const server::Directory& directory, NodeId) {
      return directory.cluster()->cluster_ports ? address : std::string();
    };
  }
  network_.attach(address_, life.data.get(), life.link.get());
  const auto started = life.node->start();
  if (!started) {
    error_ = started.error();
    world_.trace("start failed", hash64(error_.message));
    if (world_.verbose) std::printf("%s start failed: %s\n", address_.c_str(), to_string(error_).c_str());
    bury(false, {});
    return false;
  }
  if (died_ || dead_disk_) {
    bury(false, {});
    return false;
  }
  return true;
}

void SimMachine::bury(bool power, const storage::CrashOptions& crash) {
  if (before_end) before_end(*this);
  life_->process->alive = false;
  clock_.resume();
  network_.detach(address_);
  dead_disk_ = dead_disk_ || !life_->exits_cleanly;
  crash_in_ = 0;
  life_->node.reset();
  life_.reset();
  dead_disk_ = false;
  if (power) fs_.crash(disk_random_, crash);
}

void SimMachine::kill(bool power, const storage::CrashOptions& crash) {
  if (!life_) return;
  world_.trace(power ? "power" : "kill", hash64(address_));
  bury(power, crash);
}

// The steps are those of the daemon. The simulated clients simply lose their connections at the exit.
bool SimMachine::stop_gracefully(Task stopped) {
  if (!life_ || std::exchange(life_->stopping, true)) return false;
  auto exit = [this, process = life_->process, stopped = std::move(stopped)]() mutable {
    node()->stop();
    world_.after(0, [this, process, stopped = std::move(stopped)]() mutable {
      if (!process->alive) return;
      life_->exits_cleanly = true;
      kill(false);
      stopped();
    });
  };
  auto leave = [this, exit = std::move(exit)]() mutable { node()->leave(500 * kMillisecond, std::move(exit)); };
  auto flush = [this, leave = std::move(leave)]() mutable { node()->flush_all(1500 * kMillisecond, std::move(leave)); };
  run_on_loop([this, flush = std::move(flush)]() mutable { node()->drain(2 * kSecond, std::move(flush)); });
  return true;
}

void SimMachine::move_to(std::string address) {
  CAIRN_ASSERT(!life_);
  address_ = std::move(address);
  moved_ = true;
}

void SimMachine::stop_balancing() {
  options_.balance = false;
  run_on_loop([this] { node()->reconfigure(options_); });
}

void SimMachine::set_wait_for_leader(Duration time) {
  options_.wait_for_leader = time;
  run_on_loop([this] { node()->reconfigure(options_); });
}

void SimMachine::pause(Duration d) {
  if (life_) life_->process->paused_until = std::max(world_.now() + d, clock_.stopped_until());
}
bool SimMachine::paused() const { return life_ && life_->process->paused_until > world_.now(); }
void SimMachine::set_slowness(uint64_t slowness) {
  if (life_) life_->process->slowness = slowness;
}
void SimMachine::set_disk_slowness(uint64_t slowness) {
  if (!life_) return;
  life_->writer->slowness = slowness;
  life_->background->slowness = slowness * background_slowness_;
}
void SimMachine::set_background_slowness(uint64_t slowness) {
  background_slowness_ = slowness;
  if (life_) life_->background->slowness = slowness;
}
bool SimMachine::flip_bit_of_sstable() {
  if (!life_) return false;
  std::vector<storage::SstableInfo> tables;
  for (const auto& [id, replica] : life_->node->replicas()) {
    for (storage::SstableInfo& info : replica->tablet().tables()) tables.push_back(std::move(info));
  }
  if (tables.empty()) return false;
  const storage::SstableInfo& chosen = tables[disk_random_.below(tables.size())];
  const std::string path = storage::sstable_path(storage::join_path(options_.data_dir, "sst"), chosen.id);
  return fs_.flip_bit(path, disk_random_.below(chosen.bytes * 8)).has_value();
}

void SimMachine::hang_disk(Duration d) {
  if (life_) life_->writer->hung_until = world_.now() + d;
}

bool SimMachine::second_process_refused() {
  if (!life_) return true;
  SeededRandom random(1);
  server::DataPlaneEnvironment env;
  env.clock = &clock_;
  env.random = &random;
  env.loop = life_->loop.get();
  env.background = life_->background.get();
  env.fs = &fs_;
  env.writer = life_->writer.get();
  env.data = life_->data.get();
  env.log = [](server::LogLevel, std::string_view) {};
  env.fatal = [](const Error&) {};
  env.session_output = [](uint64_t) {};
  server::Node second({{env}, life_->link_loop.get(), life_->link.get()}, options_);
  const auto started = second.start();
  return !started && started.error().code == ErrorCode::kInUse;
}

}  // namespace cairn::sim
