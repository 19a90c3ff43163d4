// Receives snapshots from leaders: writes their files, verifies them, and installs them.
#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/checksum.h"
#include "base/fields.h"
#include "server/cluster/state/data_plane_host.h"
#include "server/cluster/state/node_state.h"
#include "server/ranges/dispensable_copy.h"
#include "server/ranges/ranges.h"
#include "server/ranges/retained_copies.h"
#include "server/ranges/snapshots.h"
#include "server/ranges/stale_copy.h"
#include "server/ranges/stranded_replica.h"
#include "server/replica/replica.h"
#include "server/replica/waiting/stored_receipts.h"
#include "storage/log/shared_log.h"
#include "storage/tablet/maintenance/background_jobs.h"
#include "storage/tablet/snapshots/snapshot_check.h"
#include "storage/tablet/store_space.h"
#include "storage/tablet/tablet.h"
#include "storage/tablet/tablet_store.h"

namespace cairn::server {
namespace {

// A transfer fails if the local disk makes no progress for this long.
constexpr Duration kDiskStandstill = 60 * kSecond;
constexpr Duration kTellEvery = kSecond;     // How often the sender is told that the files are still being verified.
constexpr Duration kInstallPause = kSecond;  // The pause between two attempts to install on a full disk.
constexpr Duration kRetainedCopyLook = 20 * kMillisecond;
// Files are synced after this many bytes, because a larger sync would delay the writes of the log.
constexpr uint64_t kSyncEvery = 1u << 20;
constexpr uint64_t kLargeGainShare = 8;

// Writes received chunks in the background, in small steps. After the last chunk it syncs and verifies the files, and
// only then writes META, which marks the snapshot as complete.
class ReceiveJob {
 public:
  ReceiveJob(storage::FileSystem& fs, std::string dir, std::deque<SharedBytes> chunks,
             std::shared_ptr<std::vector<std::unique_ptr<storage::File>>> files, std::optional<SnapshotMeta> last,
             std::shared_ptr<std::atomic<uint64_t>> steps)
      : fs_(fs),
        dir_(std::move(dir)),
        chunks_(std::move(chunks)),
        files_(std::move(files)),
        last_(std::move(last)),
        steps_(std::move(steps)) {}
  storage::PacedSlice step() {
    uint64_t bytes = 0;
    for (const SharedBytes& frame : chunks_) bytes += frame.view().size();
    auto more = work();
    ++*steps_;
    if (more) return {*more, bytes};
    result_ = std::move(more).error();
    return {};
  }
  bool last() const { return last_.has_value(); }
  const Result<void>& result() const { return result_; }  // Valid after the last step.

 private:
  Result<bool> work() {
    if (check_) {
      CAIRN_TRY(const bool more, check_->step());
      if (more) return true;
      CAIRN_TRY_VOID(storage::write_file_atomic(fs_, storage::join_path(dir_, "META"), last_->encode()));
      CAIRN_TRY_VOID(fs_.sync_dir(storage::parent_dir(dir_)));
      return false;
    }
    for (const SharedBytes& frame : std::exchange(chunks_, {})) {
      const auto chunk = SnapshotChunkFrame::decode(frame.view());
      storage::File& file = *(*files_)[chunk->file];
      CAIRN_TRY_VOID(file.write_at(chunk->offset, chunk->data));
      if (chunk->offset / kSyncEvery != (chunk->offset + chunk->data.size()) / kSyncEvery) CAIRN_TRY_VOID(file.sync());
    }
    if (!last_) return false;
    if (synced_ < files_->size()) {
      CAIRN_TRY_VOID((*files_)[synced_++]->sync());
      return true;
    }
    check_ = std::make_unique<storage::SnapshotCheck>(fs_, dir_, last_->manifest);
    return true;
  }

