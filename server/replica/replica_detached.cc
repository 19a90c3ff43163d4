// Commands with many arguments: evaluated in the background (detached_command.h), proposed as an entry of their own.
#include <algorithm>
#include <utility>

#include "server/replica/detached_command.h"
#include "server/replica/replica.h"
#include "storage/tablet/tablet.h"

namespace cairn::server {
namespace {
constexpr size_t kRowsAtOnce = 4096;  // of a fetch: what it brings is taken over on the loop
}  // namespace

bool Replica::is_detached(const CommandCall& call) const {
  const CommandSpec& spec = *call.spec;
  if (call.argv.size() <= options_.arguments_here_max) return false;
  if (spec.first_key <= 0 || is_internal(spec.name)) return false;
  return std::ranges::none_of(call.argv, [&](std::string_view a) { return a.size() > options_.whole_bytes_max; });
}

std::move_only_function<void()> Replica::with_waiting(uint64_t id, void (Replica::*task)(WaitingCommand&)) {
  return [this, alive = alive_, id, task, leadership = leadership_] {
    if (!*alive || leadership != leadership_) return;  // the command was handed on
    if (WaitingCommand* waiting = queues_.find(id)) (this->*task)(*waiting);
  };
}

void Replica::detach(WaitingCommand& waiting) {
  waiting.waits_for = WaitsFor::kRows;
  waiting.data_epoch = evaluator_.data_epoch();
  // What was written to its keys before is read from the tablet.
  after_batch(newest_batch(), with_waiting(waiting.id, &Replica::start_detached));
}

void Replica::start_detached(WaitingCommand& waiting) {
  if (waiting.data_epoch != evaluator_.data_epoch()) return detach(waiting);  // a FLUSHALL is not applied yet
  begin_turn();
  DetachedCommand::Facts facts;
  facts.now_ms = turn_ms_;
  facts.first_version = evaluator_.version_counter() + 1;
  facts.seed = host_.random() | 1;
  facts.whole_bytes_max = options_.whole_bytes_max;
  facts.exploded = evaluator_.version_counter() != 0;
  facts.data_epoch = evaluator_.data_epoch();
  waiting.detached = std::make_shared<DetachedCommand>(waiting.command, facts);
  evaluate_detached(waiting);
}

void Replica::evaluate_detached(WaitingCommand& waiting) {
  host_.run_in_background([command = waiting.detached] { command->evaluate(); },
                          with_waiting(waiting.id, &Replica::detached_evaluated));
}

void Replica::detached_evaluated(WaitingCommand& waiting) {
  host_.metrics().evaluations.add_owned();
  if (waiting.detached->leader_wanted()) {
    waiting.evaluate_here = true;
    waiting.waits_for = WaitsFor::kNothing;
    run_waiting(waiting.id);
  } else if (waiting.detached->done()) {
    detached_ready_.push_back(waiting.id);
    host_.touch(*this);
  } else {
    fetch_detached(waiting);
  }
}

// The rows that it lacks, some at a time; then it is evaluated again.
void Replica::fetch_detached(WaitingCommand& waiting) {
  storage::FetchRequest request = waiting.detached->take_missing(kRowsAtOnce);
  if (request.rows.empty() && request.prefixes.empty()) return evaluate_detached(waiting);
  host_.metrics().row_fetches.add_owned();
  std::vector<std::string> rows = request.rows;
  std::vector<storage::RowPage> pages = request.prefixes;
  tablet_.fetch(std::move(request),
                [this, alive = alive_, id = waiting.id, leadership = leadership_, rows = std::move(rows),
                 pages = std::move(pages)](Result<storage::FetchResult> result) mutable {
                  if (!*alive || leadership != leadership_) return;
                  WaitingCommand* waiting = queues_.find(id);
                  if (waiting == nullptr) return;
                  if (!result) return fetch_failed(*waiting, result.error());
                  waiting->detached->fetched().add(std::move(rows), pages, std::move(*result));
                  fetch_detached(*waiting);
                });
}

void Replica::propose_detached() {
  const uint64_t leadership = leadership_;
  while (leadership == leadership_ && !detached_ready_.empty()) {
    WaitingCommand* waiting = queues_.find(detached_ready_.front());
    if (waiting != nullptr && !propose_detached(*waiting)) return;
    if (leadership == leadership_) detached_ready_.pop_front();
  }
}

// False: the log has no room yet.
bool Replica::propose_detached(WaitingCommand& waiting) {
  DetachedCommand& command = *waiting.detached;
  if (command.facts().data_epoch != evaluator_.data_epoch()) {  // it has seen what a FLUSHALL has deleted since
    detach(waiting);
    return true;
  }
  begin_turn();
  const ReplyTarget target = waiting.command.target();
  if (command.effects().empty()) {
    std::string bytes = command.reply();
    std::vector<std::string_view> argv;
    const CommandCall call = waiting.command.call(argv);
    RespWriter reply(bytes, call.proto);
    if (settle_read(call, reply, 0, waiting.order, 0)) {
      answer_waiting(waiting, bytes);
    } else {
      finish_waiting(waiting);
    }
    return true;
  }
  const uint64_t leadership = leadership_;
  propose_batch();  // what was evaluated before comes first
  if (leadership != leadership_) return true;
  const size_t size = command.effects().bytes().size();
  if (!evaluator_.batch().empty() || (core().may_propose() && !core().has_room(size))) return false;

  evaluator_.note_detached(std::string_view(command.effects().bytes()).substr(kBatchHeader), command.last_version());
  host_.metrics().lookups.add(command.lookups());
  host_.wrote(*this, size);
  std::vector<ParkedReply> replies;
  replies.emplace_back(target, command.reply(), waiting.order).after_applied = true;
  const uint64_t id = waiting.id, number = evaluator_.batch_number();
  waiting.proposed = true;
  if (!propose(command.effects().take(), replies)) {
    waiting.proposed = false;
    proposal_refused();
    return true;
  }
  if (leadership == leadership_) after_batch(number, with_waiting(id, &Replica::finish_waiting));
  return true;
}

}  // namespace cairn::server
