#include "server/cluster/forward/forwarding.h"

#include <algorithm>

#include "base/assert.h"
#include "base/plant.h"
#include "server/call/command_sink.h"
#include "server/call/outcome.h"
#include "server/commands/rows/level.h"
#include "server/commands/scripting/script_call.h"
#include "server/resp/reply_limit.h"

namespace cairn::server {
namespace {
constexpr Duration kRetry = 5 * kMillisecond;
// A split or a transfer of leadership is over sooner than a failover.
constexpr Duration kEarlyRetry = kMillisecond;
constexpr Duration kEarly = 20 * kMillisecond;
constexpr std::string_view kNoLeader =
    "-CLUSTERDOWN no leader of the key's range was found in time; the command was not applied\r\n";
const std::string kWithdrawn = "-" + std::string(kClientClosed) + "\r\n";
constexpr std::string_view kNoRange =
    "-CLUSTERDOWN this node knows no range of the key yet; the command was not applied\r\n";
// A leader that commits nothing answers by itself after cluster.wait_for_leader: this is for one that does not.
constexpr Duration kAnswerMin = 10 * kSecond;
constexpr Duration kAnswerForByte = kMicrosecond;  // more for long commands, which travel, and are written, for a while
// Long commands wait for each other where memory or the disk is short: as long as one after another is answered, the
// rest has more time, up to this.
constexpr Duration kLargeAnswerMax = 300 * kSecond;
// Of a read: connections that were lost while it waited for its answer. An answer that is too long for a frame, which
// leaders of earlier versions send all the same, takes one along every time.
constexpr uint32_t kLostMax = 16;  // the end of a peer is noticed up to five times
constexpr std::string_view kNoAnswer =
    "-CLUSTERDOWN the leader of the key's range has not answered in time; the command changes nothing\r\n";
constexpr std::string_view kNoOutcome =
    "-INDETERMINATE the request may have been applied: the leader of its range has not answered in time\r\n";
constexpr std::string_view kTooLong =
    "-ERR the command takes more than 83886080 bytes, or has more than 1048576 arguments, and its range is led by "
    "another node: send it in parts\r\n";
constexpr std::string_view kLost =
    "-INDETERMINATE the request may have been applied: the connection to the range's leader was lost\r\n";
constexpr std::string_view kNobodyTells =
    "-INDETERMINATE the request may have been applied: its leader was lost, and no other one can tell\r\n";
constexpr std::string_view kPassedBy =
    "-CLUSTERDOWN the leader of the range was lost, and later writes of the connection may have been applied; the "
    "command was not applied\r\n";

bool is_write(const OwnedCommand& command) { return (command.spec()->flags & kWrite) != 0; }

// A few words can make a healthy leader work for long: a script, or a write of a whole collection.
Duration longest_work(const CommandSpec& spec) {
  if ((spec.flags & kRunsScripts) != 0) return kScriptTimeMax;
  if ((spec.flags & kWrite) == 0) return 0;
  const bool on_collections = spec.level >= kCollectionsLevel && (spec.flags & kFast) == 0;
  return on_collections || (spec.flags & kWorksLong) != 0 ? kLargeAnswerMax : 0;
}
}  // namespace

Forwarding::Item& Forwarding::insert(const Key& key, const CommandCall& call, Instant deadline) {
  const auto [found, begins] = streams_.try_emplace(key);
  Stream& stream = found->second;
  if (begins) stream.epoch = ++last_epoch_;
  // A replica may hand a command back while later ones wait here.
  const auto is_later = [&](const Item& other) {
    const ReplyTarget& target = other.command.target();
    return other.request == 0 && target.kind == ReplyTarget::Kind::kSession && target.kind == call.target.kind &&
           target.sequence > call.target.sequence;
  };
  Item& item = *stream.items.emplace(std::find_if_not(stream.items.rbegin(), stream.items.rend(), is_later).base());
  item.command = OwnedCommand(call);
  item.deadline = std::min(deadline, loop_.now() + wait_for_leader_);
  return item;
}

void Forwarding::add(uint64_t session, RangeId range, const CommandCall& call, Instant deadline) {
  insert({session, range}, call, deadline);
  ++waiting_;
  pump({session, range});
}

void Forwarding::add_doubted(uint64_t session, RangeId range, const CommandCall& call, const Doubt& doubt,
                             std::string reply, Instant deadline) {
  const Key key{session, range};
  Item& item = insert(key, call, deadline);
  item.range = range;
  item.request = next_request_++;
  requests_[item.request] = key;
  Stream& stream = streams_.at(key);
  ++stream.sent;
  inquire(stream, item, doubt, std::move(reply));
}

void Forwarding::add_unrouted(uint64_t session, const CommandCall& call) {
  if (closed(session)) return host_.deliver(call.target, kWithdrawn);
  Item& item = unrouted_[session].emplace_back();
  item.command = OwnedCommand(call);
  item.deadline = loop_.now() + wait_for_leader_;
  ++waiting_;
  pump_later(outdated_.empty() ? 4 * kRetry : kRetry);
}

bool Forwarding::has_outdated(uint64_t session) const {
  for (auto at = outdated_.lower_bound({session, RangeId{0}}); at != outdated_.end() && at->first == session; ++at) {
    if (streams_.contains(*at) || host_.reads_beside(session, at->second)) return true;
  }
  return false;
}

void Forwarding::ranges_changed(const std::vector<RangeId>& ranges) {
  for (const auto& [key, stream] : streams_) {
    if (std::ranges::binary_search(ranges, key.second)) outdated_.insert(key);
  }
}

void Forwarding::route_all() {
  std::erase_if(outdated_,
                [&](const Key& key) { return !streams_.contains(key) && !host_.reads_beside(key.first, key.second); });
  std::vector<uint64_t> sessions;
  for (const auto& [session, items] : unrouted_) sessions.push_back(session);
  std::vector<std::string_view> argv;
  for (const uint64_t session : sessions) {
    // Looked up again each time: what is delivered may bring further commands, or close the session.
    for (auto found = unrouted_.find(session); found != unrouted_.end(); found = unrouted_.find(session)) {
      if (found->second.empty()) {
        unrouted_.erase(found);
        break;
      }
      if (has_outdated(session) && !CAIRN_PLANTED("reroute-without-drain")) break;
      Item item = std::move(found->second.front());
      found->second.pop_front();
      --waiting_;
      if (host_.resume(item.command.call(argv), item.deadline)) continue;
      ++waiting_;
      found->second.push_front(std::move(item));
      break;
    }
  }
}

void Forwarding::expire_unrouted() {
  const Instant now = loop_.now();
  std::vector<ReplyTarget> expired;
  for (auto at = unrouted_.begin(); at != unrouted_.end();) {
    std::deque<Item>& items = at->second;
    for (; !items.empty() && now >= items.front().deadline; items.pop_front()) {
      expired.push_back(items.front().command.target());
      --waiting_;
    }
    at = items.empty() ? unrouted_.erase(at) : std::next(at);
  }
  for (const ReplyTarget& target : expired) {
    metrics_.expired.add_owned();
    host_.deliver(target, kNoRange);
  }
}

// Sends or runs what can go, in order. Items that were sent form a prefix unless something was refused.
void Forwarding::pump(const Key& key) {
  const auto found = streams_.find(key);
  if (found == streams_.end() || found->second.pumping) return;
  Stream& stream = found->second;
  if (stream.refused) {
    if (stream.sent > 0) return;
    if (closed(key.first)) return withdraw(key);
    stream.refused = false;
    stream.epoch = ++last_epoch_;
  }
  stream.pumping = true;
  std::vector<std::string_view> argv;
  while (!stream.refused && stream.sent < stream.items.size() && !follows_script(stream.items[stream.sent])) {
    const auto [kind, range] = host_.destination(stream.items[stream.sent].command, key.second);
    if (kind == Destination::Kind::kUnknown) break;
    const bool passed_by = stream.items[stream.sent].doubted && stream.items[stream.sent].overtaken;
    const bool gone = kind != Destination::Kind::kRange || passed_by;
    const bool here = gone || host_.leads(range);
    if (here ? stream.sent > 0 : !may_send(range, stream)) break;  // earlier ones are still away
    if (follows_read(stream) && !CAIRN_PLANTED("write-passes-read")) break;
    std::string frame = here ? std::string() : encode(key, stream, argv);
    if (!here && frame.size() <= kFrameBytesMax - kRelayHeaderMax && argv.size() <= kForwardArgumentsMax) {
      send_next(key, stream, std::move(frame));
      continue;
    }
    const auto next = stream.items.begin() + static_cast<std::ptrdiff_t>(stream.sent);
    const Item item = std::move(*next);
    stream.items.erase(next);
    --waiting_;
    std::string reply;
    if (passed_by) {
      host_.deliver(item.command.target(), kPassedBy);
    } else if (gone) {
      host_.deliver(item.command.target(), kind == Destination::Kind::kDeleted ? kKeyspaceDeleted : kReshaped);
    } else if (!here) {
      host_.deliver(item.command.target(), kTooLong);
    } else if (host_.execute_here(range, item.command.call(argv), reply)) {
      host_.deliver(item.command.target(), reply);
    }
    // Delivering may have ended the connection, and with it this stream.
    const auto still = streams_.find(key);
    if (still == streams_.end() || &still->second != &stream) return;
  }
  stream.pumping = false;
  if (stream.items.empty()) {
    streams_.erase(key);
    if (outdated_.contains(key)) pump_later(0);
  } else if (stream.sent == 0 && closed(key.first)) {
    withdraw(key);
  }
}

// Nothing of the stream is under way, and its client has closed the connection.
void Forwarding::withdraw(const Key& key) {
  const auto found = streams_.find(key);
  const std::deque<Item> items = std::move(found->second.items);
  streams_.erase(found);
  waiting_ -= items.size();
  metrics_.withdrawn.add_owned(items.size());
  for (const Item& item : items) host_.deliver(item.command.target(), kWithdrawn);
}

bool Forwarding::follows_script(const Item& item) const {
  const ReplyTarget& target = item.command.target();
  if (scripts_.empty() || target.kind != ReplyTarget::Kind::kSession) return false;
  const auto script = scripts_.lower_bound({target.id, 0});
  return script != scripts_.end() && script->first == target.id && script->second < target.sequence;
}

// True: the next item is a write, and a read of one of its keys has no answer yet.
bool Forwarding::follows_read(Stream& stream) {
  if (stream.sent == 0) stream.reads = false;
  Item& next = stream.items[stream.sent];
  if (!stream.reads || !is_write(next.command)) return false;
  stream.reads = false;
  for (size_t at = stream.sent; at-- > 0;) {
    Item& earlier = stream.items[at];
    if (is_write(earlier.command)) continue;
    stream.reads = true;
    if (earlier.prints().may_share(next.prints())) return true;
  }
  return false;
}

// False: no leader is known, or it is another one than what was sent before went to.
bool Forwarding::may_send(RangeId range, Stream& stream) {
  const NodeId leader = host_.leader_of(range);
  if (leader.value == 0) {
    pump_later(kRetry);
    return false;
  }
  Item& item = stream.items[stream.sent];
  const NodeId hop = relay_.hop_to(leader);
  const Item& first = stream.items.front();
  // Wait for the answers of the former leader, and for what takes another way. A large command travels alone.
  if (stream.sent > 0 &&
      (first.range != range || first.peer != leader || first.hop != hop || first.large() || item.large()))
    return false;
  item.range = range;
  item.peer = leader;
  item.hop = hop;
  item.log = may_be_doubted(*item.command.spec()) ? host_.known_log(range) : std::nullopt;
  return true;
}

std::string Forwarding::encode(const Key& key, const Stream& stream, std::vector<std::string_view>& argv) const {
  const CommandCall call = stream.items[stream.sent].command.call(argv);
  ForwardFrame frame;
  frame.request = next_request_;
  frame.range = stream.items[stream.sent].range;
  frame.session = key.first;
  frame.epoch = stream.epoch;
  frame.proto = call.proto;
  frame.slot = call.place.slot;
  frame.database = call.place.database;
  frame.consistency = call.target.consistency;
  if (const auto& log = stream.items[stream.sent].log) frame.terms = {log->term, log->commit, floor_};
  frame.argv.assign(call.argv.begin(), call.argv.end());
  return frame.encode();
}

void Forwarding::send_next(const Key& key, Stream& stream, std::string frame) {
  Item& item = stream.items[stream.sent++];
  item.request = next_request_++;
  item.sent = loop_.now();
  stream.reads = stream.reads || !is_write(item.command);
  requests_[item.request] = key;
  --waiting_;
  metrics_.forwarded.add_owned();
  relay_.send_command(item.way(), std::move(frame));
  if (closed(key.first)) relay_.send(item.way(), WithdrawFrame{key.first, false}.encode());
}

Forwarding::Item* Forwarding::find_item(Stream& stream, uint64_t request, NodeId from) {
  const auto item =
      std::find_if(stream.items.begin(), stream.items.end(), [&](const Item& i) { return i.request == request; });
  CAIRN_ASSERT(item != stream.items.end());
  return item->peer == from ? &*item : nullptr;
}

void Forwarding::on_reply(NodeId from, const ForwardReplyFrame& frame) {
  const auto request = requests_.find(frame.request);
  if (request == requests_.end()) return;  // given up
  const Key key = request->second;
  Stream& stream = streams_.at(key);
  Item* item = find_item(stream, frame.request, from);
  if (item == nullptr) return;
  if (frame.status == ForwardReplyFrame::Status::kReply) {
    if (!item->log || outcome_of(frame.reply) != Outcome::kUnknown) return answered(key, stream, *item, frame.reply);
    if (item->asking) return;
    item->deadline = std::max(item->deadline, loop_.now() + wait_for_leader_ / 2);  // it may have been running for long
    return inquire(stream, *item, {item->log->term, item->log->commit, item->request});
  }
  metrics_.refused.add_owned();
  take_back(stream, *item);
  host_.learn_leader(item->range, frame.leader);
  // Tried again after a pause, when everything sent has come back; or never.
  if (closed(key.first)) return pump(key);
  pump_later(loop_.now() + wait_for_leader_ < item->deadline + kEarly ? kEarlyRetry : kRetry);
}

// It was not applied, and waits to be sent again.
void Forwarding::take_back(Stream& stream, Item& item) {
  requests_.erase(std::exchange(item.request, 0));
  --stream.sent;
  ++waiting_;
  stream.refused = true;
  item.peer = item.hop = {};
  item.pieces = {};
  item.asking = false;
}

// Its first reply may still come, and counts as well.
void Forwarding::inquire(Stream& stream, Item& item, const Doubt& doubt, std::string kept_reply) {
  metrics_.doubted.add_owned();
  stream.refused = item.asking = item.doubted = true;
  item.sent = loop_.now();
  auto done = [this, request = item.request, kept = std::move(kept_reply)](Finding finding, std::string_view reply) {
    if (CAIRN_PLANTED("repeat-whatever-is-found")) finding = Finding::kNotApplied;
    settle(request, finding, reply.empty() ? kept : reply);
  };
  const Consistency level = is_write(item.command) ? item.command.target().consistency : Consistency::kQuorum;
  host_.inquire({item.range, doubt, level, item.deadline, std::move(done)});
}

void Forwarding::settle(uint64_t request, Finding finding, std::string_view reply) {
  const auto found = requests_.find(request);
  if (found == requests_.end()) return;
  const Key key = found->second;
  Stream& stream = streams_.at(key);
  Item& item = *std::ranges::find(stream.items, request, &Item::request);
  if (finding == Finding::kApplied) return answered(key, stream, item, reply);
  if (finding == Finding::kNotApplied) {
    take_back(stream, item);
    return pump_later(0);
  }
  if (!is_write(item.command)) return answered(key, stream, item, kNoAnswer);
  metrics_.lost.add_owned();
  answered(key, stream, item, kNobodyTells);
}

// The item may have been applied. A write before it that has left no receipt must not run behind it.
void Forwarding::note_overtaking(Stream& stream, Item& item) {
  if (!is_write(item.command)) return;
  for (Item& earlier : stream.items) {
    if (&earlier == &item) return;
    if (!earlier.overtaken && (earlier.log || earlier.doubted))
      earlier.overtaken = earlier.prints().may_share(item.prints());
  }
}

void Forwarding::on_piece(NodeId from, const ForwardPieceFrame& frame) {
  const auto request = requests_.find(frame.request);
  if (request == requests_.end()) return;
  const Key key = request->second;
  Stream& stream = streams_.at(key);
  Item* item = find_item(stream, frame.request, from);
  if (item == nullptr) return;
  stream.heard = loop_.now();
  // They come in order, over one connection.
  if (frame.total > kReplyBytesMax || frame.offset != item->pieces.size() ||
      frame.data.size() > frame.total - frame.offset) {
    return;
  }
  if (item->pieces.empty()) item->pieces.reserve(frame.total);
  item->pieces += frame.data;
  if (item->pieces.size() < frame.total) return;
  const std::string reply = std::move(item->pieces);
  answered(key, stream, *item, reply);
}

void Forwarding::answered(const Key& key, Stream& stream, Item& item, std::string_view reply) {
  const ReplyTarget target = item.command.target();
  requests_.erase(item.request);
  --stream.sent;
  stream.heard = loop_.now();
  if (item.large() && !item.asking) large_heard_[item.peer] = stream.heard;
  note_overtaking(stream, item);
  std::erase_if(stream.items, [request = item.request](const Item& i) { return i.request == request; });
  host_.deliver(target, reply);
  pump(key);
}

// A leader answers the way that the last command has come. That may be the way of today, and not the item's own.
void Forwarding::peer_lost(NodeId peer) {
  give_back(true, [&](const Item& item) { return item.hop == peer || relay_.hop_to(item.peer) == peer; });
}

void Forwarding::relay_lost(NodeId peer, NodeId hop) {
  give_back(true,
            [&](const Item& item) { return item.peer == peer && (item.hop == hop || relay_.hop_to(peer) == hop); });
}

void Forwarding::peer_unsent(NodeId peer, bool large) {
  give_back(false, [peer, large](const Item& item) { return item.hop == peer && item.large() == large; });
  if (waiting_ > 0) pump_later(kRetry);  // not at once: it would be queued for the same peer again
}

// Of what waits for an answer, all that `lost` picks. `sent`: it may have run; otherwise it has not.
void Forwarding::give_back(bool sent, const std::function<bool(const Item&)>& lost) {
  std::vector<Key> keys;
  for (const auto& [key, stream] : streams_) {
    if (stream.sent > 0) keys.push_back(key);
  }
  for (const Key& key : keys) {
    const auto found = streams_.find(key);
    if (found == streams_.end()) continue;
    Stream& stream = found->second;
    std::vector<ReplyTarget> unknown, expired;
    for (auto item = stream.items.begin(); item != stream.items.end();) {
      if (item->request == 0 || item->asking || !lost(*item)) {
        ++item;
        continue;
      }
      const bool too_often = sent && ++item->lost == kLostMax;
      if (sent && item->log && !too_often) {
        item->deadline = loop_.now() + wait_for_leader_;  // it may have been running for long
        inquire(stream, *item, {item->log->term, item->log->commit, item->request});
        ++item;
        continue;
      }
      take_back(stream, *item);
      const bool may_have_run = sent && is_write(item->command);
      if (!may_have_run && !too_often && loop_.now() < item->deadline) {
        ++item;
        continue;
      }
      if (may_have_run) note_overtaking(stream, *item);
      (may_have_run ? unknown : expired).push_back(item->command.target());
      --waiting_;
      item = stream.items.erase(item);
    }
    const bool empty = stream.items.empty();  // what is delivered may end the stream
    for (const ReplyTarget& target : unknown) {
      metrics_.lost.add_owned();
      host_.deliver(target, kLost);
    }
    for (const ReplyTarget& target : expired) {
      metrics_.expired.add_owned();
      host_.deliver(target, kNoLeader);
    }
    if (sent || empty) pump(key);
  }
}

void Forwarding::client_closed(uint64_t session) {
  if (!closed_.insert(session).second) return;
  if (const auto found = unrouted_.find(session); found != unrouted_.end()) {
    const std::deque<Item> items = std::move(found->second);
    unrouted_.erase(found);
    waiting_ -= items.size();
    metrics_.withdrawn.add_owned(items.size());
    for (const Item& item : items) host_.deliver(item.command.target(), kWithdrawn);
  }
  std::vector<Key> keys;
  std::set<ForwardWay> ways;
  for (auto at = streams_.lower_bound({session, RangeId{0}}); at != streams_.end() && at->first.first == session;
       ++at) {
    keys.push_back(at->first);
    for (const Item& item : at->second.items) {
      if (item.peer.value != 0 && item.request != 0) ways.insert(item.way());
    }
  }
  for (const ForwardWay& way : ways) relay_.send(way, WithdrawFrame{session, false}.encode());
  for (const Key& key : keys) {
    const auto found = streams_.find(key);
    if (found != streams_.end() && found->second.sent == 0 && !found->second.pumping) withdraw(key);
  }
}

void Forwarding::session_closed(uint64_t session) {
  closed_.erase(session);
  scripts_.erase(scripts_.lower_bound({session, 0}), scripts_.lower_bound({session + 1, 0}));
  std::vector<ReplyTarget> parts;  // of commands that run in several ranges: their node counts the answers
  const auto drop = [&](const Item& item) {
    if (item.command.target().kind == ReplyTarget::Kind::kCallback) parts.push_back(item.command.target());
    if (item.request != 0) {
      requests_.erase(item.request);
    } else {
      --waiting_;
    }
  };
  if (const auto found = unrouted_.find(session); found != unrouted_.end()) {
    for (const Item& item : found->second) drop(item);
    unrouted_.erase(found);
  }
  std::set<ForwardWay> ways;
  for (auto at = streams_.lower_bound({session, RangeId{0}}); at != streams_.end() && at->first.first == session;) {
    for (const Item& item : at->second.items) {
      if (item.peer.value != 0 && item.request != 0) ways.insert(item.way());
      drop(item);
    }
    at = streams_.erase(at);
  }
  for (const ForwardWay& way : ways) relay_.send(way, WithdrawFrame{session, true}.encode());
  for (const ReplyTarget& target : parts) host_.deliver(target, kWithdrawn);
}

void Forwarding::pump_all() {
  expire_unrouted();
  std::vector<Key> keys;
  for (const auto& [key, stream] : streams_) keys.push_back(key);
  for (const Key& key : keys) {
    expire(key);  // first: what nobody takes is always on its way to somebody
    pump(key);
  }
  route_all();
  raise_floor();
  if (waiting_ > 0) pump_later(4 * kRetry);
}

void Forwarding::raise_floor() {
  floor_ = next_request_;
  for (const auto& [key, stream] : streams_) {
    for (const Item& item : stream.items) {
      if (item.log && item.request != 0) floor_ = std::min(floor_, item.request);
    }
  }
}

void Forwarding::pump_later(Duration delay) {
  if (waiting() == 0 || loop_.now() + delay >= pump_at_) return;
  pump_at_ = loop_.now() + delay;
  loop_.run_after(delay, [this, at = pump_at_] {
    if (at != pump_at_) return;
    pump_at_ = kNever;
    pump_all();
  });
}

// Until when the leader may take to answer what was sent to it.
Instant Forwarding::answer_due(const Stream& stream, const Item& item) const {
  const Duration patience =
      std::max(2 * wait_for_leader_, kAnswerMin) + longest_work(*stream.items.front().command.spec());
  const Instant due = std::max(item.sent, stream.heard) + patience;
  if (!item.large()) return due;
  const Duration longer = patience + item.command.size() * kAnswerForByte;
  const auto heard = large_heard_.find(item.peer);
  const Instant others = heard == large_heard_.end() ? 0 : std::min(heard->second, item.sent + kLargeAnswerMax);
  return std::max(due, std::max(item.sent, others) + longer);
}

void Forwarding::expire(const Key& key) {
  const auto found = streams_.find(key);
  if (found == streams_.end() || found->second.pumping) return;
  Stream& stream = found->second;
  const Instant now = loop_.now();
  std::vector<std::pair<ReplyTarget, std::string_view>> expired;
  for (auto item = stream.items.begin(); item != stream.items.end();) {
    const bool sent = item->request != 0;
    if (now < (sent ? answer_due(stream, *item) : item->deadline)) {
      ++item;
      continue;
    }
    const bool writes = is_write(item->command);
    expired.emplace_back(item->command.target(), !sent ? kNoLeader : writes ? kNoOutcome : kNoAnswer);
    if (sent) {
      note_overtaking(stream, *item);
      requests_.erase(item->request);
      --stream.sent;
    } else {
      --waiting_;
    }
    item = stream.items.erase(item);
  }
  if (stream.items.empty()) streams_.erase(found);
  for (const auto& [target, error] : expired) {
    (error == kNoOutcome ? metrics_.lost : metrics_.expired).add_owned();
    host_.deliver(target, error);
  }
}

void Forwarding::fail_all(std::string_view error) {
  auto streams = std::exchange(streams_, {});
  const auto unrouted = std::exchange(unrouted_, {});
  requests_.clear();
  waiting_ = 0;
  for (auto& [key, stream] : streams) {
    for (const Item& item : stream.items) host_.deliver(item.command.target(), item.request == 0 ? error : kLost);
  }
  for (const auto& [session, items] : unrouted) {
    for (const Item& item : items) host_.deliver(item.command.target(), error);
  }
}

}  // namespace cairn::server