  storage::FileSystem& fs_;
  const std::string dir_;
  std::deque<SharedBytes> chunks_;
  const std::shared_ptr<std::vector<std::unique_ptr<storage::File>>> files_;
  size_t synced_ = 0;
  const std::optional<SnapshotMeta> last_;
  const std::shared_ptr<std::atomic<uint64_t>> steps_;
  std::unique_ptr<storage::SnapshotCheck> check_;
  Result<void> result_;
};

}  // namespace

using storage::join_path;

std::string incoming_snapshot_dir(const std::string& snapshots_dir, uint64_t snapshot_id) {
  return join_path(snapshots_dir, "in-" + std::to_string(snapshot_id));
}

void fields(auto& io, SnapshotMeta& meta) {
  constexpr uint8_t kFormat = 1;
  storage::AppliedPosition& at = meta.position;
  io.constant(kFormat);
  io(meta.range, at.index, at.term, at.time_ms, at.version_counter, meta.configuration, meta.manifest);
}

std::string SnapshotMeta::encode() const {
  std::string out = to_bytes(*this);
  put_u32(out, crc32c(out));
  return out;
}

std::optional<SnapshotMeta> SnapshotMeta::decode(std::string_view bytes) {
  if (bytes.size() < 5) return std::nullopt;
  const std::string_view body = bytes.substr(0, bytes.size() - 4);
  if (get_fixed<uint32_t>(bytes.data() + body.size()) != crc32c(body)) return std::nullopt;
  return from_bytes<SnapshotMeta>(body);
}

void Snapshots::ask(const Replica& replica, NodeId leader) {
  const bool receiving = std::ranges::any_of(
      incoming_, [&](const auto& in) { return in.second.begin.range == replica.range() && !in.second.broken; });
  if (leader.value == 0 || receiving) return;
  sender_.send_bulk(leader, SnapshotRequestFrame{replica.range(), replica.id()}.encode());
}

void Snapshots::reply(const Incoming& incoming, SnapshotReplyFrame::Status status) {
  SnapshotReplyFrame frame;
  frame.transfer = incoming.transfer;
  frame.status = status;
  frame.bytes = status == SnapshotReplyFrame::Status::kResumeAt ? incoming.received : incoming.confirmed;
  sender_.send_bulk(incoming.from, frame.encode());
}

std::string Snapshots::why_refused(const SnapshotBeginFrame& begin) const {
  const Replica* replica = ranges_.find(begin.range);
  if (replica == nullptr || replica->id() != begin.to) return "it is for a replica that is not here";
  const bool of_anybody =
      consensus::protocol_of(replica->keyspace()) == consensus::Protocol::kMultiPaxos || is_stranded(*replica, node_);
  if (begin.term < replica->core().term() && !of_anybody) return "its sender leads no longer";
  if (replica->applier().changes_tablet()) return "the range is being split or replaced here";
  if (replica->blank() && descriptor_of_state(storage::state_of_snapshot(begin.manifest)).empty())
    return "it is older than this replica";
  if (!replica->applier().may_install_snapshot(begin.position)) return "this replica is already up to date";
  if (!consensus::Configuration::decode(begin.configuration)) return "its configuration is malformed";
  return "";
}

void Snapshots::begin_incoming(NodeId from, SnapshotBeginFrame begin) {
  // Look for an earlier transfer of this range, from the same leader or a former one.
  for (const auto& [key, other] : incoming_) {
    if (other.begin.range == begin.range && !other.installing) {
      end_incoming(key, "another one has begun");
      break;
    }
  }
  Incoming incoming;
  incoming.transfer = begin.transfer;
  incoming.from = from;
  incoming.snapshot_id = new_id();
  incoming.progress = loop_.now();
  incoming.begin = std::move(begin);
  incoming.dir = incoming_snapshot_dir(storage_.paths().snapshots, incoming.snapshot_id);
  if (const std::string why = why_refused(incoming.begin); !why.empty()) {
    loop_.note(LogLevel::kInfo, incoming.begin.range,
               fmt::format("a snapshot from node {} is refused: {}", from.value, why));
    return reply(incoming, SnapshotReplyFrame::Status::kFailed);
  }
  for (const auto& file : incoming.begin.files) incoming.expected += file.bytes;
  auto claim = claim_for(incoming);
  if (!claim) return refuse_for_room(incoming);
  incoming.claim = std::move(*claim);
  incoming.files = std::make_shared<std::vector<std::unique_ptr<storage::File>>>();
  const auto prepare = [&]() -> Result<void> {
    CAIRN_TRY_VOID(storage_.env().fs->create_dirs(incoming.dir));
    for (const auto& file : incoming.begin.files) {
      CAIRN_TRY(auto opened,
                storage_.env().fs->open(join_path(incoming.dir, file.name), storage::OpenMode::kCreateNew));
      incoming.files->push_back(std::move(opened));
    }
    return {};
  };
  const uint64_t key = incoming.snapshot_id;
  const Result<void> prepared = prepare();
  incoming_.emplace(key, std::move(incoming));
  if (!prepared) return write_failed(key, prepared.error());
  write_more(key);
}

// Two kinds of snapshot may use the disk reserve. That of the system range is small and essential. One that replaces a
// larger replica may use half of it, since flushes and the log continue during the transfer.
std::optional<TempBytes> Snapshots::claim_for(const Incoming& incoming) {
  const RangeId range = incoming.begin.range;
  if (range == kSystemRange) return host_.claim_disk(incoming.expected, storage::DiskUse::kFreeing);
  auto claim = host_.claim_disk(incoming.expected, storage::DiskUse::kIncoming);
  if (claim || !node_.full.account ||
      !frees_room(incoming.expected, ranges_.find(range)->tablet().stats().sstable_bytes))
    return claim;
  claim = host_.claim_disk(2 * incoming.expected, storage::DiskUse::kFreeing);
  if (claim) claim->set(incoming.expected);
  return claim;
}

// Refuses a snapshot that does not fit on the disk. If the range can do without this outdated replica, its data may be
// deleted to make space. It keeps its log and votes, and asks for a new snapshot as a corrupt replica does.
void Snapshots::refuse_for_room(Incoming& incoming) {
  const RangeId range = incoming.begin.range;
  Replica& replica = *ranges_.find(range);
  const uint64_t own_bytes = replica.tablet().stats().sstable_bytes, room = host_.room_without(own_bytes);
  // A full node may lack more space than one range can free. Then several replicas are deleted before any snapshot
  // fits.
  const bool gains = !node_.full.account         ? incoming.expected <= room
                     : incoming.expected <= room ? frees_room(incoming.expected, own_bytes)
                                                 : incoming.expected < own_bytes - own_bytes / kLargeGainShare;
  std::string text = fmt::format("a snapshot from node {} is refused: its {} bytes do not fit on the disk",
                                 incoming.from.value, incoming.expected);
  if (own_bytes > 0 && has_quorum_without_replica(replica, node_) && !is_last_standby_replica(replica, node_) &&
      gains &&
      storage_.store().space().discard_tablet_data(
          range, "this stale replica was dropped to free space for a snapshot on the full disk")) {
    replica.step(consensus::Damaged{});
    text += ", so the stale replica is dropped to free space for the next one";
  }
  loop_.note(LogLevel::kWarn, range, text);
  const uint64_t room_here = std::max<uint64_t>(node_.full.account ? own_bytes : room, 1);
  sender_.send_bulk(incoming.from,
                    SnapshotReplyFrame{incoming.transfer, SnapshotReplyFrame::Status::kFailed, room_here}.encode());
}

void Snapshots::on_chunk(NodeId from, const SharedBytes& frame) {
  const auto chunk = SnapshotChunkFrame::decode(frame.view());
  if (!chunk) return;
  for (auto& [key, incoming] : incoming_) {
    if (incoming.from != from || incoming.transfer != chunk->transfer) continue;
    // The installation is already recorded in the log, so a late chunk must not abort it.
    if (incoming.installing) return;
    const auto& files = incoming.begin.files;
    if (crc32c(chunk->data) != chunk->crc || chunk->file >= files.size() ||
        chunk->offset + chunk->data.size() > files[chunk->file].bytes) {
      return end_incoming(key, "a piece of it was corrupted in transit");
    }
    uint64_t place = chunk->offset;
    for (size_t file = 0; file < chunk->file; ++file) place += files[file].bytes;
    // Ignore a duplicate, or a chunk after a gap. A lost connection causes both.
    if (place != incoming.received) return;
    incoming.received += chunk->data.size();
    metrics_.bytes_received.add_owned(chunk->data.size());
    incoming.chunks.push_back(frame);
    return write_more(key);
  }
}

void Snapshots::on_resume(NodeId from, uint64_t transfer) {
  for (auto& [key, incoming] : incoming_) {
    if (incoming.from != from || incoming.transfer != transfer) continue;
    incoming.broken = false;
    incoming.progress = loop_.now();
    return reply(incoming, SnapshotReplyFrame::Status::kResumeAt);
  }
  sender_.send_bulk(from, SnapshotReplyFrame{transfer, SnapshotReplyFrame::Status::kFailed}.encode());
}

void Snapshots::write_more(uint64_t key) {
  const auto found = incoming_.find(key);
  if (found == incoming_.end() || found->second.writing || found->second.installing) return;
  Incoming& incoming = found->second;
  if (incoming.chunks.empty() && incoming.received < incoming.expected) return;
  incoming.writing = true;
  std::optional<SnapshotMeta> last;
  if (incoming.received >= incoming.expected) {
    last = SnapshotMeta{incoming.begin.range, incoming.begin.position, incoming.begin.configuration,
                        incoming.begin.manifest};
  }
  auto job = std::make_shared<ReceiveJob>(*storage_.env().fs, incoming.dir, std::exchange(incoming.chunks, {}),
                                          incoming.files, std::move(last), incoming.steps);
  auto then = loop_.unless_stopped([this, key, job, written = incoming.received] {
    const auto found = incoming_.find(key);
    if (found == incoming_.end()) return;
    found->second.writing = false;
    found->second.progress = loop_.now();
    if (!job->result()) return write_failed(key, job->result().error());
    if (job->last()) return received_all(key);
    found->second.confirmed = found->second.received;
    found->second.claim.set(found->second.expected - std::min(found->second.expected, written));
    found->second.told_at = found->second.progress;
    reply(found->second, SnapshotReplyFrame::Status::kContinue);
    write_more(key);
  });
  storage_.store().background_jobs().submit(storage::JobKind::kCopy, [then, job, loop = storage_.env().loop] {
    const storage::PacedSlice slice = job->step();
    if (!slice.more) loop->post(then);
    return slice;
  });
}

// Only the snapshot's directory has to be removed. The sender is told and may start again, and a corrupt replica
// repeats its request anyway.
void Snapshots::write_failed(uint64_t key, const Error& error) {
  if (error.code == ErrorCode::kCorruption) metrics_.damaged_in.add_owned();
  end_incoming(key, to_string(error));
}

// Installs in three steps: a log record commits the installation, then the manifest is edited, and then the consensus
// core is told.
void Snapshots::received_all(uint64_t key) {
  Incoming& incoming = incoming_.at(key);
  const SnapshotBeginFrame& begin = incoming.begin;
  Replica* replica = ranges_.find(begin.range);
  if (replica == nullptr || replica->id() != begin.to || !replica->applier().may_install_snapshot(begin.position))
    return end_incoming(key, why_refused(begin));
  const auto shape = sharding::decode_range_descriptor(descriptor_of_state(storage::state_of_snapshot(begin.manifest)));
  if (shape && !ranges_.retained_copies().prepare_to_discard(*replica, shape->end_key)) {
    loop_.run_after(kRetainedCopyLook, [this, key] {
      if (const auto waiting = incoming_.find(key);
          waiting != incoming_.end() && !waiting->second.writing && !waiting->second.installing)
        received_all(key);
    });
    return;
  }
  incoming.installing = true;
  incoming.claim.set(0);
  replica->applier().begin_install();
  storage::SnapshotMarkRecord mark;
  mark.start = {begin.position.index, begin.position.term, begin.configuration};
  mark.snapshot_id = incoming.snapshot_id;
  storage_.log().snapshot_mark(begin.range, mark);
  storage_.when_log_durable(loop_.unless_stopped([this, key] { install(key); }));
}

void Snapshots::install(uint64_t key) {
  const Incoming& in = incoming_.at(key);
  storage_.store().install_checked(
      in.begin.range, in.dir, in.begin.manifest, in.begin.position, in.begin.rows,
      loop_.unless_stopped([this, key](const Result<void>& result) { installed(key, result); }));
}

void Snapshots::installed(uint64_t key, const Result<void>& result) {
  // An installation that finds no space has changed nothing. Only this replica waits, and the node keeps running.
  if (!result && result.error().code == ErrorCode::kNoSpace) {
    loop_.run_after(host_.make_room() ? 0 : kInstallPause, [this, key] { install(key); });
    return;
  }
  // The log already says that the snapshot is this replica's state, so the node cannot continue without it.
  if (!result) return storage_.env().fatal(with_context(result.error(), "installing a snapshot"));
  const SnapshotBeginFrame& begin = incoming_.at(key).begin;
  if (Replica* replica = ranges_.find(begin.range)) {
    // The system range applies the entries behind the snapshot at once, so the node must first forget its older
    // metadata. The other ranges must first read their new bounds.
    const bool is_system = begin.range == kSystemRange;
    if (is_system) events_.on_snapshot_installed(*replica);
    replica->applier().end_install(true, begin.position, begin.configuration);
    if (!is_system) events_.on_snapshot_installed(*replica);
  }
  metrics_.received.add_owned();
  end_incoming(key, "");
}

void Snapshots::end_incoming(uint64_t key, const std::string& failure) {
  const auto found = incoming_.find(key);
  if (found == incoming_.end()) return;
  const Incoming incoming = std::move(found->second);
  incoming_.erase(found);
  if (!failure.empty()) {
    loop_.note(LogLevel::kError, incoming.begin.range,
               fmt::format("the snapshot from node {} could not be installed: {}", incoming.from.value, failure));
  }
  reply(incoming, failure.empty() ? SnapshotReplyFrame::Status::kInstalled : SnapshotReplyFrame::Status::kFailed);
  storage_.store().remove_snapshot(incoming.dir);  // If this fails, the next start removes the files.
}

void Snapshots::tell_progress(Instant now) {
  std::vector<uint64_t> late, homeless;
  for (auto& [key, incoming] : incoming_) {
    if (const uint64_t steps = *incoming.steps; steps != std::exchange(incoming.steps_seen, steps)) {
      incoming.progress = now;
    }
    const bool works = incoming.writing || incoming.installing;
    const Duration limit = works ? kDiskStandstill + (incoming.installing ? incoming.expected * kNanosecondsAByte : 0)
                           : incoming.broken ? kResumeWithin
                                             : kStandstill;
    if (!works && ranges_.find(incoming.begin.range) == nullptr) {
      homeless.push_back(key);
    } else if (now > incoming.progress + limit) {
      if (!works) late.push_back(key);
    } else if (works && now >= incoming.told_at + kTellEvery) {
      incoming.told_at = now;
      reply(incoming, SnapshotReplyFrame::Status::kContinue);
    }
  }
  for (uint64_t key : late) end_incoming(key, "timed out waiting for data");
  for (uint64_t key : homeless) end_incoming(key, "its replica has left this node");
}

}  // namespace cairn::server
