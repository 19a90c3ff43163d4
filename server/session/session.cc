#include "server/session/session.h"

#include <algorithm>
#include <array>

#include <algorithm>
#include <utility>

#include "server/call/exporter.h"
#include "server/commands/key_access.h"
#include "server/session/users/access_guard.h"

namespace cairn::server {

Session::Session(uint64_t id, CommandSink& sink, SessionOptions options)
    : sink_(sink),
      hub_(sink.hub()),
      options_(std::move(options)),
      parser_(options_.limits.parser),
      input_(hub_.input_memory),
      accounts_(client_, sink, options_.stats, options_.limits.slice),
      replies_(output_.tail(), accounts_),
      sender_(*this, client_, sink, input_, replies_, accounts_),
      scatter_(sender_, sink, replies_, accounts_),
      transactions_(client_, sink, sender_, replies_, accounts_, options_.limits.parser.command_bytes_max),
      upload_(id, sink, parser_, input_, hub_.slow_uploads.bytes, hub_.slow_uploads.bytes_max),
      admission_(client_, sink, input_, replies_, sender_, transactions_, login_),
      dispatcher_(client_, sink, options_.stats, parser_, input_, accounts_, replies_, sender_, scatter_, transactions_,
                  admission_),
      created_(accounts_.last_input()) {
  client_.id = id;
  client_.peer_address = std::move(options_.peer_address);
  client_.local_address = std::move(options_.local_address);
  client_.cluster_port = options_.cluster_port;
  client_.tls = options_.tls;
  client_.sentinel_port = options_.sentinel_port;
  client_.internal_port = options_.internal_port;
  client_.login.certificate_name = std::move(options_.certificate_name);
  guard_of(client_, sink_).begin();
  if (const Login& login = client_.login; hub_.users.audit && login.user->name == login.certificate_name)
    hub_.users.audit({"login", login.user->name, client_.peer_address, "certificate", "ok"});
}

// No command that has had its reply goes through the input again, where it could wait and get a second one.
void Session::take_over(ClientState client, const Queued& queued) {
  client_ = std::move(client);
  client_.login.generation = 0;
  if (!login_.follow_table()) return;
  for (const std::vector<std::string>& words : queued) {
    const std::vector<std::string_view> argv(words.begin(), words.end());
    dispatcher_.queue_again(look_up(argv));
  }
}

void Session::on_input(std::string_view bytes) {
  if (client_.closing) return;
  input_.append(bytes);
  input_filled(0);
}

void Session::input_filled(size_t bytes) {
  input_.filled(bytes);
  if (client_.closing) return input_.clear();
  sender_.order().follow_failure();
  sink_.check_for_clock_jump();
  accounts_.input_came();
  accounts_.begin_turn();
  process();
}

void Session::on_client_end(bool gave_up) {
  const bool had_ended = admission_.client_ended();
  admission_.note_client_end(gave_up);
  if (gave_up) sender_.order().refuse_all_for_closed_client();
  if (had_ended) return;
  sink_.client_closed(client_.id);
  stop_blocking();
  if (client_.closing) return;
  if (upload_.wanted()) refuse_room();
  resume();
  process();
}

size_t Session::memory_bytes() const {
  return sizeof(Session) + input_.capacity() + parser_.taken() + output_.capacity() + replies_.held_bytes();
}

// A message that many connections wait for is in memory once, so it is measured and not reserved.
size_t Session::recount_replies() {
  const size_t bytes = client_.listens() ? 0 : output_.capacity() + replies_.reply_bytes();
  const size_t counted = bytes > WorkMemory::kUncountedBytes / 2 ? bytes : 0;
  if (counted != reply_memory_.bytes())
    sink_.memory_budget().reserve(reply_memory_, MemoryConsumer::kConnections, counted);
  return counted;
}

void Session::deliver(uint64_t sequence, std::string_view bytes, Instant at) {
  // Only the end of a barrier can unblock the session, or complete a WATCH.
  const bool has_barrier = sender_.barrier() != Barrier::Kind::kNone;
  const bool is_complete = sender_.deliver(sequence, bytes, at);
  if (has_barrier) hub_.recount(*this);
  if (!is_complete) return;
  if (!processing_) output_.set_aside();
  if (bytes.size() > WorkMemory::kUncountedBytes / 2) recount_replies();
  if (has_work() || upload_.has_begun() || sender_.order().has_step()) process();
}

std::pair<uint64_t, uint64_t> Session::commands_under_way() const {
  constexpr auto kOnlyWait = std::to_array<std::string_view>({"client", "psync", "save", "sync", "wait"});
  const auto was_last = [this](std::string_view name) { return dispatcher_.last_command_name().starts_with(name); };
  const bool last_only_waits =
      !replies_.empty() && (sender_.barrier() == Barrier::Kind::kBlocked ||
                            (sender_.barrier() == Barrier::Kind::kAlone && std::ranges::any_of(kOnlyWait, was_last)));
  return {replies_.oldest(), replies_.oldest() + replies_.size() - (last_only_waits ? 1 : 0)};
}

void Session::kill() {
  client_.closing = client_.killed = true;
  on_close();
  output_.clear();
}

void Session::trim() {
  if (!idle()) return;
  output_.trim();
  replies_.trim();
}

void Session::resume() {
  if (!admission_.resume()) return;
  hub_.recount(*this);
  process();
}

void Session::on_output_sent() {
  accounts_.replies_sent(replies_.oldest());
  if (reply_memory_.bytes() != 0) recount_replies();
  if (client_.file.only_file && hub_.exporter != nullptr) hub_.exporter->output_sent(client_.id);
  process();
}

void Session::go_on() {
  accounts_.begin_turn();
  yields_ = false;
  if (output_.empty()) return on_output_sent();
  process();
}

void Session::on_close() {
  client_.closing = true;
  scatter_.cancel();
  sender_.order().clear();
  upload_.count_slow(0);
  reply_memory_ = {};
  input_.clear();
}

[[gnu::always_inline]] inline void Session::admit_commands() {
  if (has_work() && may_run()) accounts_.begin_work();
  PreparedRun run;
  while (has_work() && (may_run() || scatter_.under_way())) {
    if (accounts_.used_up()) {
      yields_ = true;
      break;
    }
    if (scatter_.under_way()) {
      scatter_.go_on(parser_.argv().subspan(sender_.prefixes().words), input_.view());
      if (!scatter_.under_way()) consume_command();
      sender_.traced().end_if_answered();
    } else if (!step(run)) {
      break;
    }
  }
}

void Session::process() {
  // A reply has come while a command was being handed over, others come first, or the device is being read.
  if (processing_ || yields_ || lookahead_.awaits_blocks()) return;
  processing_ = true;
  login_.new_input();
  leave_room();
  // Queued commands start last, so that those in the input can join their run.
  do {
    admit_commands();
  } while (sender_.order().has_step() && start_queued_commands());
  if (client_.closing) input_.clear();
  if (!killed() && std::max(input_.size(), parser_.announced()) > hub_.settings.query_buffer_max) {
    hub_.limits.query_buffer.add();
    kill();
  }
  leave_room();
  hub_.recount(*this);
  processing_ = false;
}

// Returns false if the session has to stop for now.
bool Session::start_queued_commands() {
  accounts_.begin_work();
  sender_.start_queued_commands();
  accounts_.note_time();
  output_.set_aside();
  recount_replies();
  yields_ = yields_ || (accounts_.used_up() && sender_.order().has_step());
  return !yields_ && !lookahead_.awaits_blocks();
}

// One command.
[[gnu::always_inline]] inline bool Session::step(PreparedRun& run) {
  if (sender_.barrier() != Barrier::Kind::kNone && replies_.empty()) {
    if (sender_.barrier() == Barrier::Kind::kHeld) return dispatcher_.handle_held();
    sender_.lift_barrier();
  }
  parser_.set_authenticated(client_.authenticated);
  if (parser_.takes_usual()) {
    if (lookahead_.has_news()) lookahead_.prepare(run);
    if (lookahead_.awaits_blocks()) return false;
    const PreparedRun::Command* prepared = run.take(input_.view());
    if (prepared != nullptr && prepared->bytes <= options_.limits.parser.command_bytes_max) {
      parser_.adopt(prepared->argv());
      command_bytes_ = prepared->bytes;
      const bool has_key = prepared->slot != PreparedRun::kNoSlot;
      if (has_key) sender_.places().know_slot(prepared->words[1], prepared->slot);
      const bool admitted = dispatcher_.handle(
          has_key ? Invocation{prepared->spec, nullptr, parser_.argv()} : look_up(parser_.argv()), command_bytes_);
      sender_.places().know_slot({}, 0);
      if (admitted && !scatter_.under_way()) consume_command();
      return admitted;
    }
  }
  const RequestParser::Step step = parser_.next(input_.view());
  command_bytes_ = step.consumed;
  if (step.status == ParseStatus::kCommand) {
    if (!dispatcher_.handle(look_up(parser_.argv()), command_bytes_)) return false;
    if (scatter_.under_way()) return true;
  } else if (step.status == ParseStatus::kTooLarge) {
    sender_.refuse("ERR command too large: the limit is " + std::to_string(options_.limits.parser.command_bytes_max) +
                   " bytes for a command with all its arguments");
  } else if (step.status == ParseStatus::kValueTooLarge) {
    sender_.refuse(kStringTooLong);
  } else if (step.status == ParseStatus::kProtocolError) {
    sender_.answer_error(parser_.error());
    client_.closing = true;
  }
  consume_command();
  if (step.status != ParseStatus::kNeedMore) return true;
  if (!upload_.seek_room() || !admission_.client_ended()) return false;
  refuse_room();  // what comes behind the command is read
  return true;
}

[[gnu::always_inline]] inline void Session::consume_command() {
  input_.consume(command_bytes_);
  parser_.done();
  output_.set_aside();
  if (output_.size() + replies_.reply_bytes() > reply_memory_.bytes() + WorkMemory::kUncountedBytes / 2) [[unlikely]]
    recount_replies();
}

void Session::refuse_room() {
  upload_.release();
  parser_.skip();
  sender_.refuse(kClientClosed);
}

void Session::room_granted(size_t bytes) {
  if (!upload_.wanted()) return;
  upload_.granted(bytes);
  process();
}

void Session::blocks_came() {
  lookahead_.blocks_came();
  accounts_.begin_turn();
  process();
}

// Where slow senders hold too much, the one goes that has sent nothing for the longest time.
void Session::watch_upload() {
  if (!upload_.watch()) return;
  Session* silent = nullptr;
  for (const auto& [id, session] : hub_.sessions()) {
    if (session->upload_.slow() && (silent == nullptr || session->last_input() < silent->last_input()))
      silent = session;
  }
  const Instant now = sink_.now();
  if (silent == nullptr || now - std::min(now, silent->last_input()) < kSilentUpload) return;
  hub_.limits.query_buffer.add();
  silent->kill();
  hub_.notify_owner(silent->id());
}

}  // namespace cairn::server
