#include "server/cli/lab/bench/fault_probes.h"

#include <algorithm>
#include <array>
#include <utility>

namespace cairn::server {
namespace {

constexpr Duration kWitnessPause = 10 * kMillisecond;  // The pause after each write.

FaultSide other_side(FaultSide side) { return side == FaultSide::kStruck ? FaultSide::kSpared : FaultSide::kStruck; }
bool is_non_nil_bulk_reply(const ReplyHead& reply) { return reply.type == '$' && reply.number >= 0; }

}  // namespace

FaultProbes::Side::Side(LabCluster& rig, const RigNode& node, unsigned keyspace)
    : writer(rig.context(), node.place.client, keyspace), reader(rig.context(), node.place.client, keyspace) {}

FaultProbes::FaultProbes(LabCluster& rig, Places places)
    : rig_(rig),
      places_(std::move(places)),
      struck_(rig, *places_.struck, places_.keyspace),
      spared_(rig, *places_.spared, places_.keyspace),
      latecomer_(rig.context(), places_.spared->place.client, places_.keyspace),
      auditor_(rig.context(), places_.spared->place.client, places_.keyspace) {}

bool FaultProbes::is_any_probe_connecting() const {
  const std::array all{&struck_.writer, &struck_.reader, &spared_.writer, &spared_.reader, &latecomer_, &auditor_};
  return std::ranges::any_of(all, &BenchConnection::is_awaiting_select_reply);
}

std::string FaultProbes::spared_node_connection_error() const {
  for (const BenchConnection* connection : {&spared_.writer, &spared_.reader, &latecomer_, &auditor_}) {
    if (!connection->failure_reason().empty()) return connection->failure_reason();
  }
  return "";
}

void FaultProbes::start_probe_writers() {
  for (const FaultSide side : {FaultSide::kStruck, FaultSide::kSpared})
    write_probe_keys_repeatedly(side, at(side).writer);
}

void FaultProbes::write_probe_keys_repeatedly(FaultSide side, BenchConnection& connection) {
  if (stopped_ || !connection.failure_reason().empty()) return;
  const size_t number = history_.begin_write(side, rig_.now());
  ++unanswered_;
  connection.send({"SET", key_of(number), "x"}, [this, side, number, &connection](const ReplyHead& reply) {
    --unanswered_;
    if (reply.type == '+') {
      history_.acknowledge(number, rig_.now());
      at(other_side(side)).unread = number;
      read_back_latest_write(at(other_side(side)));
    }
    connection.run_after(kWitnessPause, [this, side, &connection] { write_probe_keys_repeatedly(side, connection); });
  });
}

void FaultProbes::read_back_latest_write(Side& side) {
  if (stopped_ || side.reading || !side.unread) return;
  const size_t number = *side.unread;
  side.unread.reset();
  side.reading = true;
  side.reader.send({"GET", key_of(number)}, [this, &side, number, began = rig_.now()](const ReplyHead& reply) {
    if (reply.type != '-') history_.read(number, began, is_non_nil_bulk_reply(reply));
    side.reading = false;
    read_back_latest_write(side);
  });
}

void FaultProbes::verify_acknowledged_writes() {
  for (const size_t number : history_.acknowledged_write_numbers()) {
    ++unanswered_;
    verify_write(number);
  }
}

void FaultProbes::verify_write(size_t write) {
  auditor_.send({"CAIRN.WITH", "ALL", "GET", key_of(write)}, [this, write](const ReplyHead& reply) {
    if (reply.type != '-') {
      if (!is_non_nil_bulk_reply(reply)) history_.miss_at_end(write);
      --unanswered_;
      return;
    }
    to_audit_again_.push_back(write);
    auditor_.run_after(kWitnessPause, [this] {
      for (const size_t number : std::exchange(to_audit_again_, {})) verify_write(number);
    });
  });
}

}  // namespace cairn::server
