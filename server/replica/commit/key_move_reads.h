// Answers the reads of a key move from the rows that a replica has applied (docs/design/key-moves.md).
#pragma once

#include "server/commands/key_move/key_move_commands.h"
#include "storage/tablet/reads/fetch.h"

namespace cairn::server {

class ChangeLog;
struct ReplicaState;

// Whether the replica has applied so much that it may answer. A deposed leader may not have.
bool can_answer_key_move_read(const ReplicaState& replica, const KeyMoveRead& read);
// Returns all of the reply that needs no rows from the tablet. `log` is that of the replica, or null.
KeyMoveReply begin_key_move_reply(const ReplicaState& replica, const ChangeLog* log, const KeyMoveRead& read);
// Returns the rows that the rest of the reply needs. Requires: `read` does not ask for changes.
storage::FetchRequest rows_for_key_move_read(const ReplicaState& replica, const KeyMoveRead& read);
// `page` is that of the request, if it had one.
void add_rows_to_key_move_reply(const KeyMoveRead& read, const storage::RowPage& page,
                                const storage::FetchResult& fetched, KeyMoveReply& reply);

}  // namespace cairn::server
