// What is sent, frames and time. snapshots_receive.cc has what is received.
#include "server/ranges/snapshots.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/checksum.h"
#include "server/cluster/state/node_state.h"
#include "server/cluster/zones/standby_marks.h"
#include "server/commands/import.h"
#include "server/ranges/awaited_snapshot.h"
#include "server/ranges/ranges.h"
#include "server/ranges/stale_copy.h"
#include "server/ranges/stranded_replica.h"
#include "server/replica/replica.h"
#include "storage/tablet/maintenance/background_jobs.h"
#include "storage/tablet/tablet.h"
#include "storage/tablet/tablet_store.h"

namespace cairn::server {
namespace {

constexpr Duration kRetryPauseMax = 30 * kSecond;  // between two tries for one replica
constexpr Duration kCatchUp = 30 * kSecond;        // after a snapshot its receiver gets what was written meanwhile
constexpr Duration kBurst = 10 * kMillisecond;     // that sending may be ahead of its rate
constexpr Duration kResumePause = 200 * kMillisecond;
constexpr uint32_t kDoublingsMax = 5, kRefusalsInARowMax = 5;
const std::string kRefused = "the receiver has refused it or has failed; its log says why";
const std::string kNoRoomThere = "the receiver has no space for it";

// In Multi-Paxos a candidate may lack what only a learner, or a replica that has left, knows to be chosen.
bool may_send(const Replica* replica, const NodeState& node) {
  if (replica == nullptr) return false;
  if (is_stranded(*replica, node) && replica->applier().sound()) return true;
  const consensus::ReplicatedLog& core = replica->core();
  const bool left = std::ranges::count(core.configuration().voters, replica->id(), &consensus::Member::replica) == 0;
  return core.role() == consensus::Role::kLeader ||
         (left && replica->applier().sound() &&
          consensus::protocol_of(replica->keyspace()) == consensus::Protocol::kMultiPaxos);
}

}  // namespace

using storage::join_path;

uint64_t Snapshots::new_id() { return node_.identity.incarnation.value << 32 | ++ids_given_; }

// A node with a full disk may have room in the place of its stale copy. It is asked once, and again when the range has
// shrunk.
bool Snapshots::may_begin(RangeId range, NodeId peer) const {
  if (!node_.peer(peer).reachable) return false;
  // A broken transfer gives up its turn. Further ones to its peer would break too, and each would hold a checkpoint.
  if (std::ranges::any_of(outgoing_, [peer](const auto& out) { return out.second.peer == peer && out.second.broken; }))
    return false;
  const Directory& directory = node_.directory;
  if (const sharding::RangeDescriptor* row = directory.find_range(range);
      row != nullptr && must_withhold_data(directory, row->keyspace_id, node_.identity.node, peer))
    return false;
  if (const Replica* replica = ranges_.find(range); replica != nullptr && is_unconfirmed(replica->retention().import) &&
                                                    must_withhold_data(standby_zones_by_keyspace(directory), directory,
                                                                       replica->keyspace(), node_.identity.node, peer))
    return false;
  const auto failure = failures_.find({range, peer});
  if (failure == failures_.end()) return true;
  const Failure& last = failure->second;
  if (loop_.now() < last.again_at) return false;
  Replica* replica = ranges_.find(range);
  return node_.has_room(peer, loop_.now()) ||
         (replica != nullptr && frees_room(replica->tablet().stats().sstable_bytes, last.bytes));
}

bool Snapshots::was_refused_for_room(RangeId range, NodeId peer) const {
  const auto failure = failures_.find({range, peer});
  return failure != failures_.end() && failure->second.for_room;
}

std::optional<uint64_t> Snapshots::refused_bytes(RangeId range, NodeId peer) const {
  const auto failure = failures_.find({range, peer});
  return failure != failures_.end() && failure->second.times > 0 ? std::optional(failure->second.bytes) : std::nullopt;
}

void Snapshots::forget_refused_bytes(RangeId range, NodeId peer) {
  if (const auto failure = failures_.find({range, peer}); failure != failures_.end())
    failure->second.bytes = UINT64_MAX;
}

// ---- sending ----

bool Snapshots::sends(RangeId range, NodeId peer) const {
  return std::ranges::any_of(outgoing_,
                             [&](const auto& out) { return out.second.range == range && out.second.peer == peer; });
}

bool Snapshots::is_under_way(RangeId range, NodeId peer) const {
  return std::ranges::any_of(outgoing_, [&](const auto& out) {
    return out.second.range == range && out.second.peer == peer && out.second.started;
  });
}

size_t Snapshots::running() const {
  return std::ranges::count_if(outgoing_, [](const auto& out) { return out.second.started && !out.second.broken; });
}

// An offer never waits in the queue, because its receiver may have room for the log by the time of its turn.
bool Snapshots::offer(Replica& replica, const consensus::NeedSnapshot& need) {
  if (sends(replica.range(), need.peer)) return true;
  if (running() >= node_.options.moves.snapshots_at_once || !may_begin(replica.range(), need.peer)) return false;
  want(replica, need);
  return true;
}

// The core hears of every end of a stream to its peer, whoever asked for it.
void Snapshots::want(Replica& replica, const consensus::NeedSnapshot& need) {
  if (sends(replica.range(), need.peer)) return;
  Outgoing out;
  out.id = new_id();
  out.range = replica.range();
  out.peer = need.peer;
  out.peer_replica = need.replica;
  out.term = replica.core().term();
  out.progress = loop_.now();
  outgoing_.emplace(out.id, std::move(out));
  start_queued();
}

void Snapshots::start_queued() {
  size_t started = running();
  for (auto& [id, out] : outgoing_) {
    if (started >= node_.options.moves.snapshots_at_once) return;
    if (out.started || !may_begin(out.range, out.peer)) continue;
    Replica* replica = ranges_.find(out.range);
    if (replica == nullptr) continue;  // tick() gives it up
    out.started = true;
    replica->log_compactor().set_sending_snapshot(true);  // what comes after the checkpoint
    out.tablet_bytes = replica->tablet().stats().sstable_bytes;
    ++started;
    replica->tablet().checkpoint(
        loop_.unless_stopped([this, id = id, members = replica->core().configuration_at(replica->applied())](
                                 Result<storage::Checkpoint> checkpoint) {
          const auto found = outgoing_.find(id);
          if (found == outgoing_.end()) {
            if (checkpoint) storage_.store().remove_snapshot(checkpoint->dir);
            return;
          }
          Outgoing& out = found->second;
          Replica* replica = ranges_.find(out.range);
          if (checkpoint) out.checkpoint = std::move(*checkpoint);
          if (!may_send(replica, node_)) return drop_outgoing(id);
          if (!checkpoint && checkpoint.error().code == ErrorCode::kUnavailable)
            return drop_outgoing(id);  // it has split
          if (!checkpoint) return end_outgoing(id, to_string(checkpoint.error()));
          const LogIndex index = out.checkpoint.position.index;
          // The log has forgotten who the members were then.
          if (index.next() < replica->core().first_index() && replica->core().configuration_at(index) != members)
            return drop_outgoing(id);
          out.term = replica->core().term();
          out.progress = loop_.now();
          SnapshotBeginFrame begin;
          begin.transfer = id;
          begin.range = out.range;
          begin.from = replica->id();
          begin.to = out.peer_replica;
          begin.term = out.term;
          begin.position = out.checkpoint.position;
          begin.configuration = replica->core().configuration_at(index).encode();
          begin.manifest = out.checkpoint.manifest;
          begin.files = out.checkpoint.files;
          begin.rows = out.checkpoint.rows;
          sender_.send_bulk(out.peer, begin.encode());
          send_more(id);
        }));
  }
}

void Snapshots::send_more(uint64_t id) {
  const auto found = outgoing_.find(id);
  if (found == outgoing_.end()) return;
  Outgoing& out = found->second;
  if (out.reading || out.broken || out.file >= out.checkpoint.files.size()) return;
  if (out.sent - out.confirmed >= node_.options.snapshot_window_bytes) return;
  const storage::SnapshotFile& file = out.checkpoint.files[out.file];
  const uint64_t length = std::min<uint64_t>(node_.options.snapshot_chunk_bytes, file.bytes - out.offset);
  out.reading = true;
  if (!keeps_pace(id, length)) return;
  if (out.offset == 0) out.hash = std::make_shared<storage::FileHash>();
  auto data = std::make_shared<Result<std::string>>(std::string());
  auto then = loop_.unless_stopped([this, id, data] {
    const auto found = outgoing_.find(id);
    if (found == outgoing_.end()) return;
    Outgoing& out = found->second;
    out.reading = false;
    if (!*data) return read_failed(id, data->error());
    if (out.broken) return;
    SnapshotChunkFrame chunk;
    chunk.transfer = id;
    chunk.file = static_cast<uint32_t>(out.file);
    chunk.offset = out.offset;
    chunk.data = **data;
    chunk.crc = crc32c(chunk.data);
    sender_.send_bulk(out.peer, chunk.encode());
    metrics_.bytes_sent.add_owned(chunk.data.size());
    out.sent += chunk.data.size();
    out.offset += chunk.data.size();
    if (out.offset >= out.checkpoint.files[out.file].bytes) {
      ++out.file;
      out.offset = 0;
    }
    send_more(id);
  });
  const DataPlaneEnvironment& env = storage_.env();
  auto job = [then, data, length, loop = env.loop, fs = env.fs, path = join_path(out.checkpoint.dir, file.name),
              offset = out.offset, hash = out.hash, file] {
    const auto read = [&]() -> Result<std::string> {
      std::string bytes(length, '\0');
      CAIRN_TRY(auto opened, fs->open(path, storage::OpenMode::kRead));
      CAIRN_TRY(const size_t got, opened->read_at(offset, bytes));
      if (got != length) return Error{ErrorCode::kCorruption, path + " is shorter than its snapshot says"};
      if (!hash) return bytes;  // resumed within the file: the receiver checks it
      hash->update(bytes);
      if (offset + length == file.bytes && hash->digest() != file.hash) {
        return Error{ErrorCode::kCorruption, path + " has changed since its snapshot was made"};
      }
      return bytes;
    };
    *data = read();
    loop->post(then);
    return storage::PacedSlice{false, length};
  };
  storage_.store().background_jobs().submit(storage::JobKind::kCopy, std::move(job));
}

// False: send_more() is called again when it is time.
bool Snapshots::keeps_pace(uint64_t id, uint64_t bytes) {
  const uint64_t rate = node_.options.snapshot_bytes_per_second;
  const Instant now = loop_.now();
  if (rate == 0) return true;
  if (send_at_ <= now + kBurst) {
    send_at_ = std::max(send_at_, now) + bytes * kSecond / rate;
    return true;
  }
  loop_.run_after(send_at_ - now - kBurst, [this, id] {
    if (!outgoing_.contains(id)) return;
    outgoing_.at(id).reading = false;
    send_more(id);
  });
  return false;
}

// `bytes` of all files have come.
void Snapshots::resume(Outgoing& out, uint64_t bytes) {
  if (!out.broken || out.reading || bytes > out.sent) return;
  loop_.note(LogLevel::kInfo, out.range,
             fmt::format("the snapshot for node {} continues at byte {}", out.peer.value, bytes));
  out.broken = false;
  out.hash.reset();
  out.sent = out.confirmed = out.offset = bytes;
  const auto& files = out.checkpoint.files;
  for (out.file = 0; out.file < files.size() && out.offset >= files[out.file].bytes; ++out.file)
    out.offset -= files[out.file].bytes;
  send_more(out.id);
}

// The receiver is asked to take nothing that is not whole. If the tablet still has the file it is looked at, and is no
// more served nor sent if it is damaged; the next snapshot comes from whoever leads then.
void Snapshots::read_failed(uint64_t id, const Error& error) {
  const Outgoing& out = outgoing_.at(id);
  Replica* replica = ranges_.find(out.range);
  if (error.code == ErrorCode::kCorruption) {
    metrics_.damaged_out.add_owned();
    if (replica != nullptr) replica->tablet().examine(out.checkpoint.files[out.file].name);
  }
  end_outgoing(id, to_string(error));
}

void Snapshots::end_outgoing(uint64_t id, const std::string& failure) {
  if (!outgoing_.contains(id)) return;
  const Outgoing& out = outgoing_.at(id);
  const std::pair key{out.range, out.peer};
  if (failure.empty()) {
    metrics_.sent.add_owned();
    failures_.erase(key);
    loop_.note(LogLevel::kInfo, out.range,
               fmt::format("node {} has installed a snapshot of {} bytes", out.peer.value, out.sent));
  } else {
    metrics_.failed.add_owned();
    Failure& known = failures_[key];
    const Duration pause =
        known.times == 0 ? 0 : std::min(kRetryPauseMax, kSecond << std::min(known.times - 1, kDoublingsMax));
    ++known.times;
    // A snapshot takes whole files along, so it can be too large although the tablet seems small enough.
    uint64_t file_bytes = 0;
    for (const storage::SnapshotFile& file : out.checkpoint.files) file_bytes += file.bytes;
    known.for_room = out.room_there != 0;
    known.bytes = !known.for_room                          ? out.tablet_bytes
                  : frees_room(file_bytes, out.room_there) ? out.room_there
                                                           : std::min(out.room_there, out.tablet_bytes);
    known.again_at = loop_.now() + pause;
    loop_.note(known.for_room ? LogLevel::kWarn : LogLevel::kError, out.range,
               fmt::format("the snapshot for node {} has failed: {}", out.peer.value, failure));
  }
  drop_outgoing(id, failure.empty(), out.checkpoint.position.index);
}

void Snapshots::drop_outgoing(uint64_t id, bool installed, LogIndex index) {
  const auto ended = outgoing_.extract(id);
  if (!ended) return;
  const Outgoing& out = ended.mapped();
  if (out.sending()) storage_.store().remove_snapshot(out.checkpoint.dir);  // leftovers go at start
  if (Replica* replica = ranges_.find(out.range)) {
    logs_kept_[out.range] = loop_.now() + (installed ? kCatchUp : 0);
    replica->step(consensus::SnapshotSent{out.peer, installed, index});
  }
  start_queued();
}

void Snapshots::asked(NodeId from, const SnapshotRequestFrame& request) {
  Replica* replica = ranges_.find(request.range);
  if (replica == nullptr || replica->core().role() != consensus::Role::kLeader) return;
  const auto* member = replica->core().configuration().find(from);
  if (member == nullptr || member->replica != request.from) return;
  // It may have made room, although its disk still counts as full. But each try reads the whole range, so after some
  // refusals it waits for room, for a smaller range, or until the failure is forgotten.
  const auto failure = failures_.find({request.range, from});
  if (failure != failures_.end() && (!failure->second.for_room || failure->second.times <= kRefusalsInARowMax))
    forget_refused_bytes(request.range, from);
  want(*replica, {from, request.from});
}

// ---- frames ----

void Snapshots::on_frame(NodeId from, SharedBytes frame) {
  switch (static_cast<FrameKind>(frame_kind(frame.view()))) {
    case FrameKind::kSnapshotBegin:
      if (auto begin = SnapshotBeginFrame::decode(frame.view())) begin_incoming(from, std::move(*begin));
      return;
    case FrameKind::kSnapshotChunk: return on_chunk(from, frame);
    case FrameKind::kSnapshotResume:
      if (const auto asked = SnapshotResumeFrame::decode(frame.view())) on_resume(from, asked->transfer);
      return;
    case FrameKind::kSnapshotReply: {
      const auto reply = SnapshotReplyFrame::decode(frame.view());
      if (!reply) return;
      const auto found = outgoing_.find(reply->transfer);
      if (found == outgoing_.end() || found->second.peer != from) return;
      found->second.progress = loop_.now();
      if (reply->status == SnapshotReplyFrame::Status::kResumeAt) return resume(found->second, reply->bytes);
      if (reply->status == SnapshotReplyFrame::Status::kInstalled) return end_outgoing(reply->transfer, "");
      if (reply->status == SnapshotReplyFrame::Status::kFailed) {
        // The first frame was probably lost with the connection, so the receiver does not know the transfer. If it has
        // another reason, it also refuses the next attempt, and that counts as a failure.
        if (found->second.broken && found->second.confirmed == 0 && reply->bytes == 0) {
          loop_.note(LogLevel::kInfo, found->second.range,
                     fmt::format("the snapshot for node {} was lost with its connection", from.value));
          return drop_outgoing(reply->transfer);
        }
        found->second.room_there = found->second.confirmed == 0 ? reply->bytes : 0;
        return end_outgoing(reply->transfer, found->second.room_there != 0 ? kNoRoomThere : kRefused);
      }
      found->second.confirmed = std::max(found->second.confirmed, reply->bytes);
      send_more(reply->transfer);
      return;
    }
    case FrameKind::kSnapshotRequest:
      if (const auto request = SnapshotRequestFrame::decode(frame.view())) asked(from, *request);
      return;
    default: return;
  }
}

void Snapshots::peer_lost(NodeId peer) {
  std::vector<uint64_t> ids;
  for (const auto& [id, out] : outgoing_) {
    if (out.peer == peer) ids.push_back(id);
  }
  for (uint64_t id : ids) {
    const auto out = outgoing_.find(id);
    if (out == outgoing_.end() || !out->second.sending()) {
      drop_outgoing(id);
    } else {
      out->second.broken = true;
    }
  }
  for (auto& [key, incoming] : incoming_) {
    if (incoming.from == peer && !incoming.installing) incoming.broken = true;
  }
}

// ---- time ----

// A receiver that has everything checks it, and then installs it.
Duration Snapshots::patience(const Outgoing& out) const {
  const bool all_sent = out.file >= out.checkpoint.files.size();
  return (out.broken ? kResumeWithin : kStandstill) + (all_sent ? out.sent * kNanosecondsAByte : 0);
}

void Snapshots::tick(Instant now) {
  std::vector<uint64_t> late, needless;
  bool queued = false;
  for (auto& [id, out] : outgoing_) {
    const Replica* replica = ranges_.find(out.range);
    const bool wanted = may_send(replica, node_) &&
                        (replica->core().configuration().find(out.peer) != nullptr || is_stranded(*replica, node_));
    const bool taken_back = may_send(replica, node_) && !wanted;  // its receiver has left the range
    if (out.sending() && !taken_back && (wanted || !out.broken)) {
      if (now > out.progress + patience(out)) late.push_back(id);
      // The question also keeps a receiver waiting while the disk here is slow, or the rate is low.
      const bool slow = out.reading && now > out.progress + kSecond;
      if ((!out.broken && !slow) || now < out.ask_at || !node_.peer(out.peer).reachable) continue;
      out.ask_at = now + kResumePause;
      sender_.send_bulk(out.peer, SnapshotResumeFrame{id}.encode());
    } else if (!wanted) {
      needless.push_back(id);
    } else {
      queued = queued || !out.started;
    }
  }
  for (uint64_t id : needless) drop_outgoing(id);
  for (uint64_t id : late) end_outgoing(id, "the receiver has reported no progress for too long");
  if (queued) start_queued();
  std::erase_if(failures_, [&](const auto& entry) { return now > entry.second.again_at + 10 * kRetryPauseMax; });
  let_logs_go(now);
  tell_progress(now);
  // While writes wait for one snapshot, none yields to reads, for it may stand in the queue behind the others.
  const auto is_awaited = [this](RangeId range, const consensus::Configuration& members, NodeId receiver) {
    return majority_awaits_snapshot(members, receiver, [&](NodeId node) {
      return node == node_.identity.node ||
             (node_.peer(node).reachable && !node_.is_damaged(node, range) && !sends(range, node));
    });
  };
  const auto sends_awaited = [&](const auto& entry) {
    const Replica* replica = ranges_.find(entry.second.range);
    return replica != nullptr && may_begin(entry.second.range, entry.second.peer) &&
           is_awaited(entry.second.range, replica->core().configuration(), entry.second.peer);
  };
  const auto gets_awaited = [&](const auto& entry) {
    const auto members = consensus::Configuration::decode(entry.second.begin.configuration);
    return members && is_awaited(entry.second.begin.range, *members, node_.identity.node);
  };
  const bool hurries = std::ranges::any_of(outgoing_, sends_awaited) || std::ranges::any_of(incoming_, gets_awaited);
  storage_.store().background_jobs().hurry_copies(hurries);
  full_followers_.tick(now);
}

// What was written while a snapshot was on its way goes to its receiver from the log.
void Snapshots::let_logs_go(Instant now) {
  std::erase_if(logs_kept_, [&](const auto& entry) {
    const auto under_way = [&](const auto& out) { return out.second.range == entry.first && out.second.started; };
    if (now < entry.second || std::ranges::any_of(outgoing_, under_way)) return false;
    if (Replica* replica = ranges_.find(entry.first)) replica->log_compactor().set_sending_snapshot(false);
    return true;
  });
}

std::vector<SnapshotTransfer> Snapshots::transfers() const {
  std::vector<SnapshotTransfer> list;
  for (const auto& [id, out] : outgoing_) {
    uint64_t total = 0;
    for (const auto& file : out.checkpoint.files) total += file.bytes;
    list.push_back({id, true, out.started, out.range, out.peer, out.confirmed, total});
  }
  for (const auto& [id, in] : incoming_) {
    list.push_back({in.snapshot_id, false, true, in.begin.range, in.from, in.received, in.expected,
                    in.installing || in.received >= in.expected});
  }
  return list;
}

bool Snapshots::cancel(uint64_t id) {
  if (const auto in = incoming_.find(id); in != incoming_.end() && !in->second.installing) {
    end_incoming(id, "an operator has cancelled it");
    return true;
  }
  const auto out = outgoing_.find(id);
  if (out == outgoing_.end()) return false;
  failures_[{out->second.range, out->second.peer}].again_at = loop_.now() + kRetryPauseMax;
  loop_.note(LogLevel::kInfo, out->second.range,
             fmt::format("an operator has cancelled the snapshot for node {}", out->second.peer.value));
  drop_outgoing(id);
  return true;
}

}  // namespace cairn::server
