// Streams the SSTables of a tablet to a replica that fell behind the leader's log, and installs what is received.
#pragma once

#include <atomic>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "base/metrics.h"
#include "consensus/replicated_log.h"
#include "server/cluster/state/shard_part.h"
#include "server/cluster/wire/snapshot_frames.h"
#include "storage/io/file_hash.h"
#include "storage/io/file_system.h"
#include "storage/tablet/checkpoint.h"

namespace cairn::server {

class RangeObserver;
class Ranges;
class Replica;
class ShardStorage;

struct SnapshotMetrics {
  Counter sent, received, failed, bytes_sent, bytes_received;
  // The snapshots that were not sent, or not installed, because their files did not match their descriptions.
  Counter damaged_out, damaged_in;
};

// The progress of a snapshot that is being sent or received, as operators see it.
struct SnapshotTransfer {
  uint64_t id = 0;
  bool outgoing = false;
  bool started = false;  // False: the transfer is queued after others.
  RangeId range;
  NodeId peer;
  uint64_t done_bytes = 0, total_bytes = 0;
  bool ends = false;  // The snapshot has arrived completely, and can no longer be cancelled.
};

// What recovery needs to redo an installation: DATA/snap/in-ID/META.
struct SnapshotMeta {
  RangeId range;
  storage::AppliedPosition position;
  std::string configuration;
  std::string manifest;
  std::string encode() const;
  static std::optional<SnapshotMeta> decode(std::string_view bytes);
};
std::string incoming_snapshot_dir(const std::string& snapshots_dir, uint64_t snapshot_id);

// Thread safety: on the range loop; file reads and writes run in the background.
class Snapshots : ShardPart {
 public:
  Snapshots(const ShardPart& part, ShardStorage& storage, Ranges& ranges, RangeObserver& events)
      : ShardPart(part), storage_(storage), ranges_(ranges), events_(events) {}

  // Queues a snapshot for a follower. The leader's consensus algorithm has asked for it with `need`.
  void want(Replica& replica, const consensus::NeedSnapshot& need);
  // Asks the leader for a snapshot for a damaged or empty replica, unless one is on its way here.
  void ask(const Replica& replica, NodeId leader);
  // Whether a snapshot of the range is being sent to the peer, or is queued for it.
  bool sends(RangeId range, NodeId peer) const;
  void on_frame(NodeId from, SharedBytes frame);
  void peer_lost(NodeId peer);
  void tick(Instant now);  // gives up what makes no progress
  const SnapshotMetrics& metrics() const { return metrics_; }
  std::vector<SnapshotTransfer> transfers() const;
  // Ends one of transfers() as if it had failed. A replica that still needs a snapshot gets a new one. False: this
  // shard has no such transfer.
  bool cancel(uint64_t id);

 private:
  struct Outgoing {
    uint64_t id = 0;
    RangeId range;
    NodeId peer;
    ReplicaId peer_replica;
    Term term;
    bool started = false;
    storage::Checkpoint checkpoint;
    size_t file = 0;
    uint64_t offset = 0;
    std::shared_ptr<storage::FileHash> hash;  // The hash of the bytes read so far from the present file.
    uint64_t sent = 0, confirmed = 0;
    bool reading = false;
    bool broken = false;  // the connection was lost; the receiver is asked where to go on
    Instant ask_at = 0;
    // When the receiver last made progress. No timeout applies while the checkpoint is still being made.
    Instant progress = 0;
    bool sending() const { return !checkpoint.dir.empty(); }
  };
  struct Failure {
    uint32_t times = 0;  // The number of consecutive failures.
    Instant again_at = 0;
  };
  struct Incoming {
    uint64_t transfer = 0;
    NodeId from;
    uint64_t snapshot_id = 0;
    SnapshotBeginFrame begin;
    std::string dir;
    uint64_t received = 0, expected = 0;
    uint64_t confirmed = 0;          // How many of the received bytes have been acknowledged to the sender.
    std::deque<SharedBytes> chunks;  // to be written, in order
    bool broken = false;
    bool writing = false;
    bool installing = false;
    std::shared_ptr<std::vector<std::unique_ptr<storage::File>>> files;
    // Counts the steps of the background work on the files, as a sign of progress.
    std::shared_ptr<std::atomic<uint64_t>> steps = std::make_shared<std::atomic<uint64_t>>(0);
    uint64_t steps_seen = 0;
    Instant progress = 0;
    Instant told_at = 0;  // When the sender was last told that the transfer makes progress.
  };

  // Returns an id that is unique among all shards of this node, even across restarts.
  uint64_t new_id();
  // False: the node is not there, or has no room. A snapshot for it waits.
  bool may_receive(NodeId node) const;
  bool resumes() const;  // Whether all nodes run a version that can resume an interrupted transfer.
  void asked(NodeId from, const SnapshotRequestFrame& request);
  void start_queued();
  void send_more(uint64_t id);
  bool keeps_pace(uint64_t id, uint64_t bytes);
  void resume(Outgoing& out, uint64_t bytes);
  void on_chunk(NodeId from, const SharedBytes& frame);
  void on_resume(NodeId from, uint64_t transfer);
  void read_failed(uint64_t id, const Error& error);
  // Ends the sending of a snapshot. An empty `failure` means that the receiver has installed it.
  void end_outgoing(uint64_t id, const std::string& failure);
  // Removes an outgoing transfer, and tells the local replica whether it was installed. It records no failure.
  void drop_outgoing(uint64_t id, bool installed = false, LogIndex index = {});
  Duration patience(const Outgoing& out) const;
  void let_logs_go(Instant now);
  void begin_incoming(NodeId from, SnapshotBeginFrame begin);
  void write_more(uint64_t key);
  void write_failed(uint64_t key, const Error& error);
  void received_all(uint64_t key);
  void installed(uint64_t key, const Result<void>& result);
  void end_incoming(uint64_t key, const std::string& failure);
  void tell_progress(Instant now);
  // Returns why an offered snapshot is refused, or an empty string if it is accepted.
  std::string why_refused(const SnapshotBeginFrame& begin) const;
  void reply(const Incoming& incoming, SnapshotReplyFrame::Status status);

  static constexpr size_t kOutgoingMax = 2;
  // A transfer fails after so long without a sign of progress from the other side.
  static constexpr Duration kStandstill = 10 * kSecond;
  static constexpr Duration kResumeWithin = 60 * kSecond;
  // The extra time allowed for each byte while the receiver checks the files. Older builds report no progress
  // meanwhile.
  static constexpr Duration kNanosecondsAByte = 100;

  ShardStorage& storage_;
  Ranges& ranges_;
  RangeObserver& events_;
  uint64_t ids_given_ = 0;
  std::map<uint64_t, Outgoing> outgoing_;  // by transfer id
  std::map<uint64_t, Incoming> incoming_;  // by snapshot id
  std::map<std::pair<RangeId, NodeId>, Failure> failures_;
  // Until when each range keeps its log entries for a replica that catches up after a snapshot.
  std::map<RangeId, Instant> logs_kept_;
  SnapshotMetrics metrics_;
  Instant send_at_ = 0;  // The earliest time at which the rate limit lets the next chunk be sent.
};

}  // namespace cairn::server
