// Commands that block their connection. They begin when all earlier ones are answered, and later ones wait for them.
#include <algorithm>

#include "consensus/protocol.h"
#include "server/commands/blocking/wait.h"
#include "server/commands/key_access.h"
#include "server/resp/number.h"
#include "server/session/session.h"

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

void CopyRequest::answer(int64_t reached, RespWriter& reply, bool on_own_disk) const {
  if (with_local) {
    reply.array(2);
    reply.integer(on_own_disk ? 1 : 0);
  }
  reply.integer(reached);
}

bool Session::blocks(const CommandSpec& spec, Argv argv) {
  return spec.session == SessionCommand::kWait ? CopyRequest().parse(argv).empty() : wait_of(spec, argv).has_value();
}

void Session::execute_blocking(const CommandSpec& spec, Argv argv) {
  const bool for_copies = spec.session == SessionCommand::kWait;
  const auto place = place_of_keys(spec, argv);
  if (!place) return refuse_apart(spec, argv);
  if ((!for_copies && redirected(spec, *place)) || !run_alone(spec, argv)) return;
  const uint64_t sequence = replies_.open(bytes_of(argv));
  answered_later({&spec, nullptr, argv, nullptr}, sequence);
  blocked_ = true;
  std::string text;
  RespWriter reply(text, client_.proto);
  if (for_copies) {
    CopyRequest request{.certain = sink_.certain_followers(written_)};
    request.parse(argv);
    if (std::ranges::any_of(written_.others(), [](KeyspaceId id) { return consensus::is_convergent(id); })) {
      reply.error("ERR this connection has written to a keyspace without one leader; ask for copies with CAIRN.WITH");
    } else if (!sink_.await_copies(request, written_, {client_.id, sequence})) {
      request.answer(request.certain, reply);
    }
  } else {
    written_.add(*place);
    sink_.execute(spec, argv, *place, slot_for(spec, sequence), client_.proto, reply);
  }
  if (!text.empty()) deliver(sequence, text);
  if (client_ended_ || !may_block_) stop_blocking();
}

void Session::stop_blocking() {
  may_block_ = false;
  if (blocked_) sink_.unblock(client_.id, client_ended_ ? Unblock::kClosed : Unblock::kTimeout);
}

// The time that it waited is neither slow nor idle.
void Session::unblocked(const CommandTrace& trace, std::string_view reply) {
  blocked_ = false;
  last_input_ = sink_.now();
  if (reply.starts_with('-') && reply.substr(1).starts_with(kClientClosed))
    client_.closing = true;  // what it sent next counted on an element
  account(trace, reply, 0);
}

}  // namespace cairn::server
