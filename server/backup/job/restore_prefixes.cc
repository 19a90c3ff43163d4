#include "server/backup/job/restore_prefixes.h"

#include <fmt/format.h>

namespace cairn::server::backup {

Result<void> LaterRuleCheck::take_key_piece(const transfer::Piece& piece) {
  for (const LaterRule& rule : rules_) {
    if (piece.key.database != database_ || !piece.key.name.starts_with(rule.prefix)) continue;
    const std::string key = sharding::quoted(piece.key.name), prefix = sharding::quoted(rule.prefix);
    return Error{
        ErrorCode::kInvalidArgument,
        rule.taker.empty()
            ? fmt::format("it has the key {}, and its keyspace has given up the prefix {} since. Delete that "
                          "keyspace first, or restore with --keyspace and --as",
                          key, prefix)
            : fmt::format("it has the key {}, and a later rule gives the prefix {} to keyspace {}. Move it back "
                          "with `cairnd keyspace move-prefix`, or restore with --keyspace and --as",
                          key, prefix, rule.taker)};
  }
  return {};
}

Result<void> delete_keys_with_prefix(transfer::Target& target, uint64_t database, std::string_view prefix) {
  std::string pattern;
  for (const char byte : prefix) pattern += {'\\', byte};
  pattern += '*';
  std::string cursor = "0";
  do {
    CAIRN_TRY(const std::string page,
              target.send_and_await_reply(database, {"SCAN", cursor, "MATCH", pattern, "COUNT", "10000"}));
    CAIRN_TRY(const std::vector<std::string> words, transfer::flatten_reply(page));
    if (words.empty()) return Error{ErrorCode::kUnsupported, "the answer to SCAN has no cursor"};
    cursor = words.front();
    for (const std::string& key : std::span(words).subspan(1)) {
      transfer::Request deletion;
      deletion.add_command({"DEL", key});
      deletion.done = [](std::string_view reply, bool /*repeated*/) -> Result<void> {
        CAIRN_TRY_VOID(transfer::flatten_reply(reply));
        return {};
      };
      CAIRN_TRY_VOID(target.send(database, std::move(deletion)));
    }
  } while (cursor != "0");
  return target.wait_for_all_replies();
}

}  // namespace cairn::server::backup
