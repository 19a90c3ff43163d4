#include "server/transfer/live/source_sentinels.h"

#include <fmt/format.h>

#include <algorithm>
#include <ranges>

namespace cairn::server::transfer {
namespace {
// Each sentinel subscribes to this channel on every server that it monitors, and publishes there every 2 s.
constexpr std::string_view kHelloChannel = "__sentinel__:hello";
constexpr Duration kHelloWait = 6 * kSecond;

// Fails with kUnsupported if the server does not tell.
Result<bool> is_monitored_by_sentinel(SourceClient& server) {
  const auto subscribers = server.call_and_flatten_reply({"PUBSUB", "NUMSUB", kHelloChannel});
  if (subscribers) return subscribers->back() != "0";
  if (subscribers.error().code == ErrorCode::kUnsupported &&
      server.info("stats").value_or("").contains("\npubsub_channels:0\r"))
    return false;
  return subscribers.error();
}

// An import is listed as a replica too, but has no port.
bool lists_promotable_replica(std::string_view replication) {
  return std::ranges::any_of(std::views::split(replication, '\n'), [](const auto& part) {
    const std::string_view line(part);
    return line.starts_with("slave") && parse_number_after_label(line, ",port=") != 0;
  });
}

// Returns the address of the master that the next sentinel announces. The connection is of no other use afterwards.
Result<std::string> await_announced_master(SourceClient& server, const Clock& clock) {
  constexpr size_t kHostField = 5, kPortField = 6;
  if (const auto subscribed = server.call_and_flatten_reply({"SUBSCRIBE", kHelloChannel}); !subscribed)
    return with_context(subscribed.error(), fmt::format("the user needs +subscribe and &{}", kHelloChannel));
  const Instant deadline = clock.now() + kHelloWait;
  for (size_t length = 0; reply_length(server.received(), length) == ReplyState::kIncomplete;) {
    if (clock.now() >= deadline)
      return server.failure(ErrorCode::kUnavailable,
                            "no message of a sentinel arrives, as happens during CLIENT PAUSE");
    CAIRN_TRY_VOID(server.read_more_into_buffer());
  }
  CAIRN_TRY(const std::string_view reply, server.receive_error_or_last_reply());
  CAIRN_TRY(const std::vector<std::string> message, flatten_reply(reply));
  std::vector<std::string_view> fields;
  if (!message.empty()) {
    for (const auto field : std::views::split(message.back(), ',')) fields.emplace_back(field);
  }
  if (fields.size() <= kPortField) return server.unexpected_reply_error("SUBSCRIBE", reply);
  return fmt::format(fmt::runtime(fields[kHostField].contains(':') ? "[{}]:{}" : "{}:{}"), fields[kHostField],
                     fields[kPortField]);
}
}  // namespace

Result<void> check_pause_causes_no_failover(SourceClient& master) {
  Result<bool> monitored = is_monitored_by_sentinel(master);
  if (monitored) {
    if (!*monitored) return {};
    return master.failure(ErrorCode::kUnsupported,
                          "Sentinel monitors it, and would answer the pause by promoting a replica, whose writes would "
                          "be lost. Send SENTINEL REMOVE to every sentinel just before the switch. Or stop the "
                          "applications' writes yourself, and add --pause 0");
  }
  if (monitored.error().code != ErrorCode::kUnsupported) return monitored.error();
  CAIRN_TRY(const std::string replication, master.info("replication"));
  if (!lists_promotable_replica(replication)) return {};
  monitored.error().message +=
      ". So it is unknown whether Sentinel would answer the pause by promoting a replica. Allow PUBSUB NUMSUB. Or stop "
      "the applications' writes yourself, and add --pause 0";
  return monitored.error();
}

Result<void> check_server_is_current(const SourceAccess& access, const std::string& address, const Clock& clock) {
  CAIRN_TRY(SourceClient server, SourceClient::connect_and_log_in(access, address));
  CAIRN_TRY(const std::string replication, server.info("replication"));
  if (replication.contains("master_link_status:down"))
    return server.failure(ErrorCode::kUnavailable, "it is a replica without a link to its master, so it may lack keys");
  if (!replication.contains("role:master")) return {};
  const Result<bool> monitored = is_monitored_by_sentinel(server);
  if (!monitored && monitored.error().code != ErrorCode::kUnsupported) return monitored.error();
  if (!monitored.value_or(false)) return {};
  Result<std::string> master = await_announced_master(server, clock);
  if (!master) {
    master.error().message += ". Sentinel monitors this server, and may have promoted another one";
    return master.error();
  }
  // The two addresses may be names of one server. A master that was replaced has lost its replicas to the new one.
  if (*master == address || lists_promotable_replica(replication)) return {};
  return server.failure(ErrorCode::kUnavailable, fmt::format("Sentinel names {} as the master. Give that address to "
                                                             "--from",
                                                             quote_and_truncate_name(*master)));
}

}  // namespace cairn::server::transfer
