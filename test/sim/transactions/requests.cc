#include "test/sim/transactions/requests.h"

#include <fmt/format.h>

namespace cairn::sim::transactions {
namespace {
// As docs/using/clients.md tells users to read a reply. EXEC answers nil if a watched key has changed.
Outcome outcome_for_client(std::string_view reply) {
  if (reply.empty() || reply.starts_with("-INDETERMINATE")) return Outcome::kUnknown;
  return reply.starts_with('-') || reply.starts_with("*-1") ? Outcome::kNotApplied : Outcome::kOk;
}
}  // namespace

std::string_view first_line(std::string_view reply) { return reply.substr(0, reply.find('\r')); }

void Requests::send(SimClient& client, const Words& command, bool writes, Done done) {
  ++sent_;
  client.ask(command, [this, writes, done = std::move(done)](std::string_view reply) {
    const Outcome outcome = outcome_for_client(reply);
    if (outcome == Outcome::kOk) ++answered_;
    if (writes && reply.empty()) ++write_errors_["no reply"];
    if (writes && reply.starts_with('-')) ++write_errors_[std::string(first_line(reply).substr(1))];
    done(outcome, reply);
  });
}

void Requests::send_exec(SimClient& client, const std::vector<Words>& commands, bool writes, Done done) {
  client.ask({"MULTI"}, [this](std::string_view reply) {
    if (reply.starts_with('-')) complain(fmt::format("MULTI was refused: {}", first_line(reply)));
  });
  for (const Words& command : commands) client.ask(command, [](std::string_view) {});
  send(client, {"EXEC"}, writes, std::move(done));
}

}  // namespace cairn::sim::transactions
