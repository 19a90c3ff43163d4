#include "server/routing/forward/forwarding.h"

#include <algorithm>
#include <ranges>
#include <set>

#include "base/assert.h"
#include "base/plant.h"
#include "consensus/protocol.h"
#include "server/call/command_sink.h"
#include "server/call/internal_commands.h"
#include "server/call/outcome.h"
#include "server/call/trace/trace_recorder.h"
#include "server/call/transaction_steps.h"
#include "server/commands/leaving.h"
#include "server/commands/rows/level.h"
#include "server/commands/scripting/script_call.h"
#include "server/resp/messages.h"
#include "server/resp/reply_limit.h"

namespace cairn::server {
namespace {
constexpr Duration kRetry = 5 * kMillisecond;
// A split or a transfer of leadership is over sooner than a failover.
constexpr Duration kEarlyRetry = kMillisecond;
constexpr Duration kEarly = 20 * kMillisecond;
constexpr std::string_view kNoLeader =
    "-CLUSTERDOWN no leader of the key's range was found in time; the command was not applied\r\n";
const std::string kWithdrawn = error_reply(kClientClosed);
// A leader that commits nothing answers by itself after cluster.wait_for_leader: this is for one that does not.
constexpr Duration kAnswerMin = 10 * kSecond;
constexpr Duration kAnswerForByte = kMicrosecond;  // more for long commands, which travel, and are written, for a while
// Long commands wait for each other where memory or the disk is short: as long as one after another is answered, the
// rest has more time, up to this.
constexpr Duration kLargeAnswerMax = 300 * kSecond;
// Of a read: connections that were lost while it waited for its answer.
constexpr uint32_t kLostMax = 16;  // the end of a peer is noticed up to five times
constexpr std::string_view kTooLong =
    "-ERR the command takes more than 83886080 bytes, or has more than 1048576 arguments, and its range is led by "
    "another node: send it in parts\r\n";
constexpr std::string_view kLost =
    "-INDETERMINATE the request may have been applied: the connection to the range's leader was lost\r\n";
constexpr std::string_view kPassedBy =
    "-CLUSTERDOWN the leader of the range was lost, and later commands of the connection may have been applied; the "
    "command was not applied\r\n";

// Leaders that each hold a command for a while and then go must not keep it for ever.
constexpr uint8_t kCreditsMax = 4;
// A receipt carries the reply through the log. A longer reply costs more there than a round trip does.
constexpr size_t kReadReceiptBytesMax = 16U << 10U;

constexpr size_t kSpareStreamsMax = 1024;
constexpr size_t kSpareItemsMax = 1024, kSpareItemBytesMax = 1024;

auto each_of(auto& items) {
  return items | std::views::transform([](const auto& item) -> auto& { return *item; });
}

// A PUBLISH whose answer is lost is sent again like a read. But its subscribers may have the message already, so it
// must not end with a refusal, which says that nothing has happened.
bool may_have_published(const auto& item) {
  const bool only_publishes = (item.command.spec()->flags & (kSendsMessages | kWrite)) == kSendsMessages;
  return only_publishes && (item.lost > 0 || item.request != 0);
}

std::string_view refusal_for(const auto& item, std::string_view refusal) {
  return may_have_published(item) ? kLost : refusal;
}

// Whether a client would get INDETERMINATE if the outcome of this command stayed unknown. The node's other calls are
// repeated by their senders, and a transaction that has not reached its deciding step has certainly not committed.
bool decides_reply_to_client(const OwnedCommand& command) {
  const CommandSpec* spec = command.spec();
  if (command.target().kind == ReplyTarget::Kind::kSession || !is_internal(spec->name)) return true;
  if (spec != &kShareStep && spec != &kShareDeletingStep) return spec == &kCoordinateWritesCommand;
  std::vector<std::string_view> argv;
  const auto step = PrepareRequest::decode(TransactionStep::of(command.call(argv).argv).body);
  return step && step->decides;
}

[[gnu::noinline]] void trace_answer(const Loop& loop, const OwnedCommand& command, RangeId range, NodeId from,
                                    uint64_t request, const char* what) {
  loop.traces().add_arrival(command.target().trace, range, from, what, message_id(TracedMessage::kReply, request));
}

// A few words can make a healthy leader work for long: a script, or a write of a whole collection.
Duration longest_work(const CommandSpec& spec) {
  if ((spec.flags & kRunsScripts) != 0) return kScriptTimeMax;
  if ((spec.flags & kWrite) == 0) return 0;
  constexpr std::string_view kQuickGroups[] = {"", "string", "bitmap", "server"};  // Internal commands have no group.
  const bool on_collections =
      (spec.flags & kFast) == 0 && std::ranges::count(kQuickGroups, spec.group) == 0 && spec.name != "DEL";
  return on_collections || (spec.flags & kWorksLong) != 0 ? kLargeAnswerMax : 0;
}
}  // namespace

std::string sent_back_reply(const CommandCall& call) {
  std::string reply;
  write_leaving(reply);
  append_leaving_call(reply, call);
  return reply;
}

Forwarding::Forwarding(const Loop& loop, ForwardingHost& host, Relay& relay, const Duration& wait_for_leader,
                       const Duration* wait_for_outcome)
    : loop_(loop),
      host_(host),
      relay_(relay),
      wait_for_leader_(wait_for_leader),
      wait_for_outcome_(wait_for_outcome),
      connections_(loop, host, metrics_, wait_for_leader,
                   [this](uint64_t session, RangeId range) {
                     return busy(session, range) || host_.reads_beside(session, range);
                   }),
      fences_(host, [this] { pump_later(0); }) {}

Forwarding::Streams::iterator Forwarding::open_stream(const Key& key) {
  auto at = streams_.lower_bound(key);
  if (at != streams_.end() && at->first == key) return at;
  if (spare_streams_.empty()) {
    at = streams_.try_emplace(at, key);
  } else {
    spare_streams_.back().key() = key;
    at = streams_.insert(at, std::move(spare_streams_.back()));
    spare_streams_.pop_back();
  }
  at->second.epoch = ++last_epoch_;
  return at;
}

void Forwarding::end_stream(Streams::iterator at) {
  ++streams_ended_;
  Streams::node_type ended = streams_.extract(at);
  Stream& stream = ended.mapped();
  CAIRN_ASSERT(stream.sent <= stream.items.size());
  if (spare_streams_.size() == kSpareStreamsMax || !stream.items.empty()) return;
  static_cast<ForwardStreamState&>(stream) = {};
  spare_streams_.push_back(std::move(ended));
}

Forwarding::Item& Forwarding::insert(Stream& stream, const CommandCall& call, Instant deadline) {
  // A replica may hand a command back while later ones wait here.
  const auto is_later = [&](const std::unique_ptr<Item>& other) {
    const ReplyTarget& target = other->command.target();
    return other->request == 0 && target.kind == ReplyTarget::Kind::kSession && target.kind == call.target.kind &&
           target.sequence > call.target.sequence;
  };
  const Instant now = loop_.now();
  std::unique_ptr<Item> made = spare_items_.empty() ? std::make_unique<Item>() : std::move(spare_items_.back());
  if (!spare_items_.empty()) spare_items_.pop_back();
  made->command.assign(call);
  made->arrived = now;
  made->deadline = std::min(deadline, now + wait_for_leader_);
  Stream::Items& items = stream.items;
  if (items.empty() || !is_later(items.back())) return *items.emplace_back(std::move(made));
  return **items.insert(std::find_if_not(items.rbegin(), items.rend(), is_later).base(), std::move(made));
}

[[gnu::always_inline]] inline void Forwarding::keep_spare(std::unique_ptr<Item> item) {
  const OwnedCommand& command = item->command;
  if (spare_items_.size() == kSpareItemsMax || command.size() > kSpareItemBytesMax || command.packed_words().empty())
    return;
  if (item->pieces.capacity() > kSpareItemBytesMax || item->pieces_memory || item->keys) return;
  item->pieces.clear();
  static_cast<ForwardedCommandState&>(*item) = {};
  spare_items_.push_back(std::move(item));
}

void Forwarding::add(uint64_t session, RangeId range, const CommandCall& call, Instant deadline) {
  const auto at = open_stream({session, range});
  const Item& item = insert(at->second, call, deadline);
  ++waiting_;
  // A replica that stops leading hands its commands back one by one, ahead of those that have waited here. Sending
  // the stream now would let the waiting commands overtake the ones that the replica has yet to hand back.
  &item == at->second.items.back().get() ? pump(at) : pump_later(0);
}

void Forwarding::add_located(uint64_t session, RangeId range, const CommandCall& call) {
  const auto at = open_stream({session, range});
  const Item& item = insert(at->second, call, kNever);
  ++waiting_;
  pump(at, call.place.needs_all_keys || at->second.sent + 1 < at->second.items.size() ? nullptr : &item);
}

void Forwarding::add_doubted(uint64_t session, RangeId range, const CommandCall& call, const InDoubtWrite& doubt,
                             std::string reply, Instant deadline) {
  const auto at = open_stream({session, range});
  Stream& stream = at->second;
  Item& item = insert(stream, call, deadline);
  item.range = range;
  item.request = next_request_++;
  requests_[item.request] = {at, &item};
  ++stream.sent;
  inquire(stream, item, doubt, std::move(reply));
}

void Forwarding::add_unrouted(uint64_t session, const CommandCall& call) {
  if (connections_.enqueue(session, call)) pump_later(connections_.any_outdated() ? kRetry : 4 * kRetry);
}

void Forwarding::script_answered(uint64_t session) {
  for (auto at = streams_.lower_bound({session, RangeId{0}}); at != streams_.end() && at->first.first == session; ++at)
    restart_waiting_time(at->second);
  connections_.postpone(session, loop_.now() + wait_for_leader_);
  pump_later(0);
}

void Forwarding::ranges_changed(const std::vector<RangeId>& ranges) {
  if (!ranges.empty()) connections_.note_new_ranges();
  for (const auto& [key, stream] : streams_) {
    if (std::ranges::binary_search(ranges, key.second)) connections_.outdate(key.first, key.second);
  }
}

// In an eventually consistent keyspace this node may still coordinate an earlier command of the connection on the same
// key. Then the item must not be sent, and its wait is no sign of a missing leader.
[[gnu::always_inline]] inline bool Forwarding::waits_for_local_command(const Item& item) const {
  return consensus::is_convergent(item.command.place().keyspace) && host_.is_behind(item.command);
}

void Forwarding::pump(const Key& key) {
  if (const auto found = streams_.find(key); found != streams_.end()) pump(found);
}

// Sends or runs what can go, in order. Items that were sent form a prefix unless something was refused.
void Forwarding::pump(Streams::iterator at, const Item* located) {
  const Key key = at->first;
  Stream& stream = at->second;
  if (stream.pumping || (stream.refused && stream.sent > 0)) return;
  if (stream.sent == 0) {
    if (stream.lacks_leader && !stream.sent_back && closed(key.first)) return withdraw(key);
    stream.lacks_leader = stream.sent_back = false;
    if (std::exchange(stream.refused, false)) stream.epoch = ++last_epoch_;
  }
  stream.pumping = true;
  while (!stream.refused && stream.sent < std::min(stream.items.size(), stream.window)) {
    Item& next = stream.sent + 1 == stream.items.size() ? *stream.items.back() : *stream.items[stream.sent];
    CAIRN_ASSERT_MSG(next.request == 0, "a command that is under way would be sent again");
    if (connections_.follows_script(next.command.target())) break;
    const bool is_located = &next == std::exchange(located, nullptr);
    const auto [kind, range, error] =
        is_located ? Destination{.range = key.second} : host_.destination(next.command, key.second);
    const bool has_moved = kind == Destination::Kind::kRange && range != key.second;
    if (!is_located && !next.overtaken && !may_have_published(next) &&
        host_.try_return_to_session(next.command, has_moved)) {
      stream.items.erase(stream.items.begin() + static_cast<std::ptrdiff_t>(stream.sent));
      --waiting_;
      continue;
    }
    if (kind == Destination::Kind::kUnknown) break;
    const bool passed_by = next.doubted && next.overtaken;
    const bool gone = kind != Destination::Kind::kRange || passed_by;
    const bool here = gone || host_.leads(range);
    if (here ? stream.sent > 0 : !may_send(range, stream, next)) break;  // earlier ones are still away
    if (stream.follows_read(next) && !CAIRN_PLANTED("write-passes-read")) {
      stream.read_receipts = !CAIRN_PLANTED("deadline-counts-queueing");
      break;
    }
    if (!here && send_next(at, next)) continue;
    const std::unique_ptr<Item> item = std::move(stream.items[stream.sent]);
    stream.items.erase(stream.items.begin() + static_cast<std::ptrdiff_t>(stream.sent));
    --waiting_;
    const uint64_t epoch = stream.epoch;
    std::vector<std::string_view> argv;
    std::string reply;
    if (passed_by) {
      host_.deliver(item->command.target(), kPassedBy);
    } else if (kind == Destination::Kind::kSplit || kind == Destination::Kind::kConverted) {
      host_.deliver(item->command.target(), sent_back_reply(item->command.call(argv)));
    } else if (gone) {
      host_.deliver(item->command.target(), error);
    } else if (!here) {
      host_.deliver(item->command.target(), kTooLong);
    } else if (host_.execute_here(range, item->command.call(argv), reply)) {
      host_.deliver(item->command.target(), reply);
    }
    // Delivering may have ended the connection, and with it this stream.
    const auto still = streams_.find(key);
    if (still == streams_.end() || still->second.epoch != epoch) return;
  }
  stream.pumping = false;
  if (stream.items.empty()) {
    end_stream(at);
    if (connections_.is_outdated(key)) pump_later(0);
  } else if (stream.sent == 0 && !connections_.follows_script(stream.items.front()->command.target())) {
    if (waits_for_local_command(*stream.items.front())) {
      return restart_waiting_time(stream);
    }
    stream.discount_wait_behind_others(*stream.items.front());
    if (is_in_grace(stream, *stream.items.front(), key.second)) return;
    stream.lacks_leader = true;
    const ReplyTarget& first = stream.items.front()->command.target();
    note_leader_search(first);
    if (first.trace != 0) loop_.traces().add_wait(first.trace, key.second, "a node that serves the range");
    if (closed(key.first)) withdraw(key);
  }
}

// True: the item does not count as lacking a leader yet, so it goes on even if its client has closed the connection. A
// leader takes no commands while it logs a change of its range, such as a new index or a merge, and a prompt refusal
// that names the leader only corrects what this node has known. The time behind promptly answered commands is no wait.
bool Forwarding::is_in_grace(const Stream& stream, const Item& item, RangeId range, bool leader_is_named) const {
  const Instant now = loop_.now();
  return now < std::max(item.arrived, stream.flowed_until) + kClosedClientGrace &&
         (leader_is_named || connections_.has_new_ranges(now) || host_.counts_as_led(range));
}

// Nothing of the stream is under way, and its client has closed the connection.
void Forwarding::withdraw(const Key& key) {
  const auto found = streams_.find(key);
  const Stream::Items items = std::exchange(found->second.items, {});
  end_stream(found);
  CAIRN_ASSERT(waiting_ >= items.size());
  waiting_ -= items.size();
  metrics_.withdrawn.add_owned(items.size());
  for (const auto& item : items) host_.deliver(item->command.target(), refusal_for(*item, kWithdrawn));
  connections_.withdraw(key.first);
}

// False: no leader is known, it is another one than what was sent before went to, or it has to set a fence first.
// Or the command would overtake one that still runs here.
bool Forwarding::may_send(RangeId range, Stream& stream, Item& item) {
  if (fences_.is_pending(range) && item.command.spec() != &kOutcomeCommand) return false;
  const NodeId leader = host_.leader_of(range);
  if (leader.value == 0 || waits_for_local_command(item)) {
    pump_later(kRetry);
    return false;
  }
  const NodeId hop = relay_.hop_to(leader);
  const Item& first = *stream.items.front();
  // Wait for the answers of the former leader, and for what takes another way. A large command travels alone.
  if (stream.sent > 0 &&
      (first.range != range || first.peer != leader || first.hop != hop || first.large() || item.large()))
    return false;
  item.range = range;
  item.peer = leader;
  item.hop = hop;
  const CommandSpec& spec = *item.command.spec();
  const bool read_receipt = stream.read_receipts && !stream.long_reads && !item.is_write() &&
                            item.command.target().kind == ReplyTarget::Kind::kSession &&
                            spec.place != CommandPlace::kHome && stream.precedes_write(item);
  item.log = may_be_doubted(spec) || read_receipt ? host_.known_log(range) : std::nullopt;
  return true;
}

bool Forwarding::send_next(Streams::iterator at, Item& item) {
  const uint64_t session = at->first.first;
  Stream& stream = at->second;
  if (!CommandWriter::fits(item.command)) return false;
  ++stream.sent;
  stream.discount_wait_behind_others(item);
  item.request = next_request_++;
  item.sent = loop_.now();
  stream.reads = stream.reads || !(item.is_write() || item.log);
  requests_[item.request] = {at, &item};
  --waiting_;
  metrics_.forwarded.add_owned();
  if (const TraceId trace = item.command.target().trace; trace != 0) [[unlikely]] {
    loop_.traces().add(trace, item.range,
                       {.kind = TraceStepKind::kForwarded, .node = item.peer, .why = call_noun(*item.command.spec())},
                       message_id(TracedMessage::kCommand, item.request));
  }
  CommandWriter::Sending sending{item.request, item.range, session, stream.epoch};
  sending.witness = host_.witness_for(*item.command.spec(), item.range);
  if (item.log) sending.terms = {item.log->term, item.log->commit, floor_};
  writer_.send(item.way(), item.command, sending);
  if (closed(session)) relay_.send(item.way(), WithdrawFrame{session, false}.encode());
  return true;
}

void Forwarding::on_reply(NodeId from, const ForwardReplyFrame& frame) {
  const auto found = requests_.find(frame.request);
  if (found == requests_.end() || found->second.item->peer != from) return;  // given up
  const Request request = found->second;
  const Key key = request.stream->first;
  Stream& stream = request.stream->second;
  Item* item = request.item;
  if (item->command.target().trace != 0) [[unlikely]] {
    const bool refused = frame.status == ForwardReplyFrame::Status::kRefused;
    trace_answer(loop_, item->command, item->range, from, frame.request, refused ? "a refusal" : "the reply");
  }
  if (frame.status == ForwardReplyFrame::Status::kReply) {
    if (!item->log || outcome_of(frame.reply) != Outcome::kUnknown) return answered(request, frame.reply);
    if (item->asking) return;
    credit_time_at_leader(stream, *item);
    item->deadline = std::max(item->deadline, loop_.now() + wait_for_leader_ / 2);  // it may have been running for long
    return inquire(stream, *item, {item->log->term, item->log->commit, item->request});
  }
  metrics_.refused.add_owned();
  writer_.forget_texts(from);  // The peer may have refused the command because it lacks a text.
  credit_time_at_leader(stream, *item);
  const bool lacked_leader = stream.lacks_leader;
  take_back(stream, *item);
  if (is_in_grace(stream, *item, item->range, frame.leader.value != 0)) stream.lacks_leader = lacked_leader;
  const Duration age = loop_.now() - item->arrived;
  host_.learn_leader(item->range, from, frame.leader);
  // Tried again after a pause, when everything sent has come back; or never.
  if (closed(key.first) && stream.lacks_leader) return pump(key);
  pump_later(age < kEarly || stream.sent_back ? kEarlyRetry : kRetry);
}

// The unsent commands have so far waited for earlier commands, which have their own time limits, and not for a leader.
void Forwarding::restart_waiting_time(Stream& stream) const {
  stream.unblocked = loop_.now();
  stream.patient_until = stream.unblocked + wait_for_leader_;
}

// A leader has answered, so the commands behind that answer have not been without one.
void Forwarding::note_progress(const Key& key, Stream& stream) {
  stream.unblocked = stream.heard;
  stream.patient_until = stream.heard + wait_for_leader_;
  stream.credits = 0;
  connections_.postpone(key.first, stream.patient_until);
}

// A node that does not lead refuses at once. So a command that comes back late has been in the queue of a leader.
void Forwarding::credit_time_at_leader(Stream& stream, const Item& item) {
  const Duration prompt = wait_for_leader_ / 4;
  const Instant until = loop_.now() + wait_for_leader_;
  // Commands that come back together earn one credit.
  const bool just_credited = stream.refused && until < stream.patient_until + prompt;
  if (just_credited || loop_.now() <= item.sent + prompt || stream.credits == kCreditsMax) return;
  ++stream.credits;
  stream.patient_until = until;
}

// It was not applied, and waits to be sent again.
void Forwarding::take_back(Stream& stream, Item& item) {
  CAIRN_ASSERT(item.request != 0 && stream.sent > 0);
  requests_.erase(std::exchange(item.request, 0));
  --stream.sent;
  ++waiting_;
  stream.refused = stream.lacks_leader = true;
  note_leader_search(item.command.target());
  item.peer = item.hop = {};
  item.pieces = {};
  item.asking = false;
}

// Its first reply may still come, and counts as well.
void Forwarding::inquire(Stream& stream, Item& item, const InDoubtWrite& doubt, std::string kept_reply) {
  CAIRN_ASSERT(item.request != 0 && !item.asking);
  metrics_.doubted.add_owned();
  if (const TraceId trace = item.command.target().trace; trace != 0)
    loop_.traces().add(trace, item.range, {TraceStepKind::kInDoubt});
  note_leader_search(item.command.target());
  stream.refused = item.asking = item.doubted = true;
  item.sent = loop_.now();
  auto done = [this, request = item.request, kept = std::move(kept_reply)](WriteStatus finding,
                                                                           std::string_view reply) {
    if (CAIRN_PLANTED("repeat-whatever-is-found")) finding = WriteStatus::kNotApplied;
    settle(request, finding, reply.empty() ? kept : reply);
  };
  const Consistency level = item.is_write() ? item.command.target().consistency : Consistency::kQuorum;
  InDoubtQuery query{item.range, doubt, level, std::max(item.deadline, stream.patient_until), std::move(done)};
  if (item.is_write()) begin_wait_for_outcome(item);
  query.is_awaited = [this, request = item.request] {
    const auto found = requests_.find(request);
    return found != requests_.end() && awaits_outcome(found->second.stream->first.first, *found->second.item);
  };
  query.find_heir = [this, request = item.request] { return find_heir(request); };
  host_.inquire(std::move(query));
}

// The time counts from the first doubt, so leaders that keep failing cannot hold a command for ever.
void Forwarding::begin_wait_for_outcome(Item& item) const {
  if (item.outcome_due == 0 && decides_reply_to_client(item.command))
    item.outcome_due = loop_.now() + (wait_for_outcome_ != nullptr ? *wait_for_outcome_ : 0);
}

bool Forwarding::awaits_outcome(uint64_t session, const Item& item) const {
  return loop_.now() < item.outcome_due && !closed(session);
}

// The answer of a leader is overdue. True: the command is a write whose outcome is still being asked for.
bool Forwarding::waits_on_for_outcome(uint64_t session, Stream& stream, Item& unanswered) {
  if (!unanswered.is_write() || !(unanswered.asking || unanswered.log)) return false;
  begin_wait_for_outcome(unanswered);
  if (!awaits_outcome(session, unanswered)) return false;
  if (!unanswered.asking)
    inquire(stream, unanswered, {unanswered.log->term, unanswered.log->commit, unanswered.request});
  return true;
}

std::optional<RangeId> Forwarding::find_heir(uint64_t request) {
  const auto found = requests_.find(request);
  if (found == requests_.end()) return std::nullopt;
  const Item& item = *found->second.item;
  const Destination heir = host_.destination(item.command, item.range);
  const bool has_range = heir.kind == Destination::Kind::kRange || heir.kind == Destination::Kind::kSplit;
  return has_range ? std::optional(heir.range) : std::nullopt;
}

void Forwarding::settle(uint64_t request, WriteStatus finding, std::string_view reply) {
  const auto found = requests_.find(request);
  if (found == requests_.end()) return;
  const Request asked = found->second;
  if (finding == WriteStatus::kApplied) return answered(asked, reply);
  // A forwarded read may run again whatever became of it, unless a later write has overtaken it.
  if (finding == WriteStatus::kNotApplied || (asked.item->log && !asked.item->is_write())) {
    // The range has a leader again, so the time for which the write was in doubt is no reason to refuse it.
    Item& item = *asked.item;
    item.deadline = std::max(item.deadline, std::min(loop_.now() + wait_for_leader_, item.outcome_due));
    take_back(asked.stream->second, item);
    return pump_later(0);
  }
  if (!asked.item->is_write()) return answered(asked, kNoAnswer);
  metrics_.lost.add_owned();
  fences_.add(*asked.item);
  answered(asked, kNobodyTells);
}

void Forwarding::on_piece(NodeId from, const ForwardPieceFrame& frame) {
  const auto found = requests_.find(frame.request);
  if (found == requests_.end() || found->second.item->peer != from) return;
  const Request request = found->second;
  Item* item = request.item;
  request.stream->second.heard = loop_.now();
  // They come in order, over one connection.
  if (frame.total > kReplyBytesMax || frame.offset != item->pieces.size() ||
      frame.data.size() > frame.total - frame.offset) {
    return;
  }
  if (item->pieces.empty() && !frame.data.empty()) {
    // The reply of a write cannot be refused, because the write has happened.
    MemoryBudget& budget = host_.memory_budget();
    item->pieces_memory = std::make_unique<MemoryReservation>();
    if (item->is_write() || !takes_memory_turn(*item->command.spec()) ||
        (item->command.spec()->flags & kReadOnly) == 0) {
      budget.reserve(*item->pieces_memory, MemoryConsumer::kConnections, frame.total);
    } else if (!budget.try_reserve_reply(*item->pieces_memory, frame.total)) {
      return answered(request, error_reply(budget.refuse(MemoryConsumer::kConnections)));
    }
    item->pieces.reserve(frame.total);
  }
  item->pieces += frame.data;
  if (item->pieces.size() < frame.total) return;
  if (item->command.target().trace != 0)
    trace_answer(loop_, item->command, item->range, from, frame.request, "the reply");
  const std::string reply = std::move(item->pieces);
  item->pieces_memory.reset();
  answered(request, reply);
}

void Forwarding::answered(Request request, std::string_view reply) {
  const Key key = request.stream->first;
  Stream& stream = request.stream->second;
  Item& item = *request.item;
  CAIRN_ASSERT(stream.sent > 0);
  CAIRN_ASSERT_MSG(!item.log || item.request >= floor_, "the floor has passed a request that needs its receipt");
  ReplyTarget target = item.command.target();
  requests_.erase(item.request);
  --stream.sent;
  target.replied_at = stream.heard = loop_.now();
  if (stream.heard < std::max(item.arrived, stream.flowed_until) + kClosedClientGrace)
    stream.flowed_until = stream.heard;
  if (item.large() && !item.asking) large_heard_[item.peer] = stream.heard;
  if (outcome_of(reply) == Outcome::kDone) note_progress(key, stream);
  if (reply.size() > kReadReceiptBytesMax && !item.is_write()) stream.long_reads = true;
  stream.sent_back = stream.sent_back || leaves_slot(reply);
  stream.window = leaves_slot(reply) ? 1 : stream.window + 1;
  if (stream.items.front().get() == &item) {
    keep_spare(std::move(stream.items.front()));
    stream.items.pop_front();
  } else {
    stream.note_overtaking(item);
    stream.items.erase(std::ranges::find(stream.items, &item, &std::unique_ptr<Item>::get));
  }
  const uint64_t ended = streams_ended_;
  host_.deliver(target, reply);
  if (ended != streams_ended_) return pump(key);
  if (stream.sent == 0 || stream.sent < stream.items.size()) pump(request.stream);
}

// A leader answers the way that the last command has come. That may be the way of today, and not the item's own.
void Forwarding::peer_lost(NodeId peer) {
  writer_.forget_texts(peer);
  // A command may have gone through a relay, and its reply over the direct link, which was back for a while.
  const bool has_no_route = relay_.hop_to(peer).value == 0;
  give_back(true, [&](const Item& item) {
    return item.hop == peer || relay_.hop_to(item.peer) == peer || (item.peer == peer && has_no_route);
  });
}

void Forwarding::relay_lost(NodeId peer, NodeId hop) {
  give_back(true,
            [&](const Item& item) { return item.peer == peer && (item.hop == hop || relay_.hop_to(peer) == hop); });
}

void Forwarding::peer_unsent(NodeId peer, bool large) {
  if (!large) writer_.forget_texts(peer);
  give_back(false, [peer, large](const Item& item) { return item.hop == peer && item.large() == large; });
  if (waiting_ + connections_.queued() > 0)
    pump_later(kRetry);  // not at once: it would be queued for the same peer again
}

// Of what waits for an answer, all that `lost` picks. `sent`: it may have run; otherwise it has not.
void Forwarding::give_back(bool sent, const std::function<bool(const Item&)>& lost) {
  std::vector<Key> keys;
  for (const auto& [key, stream] : streams_) {
    if (stream.sent > 0) keys.push_back(key);
  }
  // Errors are delivered last. One may bring a new command, which takes the next connection and is not lost.
  std::vector<ReplyTarget> unknown, expired;
  std::vector<Key> to_pump;
  for (const Key& key : keys) {
    const auto found = streams_.find(key);
    if (found == streams_.end()) continue;
    Stream& stream = found->second;
    for (auto at = stream.items.begin(); at != stream.items.end();) {
      Item* const item = at->get();
      if (item->request == 0 || item->asking || !lost(*item)) {
        ++at;
        continue;
      }
      const bool too_often = sent && ++item->lost == kLostMax;
      if (sent) credit_time_at_leader(stream, *item);
      if (sent && item->log && !too_often) {
        item->deadline = loop_.now() + wait_for_leader_;  // it may have been running for long
        inquire(stream, *item, {item->log->term, item->log->commit, item->request});
        ++at;
        continue;
      }
      const bool may_have_run = sent && item->is_write();
      if (may_have_run) fences_.add(*item);
      take_back(stream, *item);
      item->doubted = item->doubted || sent;
      if (may_have_published(*item)) {  // Sending it again is the only way to a known outcome.
        begin_wait_for_outcome(*item);
        item->deadline = std::max(item->deadline, item->outcome_due);
      }
      if (!may_have_run && !too_often && loop_.now() < std::max(item->deadline, stream.patient_until)) {
        ++at;
        continue;
      }
      if (may_have_run) stream.note_overtaking(*item);
      (may_have_run || may_have_published(*item) ? unknown : expired).push_back(item->command.target());
      --waiting_;
      at = stream.items.erase(at);
    }
    if (sent || stream.items.empty()) to_pump.push_back(key);
  }
  for (const ReplyTarget& target : unknown) {
    metrics_.lost.add_owned();
    host_.deliver(target, kLost);
  }
  for (const ReplyTarget& target : expired) {
    metrics_.expired.add_owned();
    host_.deliver(target, kNoLeader);
  }
  for (const Key& key : to_pump) pump(key);
}

void Forwarding::client_closed(uint64_t session) {
  if (closed(session)) return;
  connections_.client_closed(session);
  std::vector<Key> keys;
  std::set<ForwardWay> ways;
  for (auto at = streams_.lower_bound({session, RangeId{0}}); at != streams_.end() && at->first.first == session;
       ++at) {
    keys.push_back(at->first);
    for (const Item& item : each_of(at->second.items)) {
      if (item.peer.value != 0 && item.request != 0) ways.insert(item.way());
    }
  }
  for (const ForwardWay& way : ways) relay_.send(way, WithdrawFrame{session, false}.encode());
  for (const Key& key : keys) pump(key);
}

void Forwarding::session_closed(uint64_t session) {
  std::vector<ReplyTarget> dropped = connections_.forget(session);
  const auto drop = [&](const Item& item) {
    dropped.push_back(item.command.target());
    if (item.request != 0) {
      requests_.erase(item.request);
    } else {
      --waiting_;
    }
  };
  std::set<ForwardWay> ways;
  for (auto at = streams_.lower_bound({session, RangeId{0}}); at != streams_.end() && at->first.first == session;) {
    for (const Item& item : each_of(at->second.items)) {
      if (item.peer.value != 0 && item.request != 0) ways.insert(item.way());
      drop(item);
    }
    end_stream(at++);
  }
  for (const ForwardWay& way : ways) relay_.send(way, WithdrawFrame{session, true}.encode());
  // A command that runs in several ranges counts the answers of its parts.
  for (const ReplyTarget& target : dropped) {
    if (target.kind == ReplyTarget::Kind::kCallback) host_.deliver(target, kWithdrawn);
  }
}

void Forwarding::pump_all() {
  connections_.expire();
  std::vector<Key> keys;
  for (const auto& [key, stream] : streams_) keys.push_back(key);
  for (const Key& key : keys) {
    expire(key);  // first: what nobody takes is always on its way to somebody
    pump(key);
  }
  connections_.route_all();
  raise_floor();
  if (waiting_ + connections_.queued() > 0) pump_later(4 * kRetry);
}

void Forwarding::raise_floor() {
  CAIRN_ASSERT_MSG(floor_ <= next_request_, "the floor would fall");
  floor_ = next_request_;
  for (const auto& [number, request] : requests_) {
    if (request.item->log) floor_ = std::min(floor_, number);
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
      std::max(2 * wait_for_leader_, kAnswerMin) + longest_work(*stream.items.front()->command.spec());
  const Instant due = std::max(item.sent, stream.heard) + patience;
  if (!item.large()) return due;
  const Duration longer = patience + item.command.size() * kAnswerForByte;
  const auto heard = large_heard_.find(item.peer);
  const Instant others = heard == large_heard_.end() ? 0 : std::min(heard->second, item.sent + kLargeAnswerMax);
  return std::max(due, std::max(item.sent, others) + longer);
}

Duration Forwarding::longest_silence() const {
  const Instant now = loop_.now();
  Instant since = now;
  for (const auto& [key, stream] : streams_) {
    if (stream.sent == 0) continue;
    const Item& first = *stream.items.front();
    const CommandSpec& spec = *first.command.spec();
    if (first.request == 0 || first.asking || longest_work(spec) != 0 || (spec.flags & kWorksLong) != 0) continue;
    since = std::min(since, std::max(first.sent, stream.heard));
  }
  return now - since;
}

void Forwarding::expire(const Key& key) {
  const auto found = streams_.find(key);
  if (found == streams_.end() || found->second.pumping) return;
  Stream& stream = found->second;
  const Instant now = loop_.now();
  const bool behind_work = stream.waits_behind_work(loop_.now());
  std::vector<std::pair<ReplyTarget, std::string_view>> expired;
  for (auto at = stream.items.begin(); at != stream.items.end();) {
    Item* const item = at->get();
    const bool sent = item->request != 0;
    const bool spared = !sent && (behind_work || connections_.follows_script(item->command.target())) &&
                        !CAIRN_PLANTED("deadline-counts-queueing");
    if (spared && !stream.refused) break;  // So are all behind it.
    if (spared || now < (sent ? answer_due(stream, *item) : item->deadline) ||
        (sent && waits_on_for_outcome(key.first, stream, *item))) {
      ++at;
      continue;
    }
    const bool writes = item->is_write();
    expired.emplace_back(item->command.target(), refusal_for(*item, !sent    ? kNoLeader
                                                                    : writes ? kNoOutcome
                                                                             : kNoAnswer));
    if (sent) {
      fences_.add(*item);
      stream.note_overtaking(*item);
      requests_.erase(item->request);
      --stream.sent;
    } else {
      --waiting_;
    }
    at = stream.items.erase(at);
  }
  if (stream.items.empty()) end_stream(found);
  for (const auto& [target, error] : expired) {
    (error == kNoOutcome ? metrics_.lost : metrics_.expired).add_owned();
    host_.deliver(target, error);
  }
}

void Forwarding::fail_all(std::string_view error) {
  auto streams = std::exchange(streams_, {});
  const std::vector<ReplyTarget> unrouted = connections_.take_all();
  ++streams_ended_;
  requests_.clear();
  waiting_ = 0;
  for (auto& [key, stream] : streams) {
    for (const Item& item : each_of(stream.items))
      host_.deliver(item.command.target(), item.request == 0 ? refusal_for(item, error) : kLost);
  }
  for (const ReplyTarget& target : unrouted) host_.deliver(target, error);
}

}  // namespace cairn::server
