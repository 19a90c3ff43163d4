#include "server/transfer/live/source_definitions.h"

#include "server/resp/reply_parser.h"

namespace cairn::server::transfer {
namespace {
// Returns the elements of an array, each as a whole reply.
std::vector<std::string_view> split_array_reply(std::string_view reply) {
  std::vector<std::string_view> elements;
  ReplyHead head;
  if (read_reply_head(reply, head) != ReplyState::kComplete) return elements;
  reply.remove_prefix(head.bytes);
  for (size_t length = 0; reply_length(reply, length) == ReplyState::kComplete; reply.remove_prefix(length))
    elements.push_back(reply.substr(0, length));
  return elements;
}

// `info` is a reply to TS.INFO. A rule has a destination, a bucket, an aggregator and, since RedisTimeSeries 1.8, an
// alignment. False: the reply has another form.
bool append_rule_commands(const std::string& key, std::string_view info,
                          std::vector<std::vector<std::string>>& commands) {
  const std::vector<std::string_view> pairs = split_array_reply(info);
  for (size_t at = 0; at + 1 < pairs.size(); at += 2) {
    if (!pairs[at].ends_with("\nrules\r\n") && pairs[at] != "+rules\r\n") continue;
    for (const std::string_view rule : split_array_reply(pairs[at + 1])) {
      const std::vector<std::string> words = flatten_reply(rule).value_or(std::vector<std::string>());
      if (words.size() != 3 && words.size() != 4) return false;
      // With SINCE, the bucket that is open in the source also gets the samples that it has already.
      commands.push_back({"TS.CREATERULE", key, words[0], "AGGREGATION", words[2], words[1],
                          words.size() == 4 ? words[3] : "0", "SINCE", "0"});
    }
    return true;
  }
  return false;
}
}  // namespace

Result<std::vector<std::string>> fetch_index_names(SourceClient& client, uint64_t database) {
  if (database != 0) {
    // The search module of Redis indexes only database 0, but lists those indexes in every database.
    CAIRN_TRY(const std::string server, client.info("server"));
    if (!server.contains("valkey_version:") && !server.contains("cairn_version:")) return std::vector<std::string>();
  }
  CAIRN_TRY(const std::string reply, client.call_for_raw_reply({"FT._LIST"}));
  if (reply.starts_with('*')) return flatten_reply(reply);
  // ERR says that no client can run the command, unlike NOPERM. It may have been renamed, though.
  if (reply.starts_with("-ERR") && !client.info("modules").value_or("").contains("name=search,"))
    return std::vector<std::string>();
  return client.unexpected_reply_error("FT._LIST", reply);
}

Result<std::vector<std::vector<std::string>>> fetch_rules_of_series(SourceClient& client,
                                                                    std::span<const std::string> keys) {
  std::vector<std::vector<std::string>> commands;
  if (keys.empty()) return commands;
  Request request;
  for (const std::string& key : keys) request.add_command({"TS.INFO", key});
  CAIRN_TRY_VOID(client.send(request.bytes));
  Result<void> shown;
  for (const std::string& key : keys) {  // All replies are read, so that the connection stays usable.
    CAIRN_TRY(const std::string_view info, client.receive_error_or_last_reply());
    const bool has_expired = info.starts_with('-') && info.contains("key does not exist");
    if (shown && !has_expired && !append_rule_commands(key, info, commands))
      shown = client.unexpected_reply_error("TS.INFO", info);
  }
  CAIRN_TRY_VOID(shown);
  return commands;
}

}  // namespace cairn::server::transfer
