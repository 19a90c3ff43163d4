#include "server/coordination/clients/empty_database.h"

#include "server/commands/databases.h"
#include "server/commands/generic/scan.h"
#include "server/ranges/convergent/values/scratch_rows.h"
#include "sharding/range_descriptor.h"

namespace cairn::server {

void run_read_on_empty_database(const CommandCall& call, const Loop& loop, uint32_t level, const ServerFacts& server,
                                RespWriter& reply) {
  const sharding::RangeDescriptor no_range;
  ScratchRows rows(level, &no_range, loop.wall_ms(), 0);
  rows.server = &server;
  KeyLookups lookups;
  const size_t start = reply.size();
  if ((call.spec->flags & kWrite) == 0 &&
      evaluate_at(call.place, *call.spec, call.argv, rows, reply, lookups) != EvalStatus::kNeedsRows)
    return;
  reply.rollback(start);
  reply.error("ERR internal error: the command needs a keyspace, and its database has none");
}

std::string reply_for_empty_database(const CommandSpec& spec, int proto) {
  std::string bytes;
  RespWriter reply(bytes, proto);
  switch (spec.form) {
    case CommandForm::kScan:
    case CommandForm::kClusterScan:
      reply.array(2);
      reply.bulk(spec.form == CommandForm::kScan ? "0" : cluster_scan_cursor(0));
      reply.array(0);
      break;
    case CommandForm::kKeys: reply.array(0); break;
    case CommandForm::kRandomKey: reply.null(); break;
    case CommandForm::kKeyCount: reply.integer(0); break;
    default: reply.ok();
  }
  return bytes;
}

}  // namespace cairn::server
