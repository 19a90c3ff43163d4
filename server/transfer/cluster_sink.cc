#include "server/transfer/cluster_sink.h"

#include <fmt/format.h>

#include "server/commands/dump/rdb_value.h"
#include "server/commands/sorted_set/sorted_set_rows.h"
#include "server/resp/error_texts.h"
#include "server/transfer/definitions.h"

namespace cairn::server::transfer {
namespace {
bool is_sent_with_rpush(const Piece& piece) {
  return piece.value.type == ValueType::kList || piece.value.type == ValueType::kJson;
}

// SETBIT gives the bitmap its length without storing its zeros. SETRANGE could not make it longer than 32 MiB.
std::vector<Request> commands_for_bitmap(const Piece& piece) {
  const rdb::Value& value = piece.value;
  std::vector<Request> out;
  if (piece.first())
    out.emplace_back().add_command({"SETBIT", piece.key.name, std::to_string(8 * value.bitmap_bytes - 1), "0"});
  for (size_t i = 0; i < value.items.size(); ++i)
    out.emplace_back().add_command({"SETRANGE", piece.key.name, std::to_string(value.offsets[i]), value.items[i]});
  return out;
}
}  // namespace

std::vector<Request> write_commands_for_piece(const Piece& piece) {
  const rdb::Value& value = piece.value;
  const std::string& key = piece.key.name;
  std::vector<Request> out;
  std::vector<std::string> scored;
  size_t at = 0;
  switch (value.type) {
    case ValueType::kString:
      if (value.bitmap_bytes != 0) return commands_for_bitmap(piece);
      out.emplace_back().add_command({"SET", key}, value.items);
      break;
    case ValueType::kJson:
    case ValueType::kList: out.emplace_back().add_command({"RPUSH", key}, value.items); break;
    case ValueType::kSet: out.emplace_back().add_command({"SADD", key}, value.items); break;
    case ValueType::kSortedSet:
      for (size_t i = 0; i < value.items.size(); ++i)
        scored.insert(scored.end(), {score_text(value.scores[i]), value.items[i]});
      out.emplace_back().add_command({"ZADD", key}, scored);
      break;
    case ValueType::kHash:
      out.emplace_back().add_command({"HSET", key}, value.items);
      for (size_t i = 0; i < value.expiries.size(); ++i) {
        if (value.expiries[i] == 0) continue;
        out.emplace_back().add_command(
            {"HPEXPIREAT", key, std::to_string(value.expiries[i]), "FIELDS", "1", value.items[2 * i]});
      }
      break;
    case ValueType::kStream:
      for (const auto& [id, items] : value.entries) {
        const auto fields = std::span(value.items).subspan(std::exchange(at, at + items), items);
        out.emplace_back().add_command({"XADD", key, id.text()}, fields);
      }
      break;
    case ValueType::kBloom:
    case ValueType::kSeries:
      out.emplace_back().add_command({"RESTORE", key, "0", rdb::payload_for_appending_blocks(value), "REPLACE"});
      break;
  }
  return out;
}

std::vector<Request> stream_metadata_requests(const Piece& piece, const Plan& plan) {
  const rdb::Value& value = piece.value;
  const std::string& key = piece.key.name;
  std::vector<Request> out;
  if (value.type != ValueType::kStream || !piece.last) return out;
  if (plan.groups.contains(piece.key.offset)) {
    out.emplace_back().add_command({"XSETID", key, value.last_id.text(), "ENTRIESADDED", std::to_string(value.added),
                                    "MAXDELETEDID", value.highest_deleted.text()});
    return out;
  }
  for (const std::string& payload : rdb::stream_metadata_restore_payloads(value, plan.piece_bytes))
    out.emplace_back().add_command({"RESTORE", key, "0", payload, "REPLACE"});
  return out;
}

std::vector<std::string> make_json_finalize_command(const Piece& last, std::string_view expire_ms) {
  return {"RESTORE", last.key.name, std::string(expire_ms), rdb::payload_for_joining_json_parts(last.elements_so_far()),
          "ABSTTL",  "REPLACE"};
}

Result<void> ClusterSink::take_key_piece(const Piece& piece) {
  const uint64_t* database = plan_.target_database_for(piece.key);
  if (database == nullptr) return {};
  if (!piece.whole.empty()) return restore_small_key(*database, piece);
  CAIRN_TRY_VOID(target_.wait_for_all_replies());  // so that the errors below are those of this key
  const Result<void> done = write_piece_of_large_key(*database, piece);
  return done ? done : with_context(done.error(), piece.key.describe_with_location());
}

Result<void> ClusterSink::take_definition(const Command& definition) {
  if (!plan_.unsupported_reason(definition).empty()) return {};  // The first pass has reported it.
  CAIRN_TRY(const std::string reply,
            target_.send_and_await_reply(plan_.databases.at(definition.database),
                                         std::move(Request().add_command({}, definition.words))));
  if (is_error(reply, kIndexExists) || is_error(reply, kAliasExists))
    plan_.warn(describe_index_or_rule(definition) + " exists in the cluster, and stays");
  return plan_.check_definition_reply(definition, reply);
}

Result<void> ClusterSink::count_existing_key_or_fail() {
  if (existing_ == Existing::kFail)
    return Error{ErrorCode::kAlreadyExists, "it exists, though it did not at the check"};
  ++counts_.kept;
  return {};
}

Result<void> ClusterSink::restore_small_key(uint64_t database, const Piece& piece) {
  static const std::vector<std::string> kReplace{"REPLACE"};
  const Key& key = piece.key;
  if (is_due(key)) {
    ++counts_.due;
    return {};
  }
  std::string payload;
  payload.reserve(piece.whole.size() + rdb::kFooterBytes);
  rdb::append_version_and_crc_footer(payload = piece.whole, piece.version);
  Request request;
  request.bytes.reserve(key.name.size() + payload.size() + 2 * kItemBytes);
  request.add_command({"RESTORE", key.name, std::to_string(key.expire_ms), payload, "ABSTTL"},
                      std::span(kReplace).first(existing_ == Existing::kReplace ? 1 : 0));
  request.done = [this, key](std::string_view reply, bool repeated) -> Result<void> {
    const bool exists = reply.starts_with("-BUSYKEY");
    if (!reply.starts_with('-') || (exists && repeated)) {
      ++counts_.written;
      return {};
    }
    const Result<void> done = exists ? count_existing_key_or_fail() : flatten_reply(reply).error();
    return done ? done : with_context(done.error(), key.describe_with_location());
  };
  return target_.send(database, std::move(request));
}

Result<std::vector<std::string>> ClusterSink::run_transaction_exactly_once(uint64_t database, const Request& commands) {
  Request all;
  all.add_command({"MULTI"}).bytes += commands.bytes;
  all.commands += commands.commands;
  all.add_command({"CAIRN.ONCE", fmt::format("{}-{}", run_, ++tokens_), "EXEC"});
  CAIRN_TRY(const std::string reply, target_.send_and_await_reply(database, std::move(all)));
  return flatten_reply(reply);
}

Result<bool> ClusterSink::begin_or_skip_large_key(uint64_t database, const Key& key) {
  CAIRN_TRY(const std::string expiry, target_.send_and_await_reply(database, {"PEXPIRETIME", key.name}));
  CAIRN_TRY_VOID(flatten_reply(expiry));
  const bool due = is_due(key);
  counts_.due += due;
  if (expiry_reply_means_key_exists(expiry) && (due || existing_ != Existing::kReplace)) {
    if (!due) CAIRN_TRY_VOID(count_existing_key_or_fail());
    return false;
  }
  Request start;
  start.add_command({"DEL", key.name});
  // No Redis command can make a deleted entry pending. So the consumer groups are restored first, in one payload.
  if (const auto groups = plan_.groups.find(key.offset); groups != plan_.groups.end() && !due)
    start.add_command({"RESTORE", key.name, kUnfinished, groups->second, "ABSTTL"});
  CAIRN_TRY_VOID(run_transaction_exactly_once(database, start));
  return !due;
}

Result<void> ClusterSink::write_elements_of_piece(uint64_t database, const Piece& piece) {
  std::vector<Request> commands = write_commands_for_piece(piece);
  commands.emplace_back().add_command({"PEXPIREAT", piece.key.name, kUnfinished});
  size_t bytes = 4 * kItemBytes;  // MULTI, the token and EXEC
  for (const Request& command : commands) bytes += command.bytes.size();
  if (bytes > plan_.command_bytes) return write_piece_without_multi(database, piece, std::move(commands));
  Request all{.commands = commands.size()};
  for (const Request& command : commands) all.bytes += command.bytes;
  CAIRN_TRY(const auto replies, run_transaction_exactly_once(database, all));
  if (is_sent_with_rpush(piece) && (replies.empty() || replies[0] != std::to_string(piece.elements_so_far())))
    return Error{ErrorCode::kInUse, "another client has changed it meanwhile"};
  return {};
}

// One element fills a whole command. Only RPUSH would do harm if it ran twice, so only that needs a token.
Result<void> ClusterSink::write_piece_without_multi(uint64_t database, const Piece& piece,
                                                    std::vector<Request> commands) {
  if (is_sent_with_rpush(piece)) {
    const std::string token = fmt::format("{}-{}", run_, ++tokens_);
    commands.front() =
        std::move(Request().add_command({"CAIRN.ONCE", token, "RPUSH", piece.key.name}, piece.value.items));
  }
  for (Request& command : commands) {
    command.done = [](std::string_view reply, bool repeated) -> Result<void> {
      const bool had_run = repeated && is_error(reply, kStreamIdTooSmall);
      return reply.starts_with('-') && !had_run ? flatten_reply(reply).error() : Result<void>();
    };
    CAIRN_TRY_VOID(target_.send(database, std::move(command)));
    CAIRN_TRY_VOID(target_.wait_for_all_replies());
  }
  return {};
}

// The command goes outside a transaction, so that it may write more than one log entry holds. If it has run before, the
// key is no list any more.
Result<void> ClusterSink::finalize_large_json_document(uint64_t database, const Piece& last) {
  Request request;
  request.add_command({}, make_json_finalize_command(last, kUnfinished)).done = [](std::string_view reply,
                                                                                   bool repeated) -> Result<void> {
    const bool had_run = repeated && reply.starts_with("-WRONGTYPE");
    return reply.starts_with('-') && !had_run ? flatten_reply(reply).error() : Result<void>();
  };
  CAIRN_TRY_VOID(target_.send(database, std::move(request)));
  return target_.wait_for_all_replies();
}

Result<void> ClusterSink::write_piece_of_large_key(uint64_t database, const Piece& piece) {
  const Key& key = piece.key;
  if (piece.first()) {
    CAIRN_TRY(writes_large_, begin_or_skip_large_key(database, key));
  }
  if (!writes_large_) return {};
  CAIRN_TRY_VOID(write_elements_of_piece(database, piece));
  if (!piece.last) return {};
  if (piece.value.type == ValueType::kJson) CAIRN_TRY_VOID(finalize_large_json_document(database, piece));
  for (Request& command : stream_metadata_requests(piece, plan_))
    CAIRN_TRY_VOID(run_transaction_exactly_once(database, command.add_command({"PEXPIREAT", key.name, kUnfinished})));
  Request end;
  key.expire_ms == 0 ? end.add_command({"PERSIST", key.name})
                     : end.add_command({"PEXPIREAT", key.name, std::to_string(key.expire_ms)});
  CAIRN_TRY_VOID(run_transaction_exactly_once(database, end));
  ++counts_.written;
  return {};
}

}  // namespace cairn::server::transfer
