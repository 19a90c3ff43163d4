#include "server/replica/commit/key_move_reads.h"

#include <algorithm>

#include "server/commands/databases.h"
#include "server/replica/commit/change_log.h"
#include "server/replica/commit/replica_state.h"
#include "sharding/key_encoding.h"
#include "storage/tablet/tablet.h"

namespace cairn::server {

bool can_answer_key_move_read(const ReplicaState& replica, const KeyMoveRead& read) {
  return replica.tablet.applied().index >= std::max(read.position.index, read.last_index) ||
         (read.needs_same_term && replica.core().term() > read.position.term);
}

KeyMoveReply begin_key_move_reply(const ReplicaState& replica, const ChangeLog* log, const KeyMoveRead& read) {
  const storage::AppliedPosition& applied = replica.tablet.applied();
  const auto is_fenced = [&](const std::string& prefix) {
    return std::ranges::count(replica.shape.fenced, prefix) != 0;
  };
  KeyMoveReply reply{.is_lost = read.generation != replica.shape.generation,
                     .position = {applied.index, 0, replica.core().term()},
                     .version_counter = applied.version_counter,
                     .serial = replica.shape.serial,
                     .is_fenced = std::ranges::all_of(read.prefixes, is_fenced),
                     .rows_id = replica.shape.keyspace_id};
  const bool has_log = log != nullptr && log->move() == read.move;
  if (read.kind == KeyMoveRead::Kind::kStatus) reply.is_at_end = has_log && log->is_complete_after(applied.index);
  if (read.needs_same_term && read.position.term != reply.position.term) reply.is_lost = true;
  if (read.kind != KeyMoveRead::Kind::kChanges || reply.is_lost) return reply;
  reply.is_lost = !has_log || !log->is_complete_after(read.position.index);
  if (!reply.is_lost)
    log->read(read.position, read.last_index.value != 0 ? read.last_index : applied.index, read.bytes_max, reply);
  return reply;
}

storage::FetchRequest rows_for_key_move_read(const ReplicaState& replica, const KeyMoveRead& read) {
  constexpr uint64_t kRowsOfPageMax = 4096;
  const sharding::RangeDescriptor& range = replica.shape;
  storage::FetchRequest request;
  if (read.kind == KeyMoveRead::Kind::kStatus) {
    if (has_databases(range)) request.rows.emplace_back(kDatabasesRow);
    return request;
  }
  storage::RowPage& page = request.prefixes.emplace_back();
  sharding::append_keyspace_prefix(page.prefix, read.rows_id);
  page.start_after = read.cursor;
  page.rows_max = kRowsOfPageMax;
  page.bytes_max = read.bytes_max;
  if (read.kind == KeyMoveRead::Kind::kRowNames) page.value_bytes_max = 0;
  if (has_databases(range)) return request;
  page.start_after = std::max(page.start_after, range.start_key);  // No row has the key of a bound.
  page.bound = range.end_key;
  return request;
}

void add_rows_to_key_move_reply(const KeyMoveRead& read, const storage::RowPage& page,
                                const storage::FetchResult& fetched, KeyMoveReply& reply) {
  if (!fetched.rows.empty()) reply.rows_id = rows_id_of_first_database(fetched.rows.front().value_or(""));
  if (fetched.prefixes.empty()) return;
  const auto& rows = fetched.prefixes.front();
  const MovedRowFilter filter(read.prefixes);
  storage::WriteBatch moved;
  uint64_t bytes = 0;
  for (const auto& [key, value] : rows) {
    bytes += key.size() + value.size();
    if (filter.matches(key)) moved.put(key, value);
  }
  reply.operations = moved.take();
  reply.is_at_end = !page.full(rows.size(), bytes);
  if (!reply.is_at_end) reply.cursor = rows.back().first;
}

}  // namespace cairn::server
