// Lists and flushes the keys that the prefix rules of database 0 send to other keyspaces
// (docs/using/keyspaces.md#prefix-rules).
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "server/cluster/state/data_plane_part.h"
#include "server/routing/range_router.h"
#include "server/routing/range_walk.h"
#include "server/session/hub.h"

namespace cairn::server {

// Thread safety: on the range loop.
class DatabaseCommands : DataPlanePart {
 public:
  DatabaseCommands(const DataPlanePart& part, RangeRouter& router, SessionHub& hub)
      : DataPlanePart(part), router_(router), hub_(hub) {}

  // Returns database 0 as the client sees it, if the command lists or flushes keys that prefix rules send elsewhere.
  std::optional<DatabaseZero> database_of(const CommandCall& call) const;

  enum class Lister : uint8_t {
    kKeyspace,        // A client lists one keyspace.
    kDatabase,        // A client lists all keyspaces of database 0.
    kNode,            // The node looks at the rows of one keyspace, whichever keys have moved.
    kNodeDuringLoad,  // It does so while a restore keeps clients out.
  };
  RangeWalk::Ask page_asker(const ReplyTarget& client, Lister lister);  // Returns how a walk asks for its pages.
  // Returns the last argument of a request that lists or counts keys (known_fences.h), or nothing if it needs none.
  std::string known_fences_word(KeyspaceId keyspace, Lister lister) const;

  using Restart = std::function<void(const CommandCall& call, Instant deadline)>;
  // Returns the receiver of a listing's reply, which gives that to the client. But if keys have moved of which this
  // node did not know, the command starts over until `deadline`, which is kNever at first.
  ReplyDone deliver_or_restart(const CommandCall& call, Instant deadline, Restart restart);
  // DBSIZE may ask `count_default` for the number of keys in `default`. Before that answers with a number, it must
  // bring the directory up to date.
  void list(const CommandCall& call, DatabaseZero database, ScanShare::Slots slots, ReplyDone done,
            std::function<void(ReplyDone)> count_default);

  std::string flush_refusal() const;  // The error reply of FLUSHDB in database 0, or nothing if it may run.
  // Deletes the keys outside of `default`. If that fails, the client gets the error and `flush_default` is not called.
  void flush(const CommandCall& call, DatabaseZero database, std::function<void(bool has_deleted)> flush_default);

 private:
  RangeRouter& router_;
  SessionHub& hub_;
};

}  // namespace cairn::server
