#include "server/cli/lab/bench/set_load_generator.h"

#include <fmt/format.h>

#include <algorithm>

#include "server/cli/lab/rules/figure_table.h"

namespace cairn::server {

SetLoadGenerator::SetLoadGenerator(BenchCluster& cluster, std::string_view keyspace, uint64_t seed)
    : cluster_(cluster), keyspace_(keyspace), random_(seed) {}

Result<void> SetLoadGenerator::connect() {
  LabCluster& rig = cluster_.rig();
  for (unsigned i = 0; i < kBenchClients; ++i)
    clients_.emplace_back(rig.context(), rig.nodes()[i % rig.nodes().size()].place.client,
                          cluster_.database_number_of(keyspace_));
  const auto selecting = [](const Client& client) { return client.connection.is_awaiting_select_reply(); };
  CAIRN_TRY_VOID(cluster_.wait_for([&] { return std::ranges::none_of(clients_, selecting); }, "connections"));
  return check_connections();
}

Result<void> SetLoadGenerator::check_connections() const {
  for (const Client& client : clients_) {
    if (!client.connection.failure_reason().empty())
      return Error{ErrorCode::kUnavailable,
                   fmt::format("a client of {}: {}", keyspace_, client.connection.failure_reason())};
  }
  return {};
}

void SetLoadGenerator::start(Duration time, double rate) {
  began_ = cluster_.rig().now();
  end_ = began_ + time;
  interval_ = rate > 0 ? static_cast<Duration>(kBenchClients * static_cast<double>(kSecond) / rate) : 0;
  send_random_set(clients_.front(), began_);  // At least one SET is sent, however short the run is.
  clients_.front().due = began_;
  for (size_t i = 1; i < clients_.size(); ++i) {
    clients_[i].due = began_ + i * interval_ / clients_.size();
    interval_ == 0 ? send_random_set(clients_[i], began_) : schedule_next_request(clients_[i]);
  }
}

void SetLoadGenerator::schedule_next_request(Client& client) {
  const Instant now = cluster_.rig().now();
  const Instant due = interval_ == 0 ? now : client.due;
  client.done = std::max(due, now) >= end_;
  if (client.done) return;
  if (due <= now) return send_random_set(client, due);
  client.connection.run_after(due - now, [this, &client, due] { send_random_set(client, due); });
}

void SetLoadGenerator::send_random_set(Client& client, Instant since) {
  constexpr uint64_t kKeys = 100'000;
  static const std::string value(kBenchValueBytes, 'x');
  client.connection.send({"SET", fmt::format("key:{:012}", random_.below(kKeys)), value},
                         [this, &client, since](const ReplyHead& reply) {
                           client.last_reply = cluster_.rig().now();
                           if (reply.type == '-') {
                             ++errors_;
                             last_error_ = reply.text;
                           } else {
                             ++client.sets;
                             times_ms_.push_back(in_ms(client.last_reply - since));
                           }
                           client.due += interval_;
                           schedule_next_request(client);
                         });
}

Result<SetFigures> SetLoadGenerator::await_replies_and_summarize() {
  const auto is_over = [](const Client& client) { return client.done || !client.connection.failure_reason().empty(); };
  CAIRN_TRY_VOID(cluster_.wait_for([&] { return std::ranges::all_of(clients_, is_over); },
                                   fmt::format("replies from {}", keyspace_), end_ - began_ + kBenchPatience));
  CAIRN_TRY_VOID(check_connections());
  if (times_ms_.empty())
    return Error{ErrorCode::kUnavailable, fmt::format("{} has taken no write: {}", keyspace_, last_error_)};
  SetFigures figures{.sets = static_cast<double>(times_ms_.size()),
                     .errors = static_cast<double>(errors_),
                     .p50_ms = quantile_of(times_ms_, 0.5),
                     .p99_ms = quantile_of(times_ms_, 0.99)};
  // Each client's rate uses its own elapsed time, because over slow links the last replies come long after the end.
  for (const Client& client : clients_) {
    if (client.sets > 0)
      figures.per_second += 1000 * static_cast<double>(client.sets) / in_ms(client.last_reply - began_);
  }
  return figures;
}

}  // namespace cairn::server
