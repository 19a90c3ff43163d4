#include "server/commands/expire_due.h"

#include "server/commands/field_expiries.h"
#include "server/commands/key_access.h"

namespace cairn::server {
namespace {
EvalStatus expire_due(EvalContext& ctx, Argv argv) {
  bool needs_rows = false;
  const size_t fields_each = 1 + kFieldsExpiredAtOnce / (argv.size() - 1);  // a hash with more stays due
  for (const std::string_view user_key : argv.subspan(1)) {
    needs_rows = KeyAccess(ctx, user_key).load_expiring(fields_each) == KeyState::kNeedsRows || needs_rows;
  }
  if (needs_rows) return EvalStatus::kNeedsRows;
  return answer_ok(ctx);
}
}  // namespace

const CommandSpec kExpireDueCommand = internal_command("\001EXPIREDUE", -2, kWrite, &expire_due, true);

}  // namespace cairn::server
