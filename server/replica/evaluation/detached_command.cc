#include "server/replica/evaluation/detached_command.h"

#include <utility>
#include <vector>

#include "server/commands/databases.h"
#include "server/commands/messages/audience.h"
#include "server/commands/transaction.h"
#include "server/replica/evaluation/committed_rows.h"
#include "server/replica/evaluation/long_strings.h"
#include "server/replica/evaluation/pending_rows.h"
#include "storage/tablet/pinned_rows.h"

namespace cairn::server {
namespace {
constexpr size_t kPiecesWorthSplitting = 4;
constexpr size_t kEntryOperationsMax = (size_t{1} << storage::kOrdinalBits) - 1;
constexpr std::string_view kTooManyRows =
    "-ERR the command would change more than 1048575 rows at once; nothing was changed\r\n";
}  // namespace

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

RowState DetachedCommand::scan(std::string_view prefix, const Visit& visit) {
  PageEnd end;
  return page({.prefix = std::string(prefix), .start_after = {}}, visit, end);
}

RowState DetachedCommand::page(const storage::RowPage& page, const Visit& visit, PageEnd& end) {
  const auto committed = [&](const Visit& merged) {
    const bool read = visit_to_end(page, merged, end, [&](auto see) {
      if (!stopped()) pinned_->scan(page, see);
      return !stopped();
    });
    return read ? RowState::kFound : RowState::kNeedsRows;
  };
  if (!own_rows().has_prefix(page.prefix)) return committed(visit);
  uint64_t batch = 0;
  return PendingRows(own_.sorted(), page).merge(visit, end, batch, committed);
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
    LongString text;
    text.key_prefix = key_prefix;
    text.owner = owner;
    text.version = next_version();
    text.bytes.append(head).append(tail);
    for (size_t at = 0; at < text.bytes.size(); at += options_.chunk_bytes) {
      std::string key = text.rows_prefix();
      put_big_u32(key, static_cast<uint32_t>(at / options_.chunk_bytes));
      put(key, std::string_view(text.bytes).substr(at, options_.chunk_bytes));
    }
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
