// One simulated machine: disk and clocks that survive, and the process that comes and goes on it.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "server/node/node.h"
#include "server/runtime/thread_coroutines.h"
#include "storage/log/durable_writer.h"
#include "test/sim/network.h"
#include "test/sim/world.h"
#include "test/support/faulty_file_system.h"
#include "test/support/memory_file_system.h"

namespace cairn::sim {

// Durable writes that take time; between begin and end a crash may tear them.
class SimWriter final : public storage::DurableWriter {
 public:
  SimWriter(World& world, std::shared_ptr<Process> process, Executor& loop)
      : world_(world), process_(std::move(process)), loop_(loop) {}
  void write(storage::File& file, uint64_t offset, std::string_view data, Done done) override;
  uint64_t slowness = 1;
  Instant hung_until = 0;
  uint64_t writes = 0;

 private:
  World& world_;
  std::shared_ptr<Process> process_;
  Executor& loop_;
};

// The threads of long scripts. While `run_time` is 0, the other background threads do their work.
class SimScriptThreads final : public BackgroundExecutor {
 public:
  SimScriptThreads(World& world, std::shared_ptr<Process> process, BackgroundExecutor& background,
                   const Duration& run_time)
      : world_(world), process_(std::move(process)), background_(background), run_time_(run_time) {}
  void submit(JobPriority priority, Slice slice) override;

 private:
  World& world_;
  std::shared_ptr<Process> process_;
  BackgroundExecutor& background_;
  const Duration& run_time_;
};

struct DiskFaults {
  double read_error = 0;   // EIO
  double write_error = 0;  // EIO on a write
  double sync_error = 0;   // failed sync: fatal to the process
  double short_read = 0;
};

class SimMachine {
 public:
  SimMachine(World& world, Network& network, std::string address, server::NodeOptions options);
  const server::NodeOptions& options() const { return options_; }
  ~SimMachine();

  // A process starts on the disk as it is. False: it ended at once with `error()`.
  bool start();
  bool running() const { return life_ != nullptr; }
  // kill -9: what was written stays, synced or not. With `power`: unsynced writes are lost, reordered, torn.
  void kill(bool power, const storage::CrashOptions& crash = {});
  // As after SIGTERM: the node hands over its leaderships, flushes and exits. Then `stopped` runs. False: it is off, or
  // is already stopping.
  bool stop_gracefully(Task stopped);
  void pause(Duration d);
  bool paused() const;
  bool stopping() const { return life_ && life_->stopping; }
  void set_slowness(uint64_t slowness);  // CPU
  void set_disk_slowness(uint64_t slowness);
  // Background threads (flushes, fetches) take so many times as long, in later lives too.
  void set_background_slowness(uint64_t slowness);
  void hang_disk(Duration d);
  void set_faults(const DiskFaults& faults) { faults_ = faults; }
  void set_capacity(uint64_t bytes) { fs_.set_capacity(bytes); }
  uint64_t used_bytes() const { return fs_.used_bytes(); }
  // Of one that a replica reads from. False: there is none.
  bool flip_bit_of_sstable();
  // Of the disk of a machine that is off; what they spoil was durable, and recovery can see it. False: there is
  // nothing.
  bool flip_bit_of_log();
  bool cut_log();
  bool spoil_manifest();
  bool lose_segments();      // Deletes all segments of the log, or the newest ones.
  bool damage_last_batch();  // Flips a bit of the last batch, or overwrites the last batches with zeros or noise.
  bool garble_next_batch();  // As a power failure on a cheap disk may do. It destroys nothing that was durable.
  // Dies at the n-th file operation from now.
  void crash_at_operation(uint64_t n) { crash_in_ = n; }
  void set_wait_for_leader(Duration time);  // in later lives too
  Duration script_time = 0;                 // A script that has left the loop takes so much longer.

  void stop_balancing();         // in later lives too
  bool retired = false;          // it never starts again: its disk is lost, or it was removed from the cluster
  bool abandoned = false;        // A recovery goes on without it, so it is no part of the cluster even if it runs.
  bool fragile = false;          // its disk may lie: reads come short
  bool garbled = false;          // garble_next_batch() has struck it.
  bool cold_reads = false;       // nothing is in the page cache: rows come from disk in the background
  bool has_client_port = false;  // Its client address names a port. Sentinel lists only such nodes.
  // A second process on the same directory must be refused. True: it was.
  bool second_process_refused();

  // Runs `task` as a task of the range loop: after what is queued, not while the process is stopped.
  void run_on_loop(Task task) {
    if (life_) life_->loop->post(std::move(task));
  }
  server::Node* node() { return life_ ? life_->node.get() : nullptr; }
  const std::string& name() const { return name_; }  // its first address
  const std::string& address() const { return address_; }
  // Both change the configuration of a machine that is off.
  void move_to(std::string address);
  void set_join(std::vector<std::string> addresses) { options_.join = std::move(addresses); }
  SimClock& clock() { return clock_; }
  const Error& error() const { return error_; }
  storage::MemoryFileSystem& disk() { return fs_; }
  std::map<std::string, uint64_t> fired;  // disk faults by name

  // A process that found its data not to be trusted and ended itself.
  bool died() const { return died_; }
  std::function<void(SimMachine&)> after_turn;  // invariants
  std::function<void(uint64_t session)> session_output;
  std::function<void(std::string_view line)> on_log;
  std::function<void(SimMachine&)> before_end;  // the process is about to go: connections break

 private:
  struct LogBatch {
    std::string path;
    uint64_t offset = 0;
    uint64_t bytes = 0;
    uint64_t number = 0;
    bool stamped = false;
  };
  std::vector<LogBatch> log_batches();      // oldest first
  std::vector<LogBatch> vouched_batches();  // that a later one says were synced, oldest first
  struct Life {
    std::shared_ptr<Process> process = std::make_shared<Process>();
    std::unique_ptr<SimExecutor> loop, link_loop;
    std::unique_ptr<SimBackground> background;
    std::unique_ptr<SimScriptThreads> script_threads;
    server::ThreadCoroutines coroutines;
    std::unique_ptr<SimWriter> writer;
    std::unique_ptr<SimTransport> data, link;
    std::unique_ptr<SeededRandom> random;
    std::unique_ptr<server::Node> node;
    bool turn_scheduled = false;
    bool stopping = false;
    bool exits_cleanly = false;  // Its destructors still reach the disk.
  };
  void end_turn();  // Ends an iteration of the event loop, and checks the invariants.
  void bury(bool power, const storage::CrashOptions& crash);
  std::optional<Error> fault(storage::FileOp op, const std::string& path);

  World& world_;
  Network& network_;
  const std::string name_;
  std::string address_;
  bool moved_ = false;
  server::NodeOptions options_;
  SeededRandom process_seeds_;  // Each process gets the seed of its own generator from it.
  SeededRandom disk_random_;    // It decides which operations and bytes a disk fault hits.
  SimClock clock_;
  storage::MemoryFileSystem fs_;
  storage::FaultyFileSystem faulty_;
  DiskFaults faults_;
  uint64_t background_slowness_ = 1;
  uint64_t crash_in_ = 0;
  bool dead_disk_ = false;  // the process is gone: its last calls reach nothing
  bool died_ = false;
  Error error_;
  std::unique_ptr<Life> life_;
};

}  // namespace cairn::sim
