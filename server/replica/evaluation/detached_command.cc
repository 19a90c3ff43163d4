#include "server/replica/evaluation/detached_command.h"

#include <utility>
#include <vector>

#include "server/commands/databases.h"
#include "server/commands/messages/audience.h"
#include "server/commands/transaction.h"
#include "server/replica/evaluation/long_strings.h"
#include "server/replica/evaluation/pending_rows.h"
#include "sharding/key_encoding.h"
#include "storage/tablet/pinned_rows.h"

namespace cairn::server {
namespace {
constexpr size_t kPiecesWorthSplitting = 4;
constexpr size_t kEntryOperationsMax = (size_t{1} << storage::kOrdinalBits) - 1;
constexpr std::string_view kTooManyRows =
    "-ERR the command would change more than 1048575 rows at once; nothing was changed\r\n";
}  // namespace

void BulkRows::add_copy(std::string_view from, std::string_view to) {
  copies_.push_back({std::string(from), std::string(to), {}});
  prefixes_.emplace(to);
}

void BulkRows::take_from(storage::WriteBatch& effects, uint64_t first_version) {
  const std::string all = effects.take();
  effects.mutable_bytes().assign(kBatchHeader, '\0');
  storage::BatchReader reader(std::string_view(all).substr(kBatchHeader));
  for (storage::Op op; reader.next(op);) {
    const size_t version_at = sharding::key_prefix_of(op.key).size() + 1, end = version_at + sizeof(uint64_t);
    const bool of_key = version_at > 1;  // other rows have no versions
    if (!of_key || op.key.size() < end || get_big_u64(&op.key[version_at]) < first_version) {
      effects.add(op);
      continue;
    }
    if (const auto prefix = op.key.substr(0, end); !prefixes_.contains(prefix)) prefixes_.emplace(prefix);
    if (pieces_.empty() || pieces_.back().bytes().size() >= piece_bytes_) pieces_.emplace_back();
    pieces_.back().add(op);
  }
}

storage::WriteBatch BulkRows::next_piece(storage::PinnedRows& rows) {
  storage::WriteBatch piece;
  const auto has_room = [&] { return piece.bytes().size() < piece_bytes_; };
  while (!copies_.empty() && has_room()) {
    Copy& copy = copies_.front();
    std::string key;
    rows.scan({.prefix = copy.from, .start_after = copy.reached}, [&](std::string_view source, std::string_view value) {
      piece.put(key.assign(copy.to).append(source.substr(copy.from.size())), value);
      if (!has_room()) copy.reached = source;
      return has_room();
    });
    if (has_room()) copies_.pop_front();
  }
  if (!piece.empty() || pieces_.empty()) return piece;
  piece = std::move(pieces_.front());
  pieces_.pop_front();
  return piece;
}

DetachedCommand::DetachedCommand(OwnedCommand command, const Facts& facts, const ReplicaOptions& options,
                                 std::shared_ptr<storage::PinnedRows> rows)
    : command_(std::move(command)),
      facts_(facts),
      options_(options),
      pinned_(std::move(rows)),
      random_(facts.seed),
      last_version_(facts.version_counter),
      bulk_(options.bulk_piece_bytes) {
  range = &facts_.range;
  level = facts_.level;
  set_retention(facts_.retention);
  block_samples_min = options.block_samples_min;
  audience = facts_.audience.get();
  events = audience->events();
}

void DetachedCommand::step() {
  if (!std::exchange(evaluated_, true) && !stopped()) evaluate();
  if (!effects_.empty()) piece_ = bulk_.next_piece(*pinned_);
}

void DetachedCommand::evaluate() {
  put_u64(effects_.mutable_bytes(), 0);
  std::vector<std::string_view> argv;
  const CommandCall call = command_.call(argv);
  RespWriter reply(reply_, call.proto);
  const EvalStatus status = evaluate_at(call.place, *call.spec, call.argv, *this, reply, lookups_);
  drop_kept();
  own_.drop();
  if (status != EvalStatus::kDone || leader_wanted_) {
    notices.clear();
    return effects_.reset();
  }
  const bool large = effects_.bytes().size() > kPiecesWorthSplitting * options_.bulk_piece_bytes;
  if (large && last_version_ != facts_.version_counter) bulk_.take_from(effects_, facts_.version_counter + 1);
  if (effects_.count() + (bulk_.empty() ? 0 : 1) <= kEntryOperationsMax) return;
  effects_.reset();
  notices.clear();
  reply_ = kTooManyRows;
}

bool DetachedCommand::stopped() const { return cancelled_ || pinned_->error(); }

// Later commands of a transaction or a script would read the rows.
bool DetachedCommand::writes_bulk() const { return !is_exec(*command_.spec()) && !runs_scripts(); }

// Made on demand: most large results are written last and never read.
Overlay& DetachedCommand::own_rows() {
  storage::BatchReader reader(
      std::string_view(effects_.bytes()).substr(std::exchange(own_end_, effects_.bytes().size())));
  for (storage::Op op; reader.next(op);) {
    if (op.kind != storage::OpKind::kPrefixDelete)
      own_.write({}, op.key, op.value, op.kind == storage::OpKind::kDelete);
  }
  return own_;
}

RowResult DetachedCommand::get(std::string_view row_key) {
  if (const Overlay::Row* own = own_rows().find(row_key))
    return {own->deleted ? RowState::kAbsent : RowState::kFound, own->value};
  auto value = stopped() ? std::nullopt : pinned_->get(row_key);
  if (!value) return {stopped() ? RowState::kNeedsRows : RowState::kAbsent, {}};
  return {RowState::kFound, value->empty() ? std::string_view() : keep(std::move(*value))};
}

RowState DetachedCommand::page(const storage::RowPage& page, const RowVisit& visit, PageEnd& end) {
  const auto committed = [&](const RowVisit& merged) {
    const bool read = visit_to_end(page, merged, end, [&](auto see) {
      if (!stopped()) pinned_->scan(page, see);
      return !stopped();
    });
    return read ? RowState::kFound : RowState::kNeedsRows;
  };
  if (!own_rows().has_prefix(page.prefix)) return committed(visit);
  uint64_t batch = 0;
  return PendingRows(own_.sorted(), page, work).merge(visit, end, batch, committed);
}

// The pinned rows are copied first. What this evaluation has written under `from` is then repeated under `to`.
void DetachedCommand::transfer(std::string_view from, std::string_view to, bool keep_source) {
  bulk_.add_copy(from, to);
  const std::string before = effects_.take();
  effects_.mutable_bytes().assign(kBatchHeader, '\0');
  own_end_ = kBatchHeader;
  storage::BatchReader reader(std::string_view(before).substr(kBatchHeader));
  std::string key;
  for (storage::Op op; reader.next(op);) {
    const bool under = op.key.starts_with(from);
    if (keep_source || !under) effects_.add(op);
    if (under) effects_.add({op.kind, key.assign(to).append(op.key.substr(from.size())), op.value});
  }
  if (!keep_source) effects_.remove_prefix(from);
}

ChunksWritten DetachedCommand::write_chunks(std::string_view key_prefix, uint64_t owner, std::string_view head,
                                            std::string_view tail) {
  if (runs_scripts()) {  // it may never go back to the loop
    LongString text{std::string(key_prefix), owner, std::string(head).append(tail), next_version()};
    while (!text.complete()) text.put_chunk(effects_, options_.chunk_bytes);
    return {text.version, options_.chunk_bytes};
  }
  leader_wanted_ = true;
  return {kChunksToCome, 1};
}

RowView::Moment DetachedCommand::watch(std::string_view) {
  leader_wanted_ = true;
  return {};
}

}  // namespace cairn::server
