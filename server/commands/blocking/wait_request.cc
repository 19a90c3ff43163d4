#include "server/commands/blocking/wait_request.h"

#include "server/commands/collection/wait.h"
#include "server/commands/key_access.h"
#include "server/resp/number.h"

namespace cairn::server {

std::string_view CopyRequest::parse(Argv argv) {
  with_local = argv.size() == 4;
  int64_t local = 0;
  if (with_local && !parse_integer(argv[1], local)) return kNotAnInteger;
  if (local < 0 || local > 1) return "ERR value is out of range, value must between 0 and 1";
  needs_local = local == 1;
  const bool number = parse_integer(argv[argv.size() - 2], followers);
  if (with_local && (!number || followers < 0)) return "ERR value is out of range, must be positive";
  return number ? parse_timeout_ms(argv.back(), timeout_ms) : kNotAnInteger;
}

void CopyRequest::answer(int64_t acked_replicas, RespWriter& reply, bool on_own_disk) const {
  if (with_local) {
    reply.array(2);
    reply.integer(on_own_disk ? 1 : 0);
  }
  reply.integer(acked_replicas);
}

}  // namespace cairn::server
