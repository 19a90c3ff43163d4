// Bulk rows on their way into the log (bulk_rows.h). A command has one piece under way at a time.
#include "server/replica/evaluation/detached_command.h"
#include "server/replica/replica.h"
#include "storage/tablet/tablet.h"

namespace cairn::server {

void Replica::serve_bulk() {
  if (leads()) sweep_bulk();
  while (!bulk_ready_.empty()) {
    const bool possible = leads() && can_store();
    if (possible && (!open_prefixes_.loaded() || log_is_full() || !host_.admits_writes(*this))) return;
    WaitingCommand* waiting = queues_.find(bulk_ready_.front());
    bulk_ready_.pop_front();
    if (waiting == nullptr) continue;
    if (!leads() || is_void(*waiting)) {
      start_again(*waiting);
    } else if (possible) {
      propose_piece(*waiting);
    } else {
      refuse_for_room(*waiting);
    }
  }
}

void Replica::propose_piece(WaitingCommand& waiting) {
  begin_turn();
  const DetachedCommand& command = *waiting.detached;
  evaluator_.reserve_versions(command.last_version());
  open_prefixes_.open(waiting.id, command.bulk_prefixes(), evaluator_.open_batch());
  evaluator_.open_batch().append(command.piece());
  host_.wrote(*this, command.piece().bytes().size());
  after_batch(evaluator_.batch_number(), with_waiting(waiting.id, &Replica::step_detached));
  propose_batch();
}

// Deletes the rows of commands that were given up, here or by an earlier leader.
void Replica::sweep_bulk() {
  if (!open_prefixes_.loaded() && !loading_prefixes_) load_open_prefixes();
  if (!open_prefixes_.has_abandoned()) return;
  begin_turn();
  open_prefixes_.delete_abandoned(evaluator_.open_batch());
}

void Replica::load_open_prefixes() {
  if (!has_given_versions(tablet_.applied().version_counter)) return open_prefixes_.load({});
  const storage::Lookup row = tablet_.get(OpenPrefixes::kRow);
  if (row.state != storage::Lookup::State::kNeedsDisk) {
    return open_prefixes_.load(row.state == storage::Lookup::State::kFound ? row.value : "");
  }
  loading_prefixes_ = true;
  storage::FetchRequest request;
  request.rows.emplace_back(OpenPrefixes::kRow);
  tablet_.fetch(std::move(request),
                [this, alive = alive_, leadership = leadership_](Result<storage::FetchResult> result) {
                  if (!*alive) return;
                  loading_prefixes_ = false;
                  if (leadership != leadership_) return;
                  host_.touch(*this);
                  if (result) return open_prefixes_.load(result->rows[0].value_or(""));
                  for (const uint64_t id : std::exchange(bulk_ready_, {})) {
                    if (WaitingCommand* waiting = queues_.find(id)) fetch_failed(*waiting, result.error());
                  }
                });
}

}  // namespace cairn::server
