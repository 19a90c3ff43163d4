#include "server/cluster/clients/blocked_across.h"

#include "server/cluster/clients/blocked_clients.h"
#include "server/cluster/state/node_state.h"
#include "server/cluster/transactions/transactions.h"
#include "server/commands/transaction.h"

namespace cairn::server {

void BlockedAcross::add(const CommandCall& call, Instant deadline, bool waited) {
  const Wait wait = wait_of(*call.spec, call.argv).value_or(Wait());
  const uint64_t session = call.target.id, arrival = ++last_arrival_;
  Blocked& blocked = blocked_[session] = {arrival,
                                          {call.argv.begin(), call.argv.end()},
                                          {wait.keys.begin(), wait.keys.end()},
                                          {&kAttemptCommand, {}, call.place, call.proto, call.target},
                                          wait.takes(),
                                          waited ? 1U : 0U};
  if (deadline != kNever) {
    blocked.timer = loop_.run_after(deadline - std::min(deadline, loop_.now()), [this, session, arrival] {
      if (!blocked_.contains(session) || blocked_.at(session).arrival != arrival) return;
      blocked_.at(session).timer.reset();
      unblock(session, Unblock::kTimeout);
    });
  }
  look(session);
}

void BlockedAcross::look(uint64_t session) {
  Blocked& blocked = blocked_.at(session);
  blocked.looking = true;
  ++blocked.looks;
  const std::string ticket = Ticket{.client = {}, .waited = blocked.looks > 1}.encode();
  std::vector<std::string_view> argv{kAttemptCommand.name, ticket};
  argv.insert(argv.end(), blocked.words.begin(), blocked.words.end());
  CommandCall call = blocked.call;
  call.argv = argv;
  // A client that has closed its side still gets what is there at first.
  const auto is_wanted = [this, session] {
    return blocked_.at(session).looks == 1 || blocked_.at(session).over != Unblock::kClosed;
  };
  transactions_.submit(
      {.command = OwnedCommand(call),
       .done = [this, session](std::string_view reply, GatheredRows* rows) { looked(session, reply, rows); },
       .is_wanted = is_wanted,
       .only_reads = !blocked.takes,
       .watches = true});
}

void BlockedAcross::looked(uint64_t session, std::string_view reply, GatheredRows* rows) {
  Blocked& blocked = blocked_.at(session);
  blocked.looking = false;
  if (reply.starts_with(verdict_text(Verdict::kReply))) return finish(session, reply.substr(1));
  if (rows == nullptr || reply.starts_with('-')) return finish(session, reply);
  if (blocked.over) return end_wait(session);
  if (std::vector<std::string_view> ids;
      reply.starts_with(verdict_text(Verdict::kIds)) && read_words(reply.substr(1), ids))
    std::ranges::copy_backward(ids, blocked.words.end());
  listen(blocked, *rows);
}

void BlockedAcross::listen(const Blocked& blocked, GatheredRows& rows) {
  std::map<size_t, std::pair<std::string, std::string>> marks;  // by share, behind one of its keys
  for (const std::string& name : blocked.keys) {
    const GatheredRows::Key& key = rows.want(name);
    const std::string mark = WatchMark{key.moment}.encode();
    append_words(marks.try_emplace(key.share, name, "").first->second.second,
                 std::array<std::string_view, 2>{name, mark});
  }
  const uint64_t session = blocked.call.target.id;
  const StepSender sender = transactions_.sender_for(blocked.call.place.keyspace);
  for (const auto& [share, of_range] : marks) {
    std::string client;  // two shares may have become one range since
    ClientId{node_.identity.node, node_.identity.incarnation.value, session}.encode(client);
    put_varint(client, share);
    const auto ring = [this, session, arrival = blocked.arrival, looks = blocked.looks, sender, client,
                       key = of_range.first](std::string_view reply) {
      if (!rung(session, arrival, looks, reply) && reply == kKeyReserved)
        sender.send(kListenStep, key, {client, {}, {}, {}});
    };
    sender.send(kListenStep, of_range.first, {client, {}, of_range.second, {}}, ring);
  }
}

// Those of one turn look in the order in which they have blocked.
bool BlockedAcross::rung(uint64_t session, uint64_t arrival, uint64_t looks, std::string_view reply) {
  const auto found = blocked_.find(session);
  if (found == blocked_.end() || found->second.arrival != arrival) return false;
  if (found->second.looks != looks || found->second.over) return rung_.contains(arrival);
  if (reply.starts_with('-')) {
    finish(session, reply);
    return false;
  }
  ++found->second.looks;  // other bells come too late
  if (rung_.empty()) {
    loop_.run_later([this] {
      for (const auto& [place, client] : std::exchange(rung_, {})) {
        if (blocked_.contains(client) && blocked_.at(client).arrival == place && !blocked_.at(client).over)
          look(client);
      }
    });
  }
  rung_[arrival] = session;
  return true;
}

// In the next turn: another connection's command may be running.
bool BlockedAcross::unblock(uint64_t session, Unblock reason) {
  const auto found = blocked_.find(session);
  if (found == blocked_.end()) return false;
  Blocked& blocked = found->second;
  const bool waits = !blocked.over;
  if (waits || reason == Unblock::kClosed) blocked.over = reason;
  loop_.run_later([this, session, arrival = blocked.arrival] {
    if (blocked_.contains(session) && blocked_.at(session).arrival == arrival && !blocked_.at(session).looking)
      end_wait(session);
  });
  return waits;
}

void BlockedAcross::end_wait(uint64_t session) {
  const Blocked& blocked = blocked_.at(session);
  std::string text;
  RespWriter reply(text, blocked.call.proto);
  blocked.over == Unblock::kTimeout ? reply.null_array()
                                    : reply.error(blocked.over == Unblock::kError ? kUnblocked : kClientClosed);
  finish(session, text);
}

void BlockedAcross::finish(uint64_t session, std::string_view reply) {
  const Blocked blocked = std::move(blocked_.extract(session).mapped());
  if (blocked.timer) loop_.cancel(*blocked.timer);
  range_router_.deliver(blocked.call.target, reply);
}

}  // namespace cairn::server
