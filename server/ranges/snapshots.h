// Streams the SSTables of a tablet to a replica that fell behind the leader's log, and installs what is received.
#pragma once

#include <atomic>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/metrics.h"
#include "base/temp_bytes.h"
#include "consensus/replicated_log.h"
#include "server/cluster/state/data_plane_part.h"
#include "server/cluster/wire/snapshot_frames.h"
#include "server/ranges/full_followers.h"
#include "storage/io/file_hash.h"
#include "storage/io/file_system.h"
#include "storage/tablet/snapshots/checkpoint.h"

namespace cairn::server {

class RangeObserver;
class Ranges;
class Replica;
class DataPlaneHost;
class NodeStorage;

struct SnapshotMetrics {
  Counter sent, received, failed, bytes_sent, bytes_received;
  Counter damaged_out, damaged_in;  // with files that were not what their descriptions say; not sent, not taken over
};

// A snapshot on its way, for people.
struct SnapshotTransfer {
  uint64_t id = 0;
  bool outgoing = false;
  bool started = false;  // false: waits for its turn
  RangeId range;
  NodeId peer;
  uint64_t done_bytes = 0, total_bytes = 0;
  bool ends = false;  // it has come whole, and cannot be cancelled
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

// Thread safety: on the range loop; file reads and writes run in the background, at the pace of compactions.
class Snapshots : DataPlanePart {
 public:
  Snapshots(const DataPlanePart& part, NodeStorage& storage, Ranges& ranges, RangeObserver& events, DataPlaneHost& host)
      : DataPlanePart(part), storage_(storage), ranges_(ranges), events_(events), host_(host) {}

  // Leader: `need` came out of the core.
  void want(Replica& replica, const consensus::NeedSnapshot& need);
  // Leader: the log would do, but the follower has no room for it. False: the snapshot would have to wait.
  bool offer(Replica& replica, const consensus::NeedSnapshot& need);
  // Damaged or blank replica: asks for a snapshot, unless one is on its way here.
  void ask(const Replica& replica, NodeId leader);
  bool sends(RangeId range, NodeId peer) const;  // or is about to
  bool is_under_way(RangeId range, NodeId peer) const;
  // These three are about recent failures. A peer without room gets the next snapshot when the range has become smaller
  // than refused_bytes().
  bool any_failed() const { return !failures_.empty(); }
  bool was_refused_for_room(RangeId range, NodeId peer) const;
  std::optional<uint64_t> refused_bytes(RangeId range, NodeId peer) const;
  void forget_refused_bytes(RangeId range, NodeId peer);  // The peer's copy has changed. The pause between tries stays.
  void on_frame(NodeId from, SharedBytes frame);
  void peer_lost(NodeId peer);
  void tick(Instant now);  // gives up what makes no progress
  const SnapshotMetrics& metrics() const { return metrics_; }
  std::vector<SnapshotTransfer> transfers() const;
  // One of transfers(), as if it had failed: a replica that still needs a snapshot gets a new one. False: it is not
  // here.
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
    uint64_t tablet_bytes = 0;  // The size of the tablet when the checkpoint was asked for.
    uint64_t room_there = 0;    // What a receiver has told with its refusal. See SnapshotReplyFrame::bytes.
    size_t file = 0;
    uint64_t offset = 0;
    std::shared_ptr<storage::FileHash> hash;  // of what was read of the file
    uint64_t sent = 0, confirmed = 0;
    bool reading = false;
    bool broken = false;  // the connection was lost; the receiver is asked where to go on
    Instant ask_at = 0;
    Instant progress = 0;  // of the receiver; the checkpoint that comes before may take as long as it likes
    bool sending() const { return !checkpoint.dir.empty(); }
  };
  struct Failure {
    uint32_t times = 0;  // in a row
    Instant again_at = 0;
    uint64_t bytes = 0;  // See refused_bytes().
    bool for_room = false;
  };
  struct Incoming {
    uint64_t transfer = 0;
    NodeId from;
    uint64_t snapshot_id = 0;
    SnapshotBeginFrame begin;
    std::string dir;
    uint64_t received = 0, expected = 0;
    TempBytes claim;                 // For what is not written yet.
    uint64_t confirmed = 0;          // of them, to the sender
    std::deque<SharedBytes> chunks;  // to be written, in order
    bool broken = false;
    bool writing = false;
    bool installing = false;
    std::shared_ptr<std::vector<std::unique_ptr<storage::File>>> files;
    std::shared_ptr<std::atomic<uint64_t>> steps = std::make_shared<std::atomic<uint64_t>>(0);  // of background work
    uint64_t steps_seen = 0;
    Instant progress = 0;
    Instant told_at = 0;  // the sender, that there is some
  };

  // No other life of the node gives this id.
  uint64_t new_id();
  bool may_begin(RangeId range, NodeId peer) const;  // False: it waits for its receiver.
  void asked(NodeId from, const SnapshotRequestFrame& request);
  size_t running() const;
  void start_queued();
  void send_more(uint64_t id);
  bool keeps_pace(uint64_t id, uint64_t bytes);
  void resume(Outgoing& out, uint64_t bytes);
  void on_chunk(NodeId from, const SharedBytes& frame);
  void on_resume(NodeId from, uint64_t transfer);
  void read_failed(uint64_t id, const Error& error);
  // Empty `failure`: it was installed.
  void end_outgoing(uint64_t id, const std::string& failure);
  // Nobody misses it: it had not begun, or the range is led elsewhere.
  void drop_outgoing(uint64_t id, bool installed = false, LogIndex index = {});
  Duration patience(const Outgoing& out) const;
  void let_logs_go(Instant now);
  void begin_incoming(NodeId from, SnapshotBeginFrame begin);
  std::optional<TempBytes> claim_for(const Incoming& incoming);
  void refuse_for_room(Incoming& incoming);
  void write_more(uint64_t key);
  void write_failed(uint64_t key, const Error& error);
  void received_all(uint64_t key);
  void install(uint64_t key);
  void installed(uint64_t key, const Result<void>& result);
  void end_incoming(uint64_t key, const std::string& failure);
  void tell_progress(Instant now);
  std::string why_refused(const SnapshotBeginFrame& begin) const;  // empty: it is taken
  void reply(const Incoming& incoming, SnapshotReplyFrame::Status status);

  static constexpr Duration kStandstill = 10 * kSecond;  // without a sign of progress from the other side
  static constexpr Duration kResumeWithin = 60 * kSecond;
  // The further time that a receiver gets to check and install the files.
  static constexpr Duration kNanosecondsAByte = 100;

  NodeStorage& storage_;
  Ranges& ranges_;
  RangeObserver& events_;
  DataPlaneHost& host_;
  FullFollowers full_followers_{*this, storage_, ranges_, *this};
  uint64_t ids_given_ = 0;
  std::map<uint64_t, Outgoing> outgoing_;  // by transfer id
  std::map<uint64_t, Incoming> incoming_;  // by snapshot id
  std::map<std::pair<RangeId, NodeId>, Failure> failures_;
  std::map<RangeId, Instant> logs_kept_;  // for replicas that catch up after a snapshot, and until when
  SnapshotMetrics metrics_;
  Instant send_at_ = 0;  // the next chunk, by the rate
};

}  // namespace cairn::server
