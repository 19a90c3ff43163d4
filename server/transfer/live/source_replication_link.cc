#include "server/transfer/live/source_replication_link.h"

#include <fmt/format.h>

#include <sstream>

namespace cairn::server::transfer {

SourceReplicationLink::SourceReplicationLink(const SourceAccess& access, std::vector<std::string> addresses,
                                             ReplicationSpool& spool, const Clock& clock)
    : access_(access),
      addresses_(std::move(addresses)),
      spool_(spool),
      clock_(clock),
      thread_([this](const std::stop_token& stop) { replicate_with_reconnects(stop); }) {}

void SourceReplicationLink::replicate_with_reconnects(const std::stop_token& stop) {
  Instant last_good = clock_.now();
  for (size_t turn = 0; !stop.stop_requested();
       std::this_thread::sleep_for(std::chrono::milliseconds(SourceClient::kPollMs))) {
    auto client = SourceClient::connect_and_log_in(access_, addresses_[turn % addresses_.size()], stop);
    outcome_ = client ? handshake_and_psync(*client) : client.error();
    if (outcome_) outcome_ = spool_commands_and_send_acks(*client);
    if (connected_.exchange(false)) {
      last_good = clock_.now();
    } else {
      ++turn;
    }
    if (outcome_.error().code != ErrorCode::kUnavailable || clock_.now() - last_good >= access_.patience_s * kSecond)
      break;
  }
  ended_ = true;
}

Result<void> SourceReplicationLink::handshake_and_psync(SourceClient& client) {
  // Valkey sends its own format only to a replica that names such a version. Old servers know neither.
  CAIRN_TRY_VOID(client.call_for_raw_reply({"REPLCONF", "capa", "eof", "capa", "psync2"}));
  CAIRN_TRY_VOID(client.call_for_raw_reply({"REPLCONF", "version", "9.0.0"}));
  const ReplicationSpool::State state = spool_.state();
  const bool goes_on = !state.history.empty();
  CAIRN_TRY_VOID(client.send(Request()
                                 .add_command({"PSYNC", goes_on ? state.history : "?",
                                               goes_on ? std::to_string(state.at_source(spool_.size()) + 1) : "-1"})
                                 .bytes));
  CAIRN_TRY(const std::string line, client.read_line());
  std::string verdict, history;
  uint64_t offset = 0;
  std::istringstream(line) >> verdict >> history >> offset;
  if (verdict == "+CONTINUE" && goes_on) return history.empty() ? Result<void>() : spool_.set_replication_id(history);
  if (verdict != "+FULLRESYNC" || history.empty()) {
    Error refusal = client.unexpected_reply_error("PSYNC", line);
    if (refusal.code == ErrorCode::kUnsupported) refusal.message += ". --scan needs no PSYNC";
    return refusal;
  }
  if (goes_on) return Error{ErrorCode::kNotFound, "the source's backlog no longer has the commands that are missing"};
  CAIRN_TRY_VOID(spool_.truncate_for_new_run(state.run));
  CAIRN_TRY_VOID(receive_rdb_into_spool(client));
  return spool_.mark_rdb_complete(history, offset);
}

// Receives the RDB file, which either has its length in front or ends with a marker. After a marker, the source sends
// commands only once it has an acknowledgement.
Result<void> SourceReplicationLink::receive_rdb_into_spool(SourceClient& client) {
  CAIRN_TRY(const std::string head, client.read_line());
  const std::string mark = head.starts_with("$EOF:") ? head.substr(5) : "";
  uint64_t left = mark.empty() ? parse_number_after_label(head, "$") : UINT64_MAX;
  if (!head.starts_with('$') || left == 0) return client.unexpected_reply_error("PSYNC", head);
  for (std::string& bytes = client.received();;) {
    const bool marked = !mark.empty() && bytes.ends_with(mark);
    const size_t taken = std::min<uint64_t>(left, bytes.size() - std::min(bytes.size(), mark.size()));
    CAIRN_TRY_VOID(spool_.append(std::string_view(bytes).substr(0, taken)));
    bytes.erase(0, marked ? bytes.size() : taken);
    if (marked || (left -= taken) == 0) return {};
    CAIRN_TRY_VOID(client.read_more_into_buffer());
  }
}

// Acknowledges only what the cluster has applied, so that INFO and WAIT on the source show the import's real progress.
Result<void> SourceReplicationLink::spool_commands_and_send_acks(SourceClient& client) {
  connected_ = true;
  for (Instant next = 0;;) {
    CAIRN_TRY_VOID(spool_.append(client.received()));
    client.received().clear();
    if (const Instant now = clock_.now(); now >= next) {
      next = now + SourceClient::kPollMs * kMillisecond / 2;
      const ReplicationSpool::State state = spool_.state();
      CAIRN_TRY_VOID(client.send(
          Request().add_command({"REPLCONF", "ACK", std::to_string(state.at_source(state.applied.offset))}).bytes));
    }
    CAIRN_TRY_VOID(client.read_more_into_buffer());
  }
}

}  // namespace cairn::server::transfer
