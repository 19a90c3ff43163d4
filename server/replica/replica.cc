#include "server/replica/replica.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/assert.h"
#include "base/codec.h"
#include "sharding/slot.h"
#include "storage/tablet/tablet.h"

namespace cairn::server {
namespace {
sharding::RangeDescriptor decoded(std::string_view descriptor) {
  sharding::RangeDescriptor any;
  any.last_slot = sharding::kSlots - 1;
  return sharding::decode_range_descriptor(descriptor).value_or(any);
}
}  // namespace

Replica::Replica(ReplicaHost& host, RangeId range, ReplicaId id, std::string_view descriptor,
                 std::unique_ptr<consensus::ReplicatedLog> core, storage::Tablet& tablet, const Options& options)
    : host_(host),
      range_(range),
      id_(id),
      bounds_(decoded(descriptor)),
      tablet_(tablet),
      log_(host, static_cast<LogDriverOwner&>(*this), range, id, std::move(core)),
      options_(options),
      audience_(host.audience()),
      evaluator_(tablet, bounds_, options_, [&host] { return host.loop().random(); }),
      gate_(host, log_.core()),
      queues_(options, host.metrics().waiting_bytes),
      receipts_(tablet.applied().index),
      alive_(std::make_shared<bool>(true)) {
  blank_ = !bounds_.is_first() && !convergent();
  follow_state();
  clock_.followed(tablet.applied().time_ms, host_.loop().now());
  evaluator_.connect(
      *audience_, [this](std::string_view key) { return queues_.may_use(evaluating_, key); },
      [&host] { return host.loop().now(); });
  if (convergent()) evaluator_.connect(host.row_steps());
}

Replica::~Replica() { *alive_ = false; }

void Replica::step(const consensus::Input& input) {
  if (const auto* transfer = std::get_if<consensus::Transfer>(&input)) {
    propose_batch();  // afterwards it would be refused
    if (puts_off(*transfer)) return;
  }
  log_.give(input);
  host_.touch(*this);  // its deadline may have moved
  log_.carry_out();
}

void Replica::log_durable(LogPosition position) {
  if (!log_.durable(position)) return;
  host_.touch(*this);
  log_.carry_out();
}

LogIndex Replica::applied() const { return tablet_.applied().index; }

bool Replica::writable() const { return tablet_.writable(); }

void Replica::read_ready(const consensus::ReadReady& ready) {
  if (!ready.ok || !leading_) return;  // leadership is gone or going: lose_leadership() takes care of the replies
  gate_.confirm_round(ready.id);
  release_notices();
  gate_.release_rounds();
}

void Replica::core_changed() {
  const bool leader = core().role() == consensus::Role::kLeader;
  if (leading_ && (!leader || core().term() != leading_term_)) {
    lose_leadership();
    closing_ = false;
    shape_proposed_ = {};
    preparations_ = 0;
  }
  if (leader && !leading_) {
    leading_ = true;
    leading_term_ = core().term();
    ++leadership_;
    evaluator_leads_ = false;
    leads_from_ = {};  // of an earlier leadership: its entries may never have been committed
    host_.metrics().leader_changes.add_owned();
  }
  if (gate_.watchful()) choose_to_tell();
  host_.status_changed(*this);
}

// `same_term`: the core goes on leading, and the replica begins anew.
void Replica::lose_leadership(bool same_term) {
  leading_ = false;
  ++leadership_;
  evaluator_.end_leadership();
  auto tasks = std::exchange(after_batch_, {});
  round_ = 0;
  turn_ms_ = 0;
  if (!same_term) transfer_.reset();

  ReplyGate::Leftovers left = gate_.end_leadership(same_term);
  gate_.confirm_round(last_round_);
  for (auto& [id, waiting] : queues_.take_all()) {
    discard_detached(waiting);
    if (!waiting.proposed) left.again.emplace_back(waiting.order, std::move(waiting.command));
  }
  unapplied_batches_.clear();
  pending_.clear();
  pending_bytes_ = 0;
  detached_ready_.clear();
  bulk_ready_.clear();
  open_prefixes_ = {};
  long_scripts_ = {};
  outbox_.clear();
  receipts_.forget_pending();
  waiters_.dismiss_all(applied());
  fetches_waiting_.clear();
  page_fetches_ = 0;
  chunking_.clear();
  chunks_done_.clear();
  chunks_pending_ = 0;

  gate_.answer(left);
  std::ranges::stable_sort(left.again, {}, &std::pair<uint64_t, OwnedCommand>::first);
  std::vector<std::string_view> argv;
  for (const auto& [order, command] : left.again) host_.redispatch(command.call(argv), range_);
  for (auto& [batch, task] : tasks) task();  // they see that the leadership they belong to is gone
  answer_dismissed();
}

void Replica::abandon() {
  closing_ = true;  // who gets an answer now may send another command
  if (leading_) lose_leadership();
}

void Replica::propose_batch() {
  if (evaluator_.batch().empty()) return;
  if (awaits_commits(open_bytes())) return;  // it goes with what is evaluated next; meanwhile writes wait
  if (!propose(evaluator_.take_batch())) proposal_refused();
}

// Certainly not in the log. Later evaluations of this turn saw these effects: they must go as well, so leadership of
// this replica is over as far as commands are concerned; everything is run again by whoever leads.
void Replica::proposal_refused() {
  give_up_pending();
  log_.carry_out();
}

bool Replica::propose(std::string payload, std::optional<ReplyGate::Reply> of_long) {
  const uint64_t time_ms = host_.level() >= kCrossingsLevel ? std::max(turn_ms_, clock_.newest_ms()) : 0;
  DataEntry::finish(payload, evaluator_.version_counter(), receipts_.take_open(), time_ms);
  consensus::Propose propose;
  propose.proposal.type = consensus::EntryType::kData;
  propose.proposal.time_ms = turn_ms_;
  propose.proposal.payload = SharedBytes(std::move(payload));

  PendingBatch pending;
  pending.proposed_at = host_.loop().now();
  clock_.led(turn_ms_, pending.proposed_at);
  pending.bytes = propose.proposal.payload.size();
  const auto result = log_.propose(pending.proposed_at, propose);
  if (!result || !result->accepted) return false;
  pending.number = evaluator_.proposed();
  pending.index = result->index;
  pending.round = closed_round_ = last_round_;
  gate_.proposed(pending.number, pending.index, pending.proposed_at);
  if (of_long) gate_.add_long(std::move(*of_long));
  pending_bytes_ += pending.bytes;
  pending_.push_back(pending);
  host_.metrics().entries_proposed.add_owned();
  log_.carry_out();
  return true;
}

void Replica::end_turn(bool gather) {
  if (!detached_ready_.empty()) propose_detached();
  if (queues_.held(WaitsFor::kLog) > 0) resume_behind();
  if (queues_.held(WaitsFor::kMemory) > 0 && host_.admits_writes(*this) && host_.has_memory_for_large()) resume_held();
  if (!chunking_.empty() || !chunks_done_.empty()) serve_chunks();
  if (!bulk_ready_.empty()) serve_bulk();
  if (waiters_.has_work()) serve_waiters();
  if (leading_ && (!gather || gate_.rule().mode == Durability::kMemory)) propose_batch();
  if (gate_.watchful()) open_gate();
  if (round_ != 0 && leading_) {
    const uint64_t round = std::exchange(round_, 0);
    step(consensus::Read{round});
  }
  if (evaluator_.batch().empty()) {
    turn_ms_ = 0;
  } else {
    turn_over_ = true;
  }
}

void Replica::compact_log(bool force) {
  LogIndex up_to = tablet_.flushed().index;
  if (!force) {
    const uint64_t limit = keeps_log_ ? options_.snapshot_catchup_bytes : options_.catchup_bytes;
    if (core().role() == consensus::Role::kLeader && core().log_bytes() < limit) {
      for (const consensus::PeerStatus& peer : core().status().peers) up_to = std::min(up_to, peer.match);
    } else if (core().role() != consensus::Role::kLeader) {
      up_to = std::min(up_to, core().held_from().prev());  // the rest is kept for the case that this replica leads next
    }
  }
  if (up_to >= core().first_index()) step(consensus::Compact{up_to});
}

bool Replica::may_install(const storage::AppliedPosition& position) const {
  if (changes_tablet() || core().role() == consensus::Role::kLeader) return false;
  const LogIndex commit = core().commit_index();
  return position.index > commit || (core().damaged() && position.index == commit);
}

void Replica::end_install(bool ok, const storage::AppliedPosition& position, const std::string& configuration) {
  installing_ = false;
  if (!unapplied_.empty()) apply_later();
  if (!ok) return;
  parts_applied_ = part_place_ = 0;
  open_chunks_.clear();
  skipped_ = false;
  follow_state();
  receipts_.missed_up_to(position.index);
  log_.snapshot_installed();
  clock_.followed(position.time_ms, host_.loop().now());
  consensus::SnapshotInstalled installed;
  installed.index = position.index;
  installed.term = position.term;
  installed.configuration = configuration;
  installed.time_ms = position.time_ms;
  step(installed);
}

bool Replica::idle() const {
  if (!leading_ || !unapplied_.empty()) return unapplied_.empty();
  return !gate_.holds_writes() && !transfer_ && queues_.all().empty() && waiters_.size() == 0 && !waiters_.has_work() &&
         long_scripts_.empty() && open_prefixes_.loaded() && !open_prefixes_.has_abandoned() &&
         tablet_.row_sum().expiring == 0;
}

RangeStatus Replica::status() const {
  RangeStatus status;
  status.consensus = core().status();
  status.tablet = tablet_.stats();
  status.leading = leads();
  return status;
}

std::string Replica::waiting_text() const {
  size_t fetching = 0;
  for (const auto& [id, waiting] : queues_.all()) fetching += waiting.waits_for == WaitsFor::kRows ? 1 : 0;
  return fmt::format(
      "range {}: leads {} batch {} done {} pending {} rounds {} (asked {}, done {}) rows {} (fetching {})",
      range_.value, leads(), evaluator_.batch_number(), done_batch_, pending_.size(), gate_.rounds(), last_round_,
      gate_.done_round(), queues_.all().size(), fetching);
}

}  // namespace cairn::server
