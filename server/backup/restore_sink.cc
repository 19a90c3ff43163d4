#include "server/backup/restore_sink.h"

#include <fmt/format.h>

#include <algorithm>

#include "server/commands/dump/rdb_value.h"
#include "server/commands/series/series_commands.h"
#include "server/resp/error_texts.h"
#include "server/resp/reply_parser.h"
#include "server/transfer/definitions.h"

namespace cairn::server::backup {
using transfer::Piece;
namespace {
bool has_convergent_type(const rdb::Value& value) {
  return (value.type == ValueType::kString || value.type == ValueType::kHash || value.type == ValueType::kSet) &&
         value.bitmap_bytes == 0;
}

bool has_expiring_fields(const rdb::Value& value) {
  return std::ranges::any_of(value.expiries, [](uint64_t expire_ms) { return expire_ms != 0; });
}
}  // namespace

RestoreSink::RestoreSink(transfer::Target& target, std::map<uint64_t, uint64_t> databases, bool convergent,
                         const Clock& clock, std::string run)
    : target_(target),
      route_([convergent](const transfer::Key& /*key*/) { return convergent ? Route::kConvergent : Route::kLeader; }),
      keys_(target, plan_, transfer::Existing::kReplace, clock, std::move(run)) {
  plan_.databases = std::move(databases);
  plan_.writes_due_keys = true;
}

Result<void> RestoreSink::finish_range() {
  CAIRN_TRY_VOID(target_.wait_for_all_replies());
  CAIRN_TRY_VOID(create_series_compaction_rules());
  return set_series_retentions();
}

Result<void> RestoreSink::take_key_piece(const Piece& piece) {
  const uint64_t* database = plan_.target_database_for(piece.key);
  const Route route = database != nullptr ? route_(piece.key) : Route::kSkip;
  if (route == Route::kSkip) return {};
  const rdb::Value& value = piece.value;
  const bool large = piece.whole.empty();
  if (skips_misfits_ && route == Route::kConvergent) {
    const Name name{*database, piece.key.name};
    if (name == last_skipped_) return {};
    if (!has_convergent_type(value) || has_expiring_fields(value)) {
      skipped_.add_unreadable(*database, piece.key.name);
      last_skipped_ = name;
      return {};
    }
  }
  // SET stores all zeros, where RESTORE would make a string sparse.
  const bool is_dense_string = value.type == ValueType::kString && large && value.bitmap_bytes == 0;
  if (route == Route::kConvergent || is_dense_string) return restore_with_plain_writes(*database, piece);
  if (value.type != ValueType::kSeries) return keys_.take_key_piece(piece);
  const series::Settings& settings = value.series.settings;
  if (!settings.rules.empty()) rules_[{*database, piece.key.name}] = settings.rules;
  if (settings.source) sources_[{*database, piece.key.name}] = *settings.source;
  const uint64_t retention_ms = value.series.options.retention_ms;
  const bool postpones_retention = !settings.rules.empty() && retention_ms != 0;
  if (postpones_retention) retentions_[{*database, piece.key.name}] = retention_ms;
  if (!large && !postpones_retention) return keys_.take_key_piece(piece);
  return piece.first() ? restore_first_series_piece(*database, piece) : restore_next_series_piece(*database, piece);
}

// Ignores errors for time series samples that have aged out of the retention during the restore.
Result<void> RestoreSink::send_and_check_replies(uint64_t database, const transfer::Key& key,
                                                 transfer::Request request) {
  request.done = [key](std::string_view reply, bool /*repeated*/) -> Result<void> {
    for (ReplyHead head; read_reply_head(reply, head) == ReplyState::kComplete; reply.remove_prefix(head.bytes)) {
      if (head.type == '-' && head.text != kOlderThanRetention)
        return Error{ErrorCode::kUnsupported,
                     fmt::format("{}: the cluster answers: {}", key.describe_with_location(), head.text)};
    }
    return {};
  };
  return target_.send(database, std::move(request));
}

Result<void> RestoreSink::restore_with_plain_writes(uint64_t database, const Piece& piece) {
  const ValueType type = piece.value.type;
  const std::string& key = piece.key.name;
  if (!has_convergent_type(piece.value)) {
    return Error{ErrorCode::kUnsupported,
                 fmt::format("{} has a type that an eventually consistent keyspace cannot hold",
                             piece.key.describe_with_location())};
  }
  transfer::Request request;
  request.add_command({type == ValueType::kHash  ? "HSET"
                       : type == ValueType::kSet ? "SADD"
                                                 : "SET",
                       key},
                      piece.value.items);
  if (piece.key.expire_ms != 0) request.add_command({"PEXPIREAT", key, std::to_string(piece.key.expire_ms)});
  return send_and_check_replies(database, piece.key, std::move(request));
}

// Until its last piece arrives, the series accepts duplicate samples, so that requests can be retried.
Result<void> RestoreSink::restore_first_series_piece(uint64_t database, const Piece& piece) {
  constexpr uint16_t kRdbVersion = 9;
  series::Dumped begun = piece.value.series;
  if (retentions_.contains({database, piece.key.name})) begun.options.retention_ms = 0;
  if (!piece.last) begun.options = {begun.options.retention_ms, series::Policy::kLast, begun.options.packing};
  std::string payload(1, static_cast<char>(rdb::Type::kSeries));
  series::encode_dumped_series(begun, payload);
  rdb::append_version_and_crc_footer(payload, kRdbVersion);
  transfer::Request request;
  request.add_command({"RESTORE", piece.key.name, piece.last ? std::to_string(piece.key.expire_ms) : "0", payload,
                       "ABSTTL", "REPLACE"});
  CAIRN_TRY_VOID(send_and_check_replies(database, piece.key, std::move(request)));
  return piece.last ? Result<void>() : target_.wait_for_all_replies();
}

// A block of equal samples is tiny, so a request is bounded by the number of its blocks and not by their bytes.
Result<void> RestoreSink::append_series_blocks(uint64_t database, const Piece& piece) {
  constexpr size_t kBlocksInRequest = 64;
  rdb::Value part;
  part.type = ValueType::kSeries;
  part.series.options = piece.value.series.options;
  for (Decoder in(piece.value.series.blocks); !in.at_end(); part.series.blocks.clear()) {
    for (size_t blocks = 0; blocks < kBlocksInRequest && !in.at_end(); ++blocks)
      put_bytes(part.series.blocks, in.bytes());
    transfer::Request request;
    request.add_command({"RESTORE", piece.key.name, "0", rdb::payload_for_appending_blocks(part), "REPLACE"});
    CAIRN_TRY_VOID(send_and_check_replies(database, piece.key, std::move(request)));
  }
  return {};
}

Result<void> RestoreSink::restore_next_series_piece(uint64_t database, const Piece& piece) {
  const std::string& key = piece.key.name;
  CAIRN_TRY_VOID(append_series_blocks(database, piece));
  if (!piece.last) return {};
  CAIRN_TRY_VOID(target_.wait_for_all_replies());
  const series::Options& options = piece.value.series.options;
  transfer::Request end;
  end.add_command({"TS.ALTER", key, "DUPLICATE_POLICY", series::kPolicyNames.at(static_cast<size_t>(options.policy)),
                   "IGNORE", std::to_string(options.ignore_ms), fmt::format("{}", options.ignore_value)});
  if (piece.key.expire_ms != 0) end.add_command({"PEXPIREAT", key, std::to_string(piece.key.expire_ms)});
  return send_and_check_replies(database, piece.key, std::move(end));
}

// The source and destination of a compaction rule share a slot, so both were restored with this range.
Result<void> RestoreSink::create_series_compaction_rules() {
  for (const auto& [name, rules] : rules_) {
    const auto& [database, source] = name;
    for (const series::Rule& rule : rules) {
      const auto named = sources_.find({database, rule.destination});
      if (named == sources_.end() || named->second != source) continue;
      CAIRN_TRY(const std::string reply,
                target_.send_and_await_reply(database, std::move(transfer::Request().add_command(
                                                           {}, transfer::make_ts_createrule_command(source, rule)))));
      if (!transfer::is_ok_or_harmless_schema_error("TS.CREATERULE", reply))
        return with_context(transfer::flatten_reply(reply).error(),
                            "the rule of " + transfer::quote_and_truncate_name(source));
    }
  }
  return {};
}

Result<void> RestoreSink::set_series_retentions() {
  for (const auto& [name, retention_ms] : retentions_) {
    const auto& [database, source] = name;
    transfer::Request request;
    request.add_command({"TS.ALTER", source, "RETENTION", std::to_string(retention_ms)});
    CAIRN_TRY_VOID(send_and_check_replies(database, {database, source}, std::move(request)));
  }
  return target_.wait_for_all_replies();
}

}  // namespace cairn::server::backup
