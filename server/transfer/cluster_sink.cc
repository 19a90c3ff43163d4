#include "server/transfer/cluster_sink.h"

#include <fmt/format.h>

#include "server/commands/dump/rdb_value.h"
#include "server/commands/sorted_set/sorted_set_rows.h"

namespace cairn::server::transfer {
namespace {

void add_entries(Request& out, const Piece& piece) {
  const rdb::Value& value = piece.value;
  const std::string& key = piece.key.name;
  size_t at = 0;
  for (const auto& [id, items] : value.entries)
    out.add({"XADD", key, id.text()}, std::span(value.items).subspan(std::exchange(at, at + items), items));
  if (!piece.last) return;
  out.add({"XSETID", key, value.last_id.text(), "ENTRIESADDED", std::to_string(value.added), "MAXDELETEDID",
           value.highest_deleted.text()});
}

}  // namespace

Request commands_for(const Piece& piece) {
  const rdb::Value& value = piece.value;
  const std::string& key = piece.key.name;
  Request out;
  std::vector<std::string> scored;
  switch (value.type) {
    case ValueType::kString: out.add({"SET", key}, value.items); break;
    case ValueType::kList: out.add({"RPUSH", key}, value.items); break;
    case ValueType::kSet: out.add({"SADD", key}, value.items); break;
    case ValueType::kSortedSet:
      for (size_t i = 0; i < value.items.size(); ++i)
        scored.insert(scored.end(), {score_text(value.scores[i]), value.items[i]});
      out.add({"ZADD", key}, scored);
      break;
    case ValueType::kHash:
      out.add({"HSET", key}, value.items);
      for (size_t i = 0; i < value.expiries.size(); ++i) {
        if (value.expiries[i] != 0)
          out.add({"HPEXPIREAT", key, std::to_string(value.expiries[i]), "FIELDS", "1", value.items[2 * i]});
      }
      break;
    case ValueType::kStream: add_entries(out, piece); break;
    case ValueType::kSeries: break;  // no source has any
  }
  return out;
}

Result<void> ClusterSink::load_code() {
  const auto load = [&](std::initializer_list<std::string_view> words, const std::string& what) -> Result<void> {
    CAIRN_TRY(const std::string reply, target_.call(0, words));
    return reply.starts_with('-') ? with_context(leaves_of(reply).error(), what) : Result<void>();
  };
  for (const auto& [name, text] : plan_.libraries)
    CAIRN_TRY_VOID(load({"FUNCTION", "LOAD", "REPLACE", text}, "library " + name));
  for (const std::string& text : plan_.scripts) CAIRN_TRY_VOID(load({"SCRIPT", "LOAD", text}, "script " + shown(text)));
  return {};
}

Result<void> ClusterSink::take(const Piece& piece) {
  const uint64_t* database = plan_.database_of(piece.key);
  if (database == nullptr) return {};
  if (!piece.whole.empty()) return send_small(*database, piece);
  CAIRN_TRY_VOID(target_.wait());  // so that the errors below are those of this key
  const Result<void> done = write_large(*database, piece);
  return done ? done : with_context(done.error(), piece.key.text());
}

Result<void> ClusterSink::count_existing() {
  if (existing_ == Existing::kFail)
    return Error{ErrorCode::kAlreadyExists, "it exists, though it did not at the check"};
  ++counts_.kept;
  return {};
}

Result<void> ClusterSink::send_small(uint64_t database, const Piece& piece) {
  static const std::vector<std::string> kReplace{"REPLACE"};
  const Key& key = piece.key;
  if (is_due(key.expire_ms, clock_)) {
    ++counts_.due;
    return {};
  }
  std::string payload;
  payload.reserve(piece.whole.size() + rdb::kFooterBytes);
  rdb::put_footer(payload = piece.whole, piece.version);
  Request request;
  request.bytes.reserve(key.name.size() + payload.size() + 2 * kItemBytes);
  request.add({"RESTORE", key.name, std::to_string(key.expire_ms), payload, "ABSTTL"},
              std::span(kReplace).first(existing_ == Existing::kReplace ? 1 : 0));
  request.done = [this, key](std::string_view reply, bool repeated) -> Result<void> {
    const bool exists = reply.starts_with("-BUSYKEY");
    if (!reply.starts_with('-') || (exists && repeated)) {
      ++counts_.written;
      return {};
    }
    const Result<void> done = exists ? count_existing() : leaves_of(reply).error();
    return done ? done : with_context(done.error(), key.text());
  };
  return target_.send(database, std::move(request));
}

Result<std::vector<std::string>> ClusterSink::once(uint64_t database, const Request& commands) {
  Request all;
  all.add({"MULTI"}).bytes += commands.bytes;
  all.commands += commands.commands;
  all.add({"CAIRN.ONCE", fmt::format("{}-{}", run_, ++tokens_), "EXEC"});
  CAIRN_TRY(const std::string reply, target_.call(database, std::move(all)));
  return leaves_of(reply);
}

Result<bool> ClusterSink::begin_large(uint64_t database, const Key& key) {
  CAIRN_TRY(const std::string expiry, target_.call(database, {"PEXPIRETIME", key.name}));
  CAIRN_TRY_VOID(leaves_of(expiry));
  const bool due = is_due(key.expire_ms, clock_);
  counts_.due += due;
  if (is_present(expiry) && (due || existing_ != Existing::kReplace)) {
    if (!due) CAIRN_TRY_VOID(count_existing());
    return false;
  }
  Request start;
  start.add({"DEL", key.name});
  // No command makes an entry pending that the stream has lost. So its groups come first, in one payload.
  if (const auto groups = plan_.groups.find(key.offset); groups != plan_.groups.end() && !due)
    start.add({"RESTORE", key.name, kUnfinished, groups->second, "ABSTTL"});
  CAIRN_TRY_VOID(once(database, start));
  return !due;
}

Result<void> ClusterSink::write_large(uint64_t database, const Piece& piece) {
  const Key& key = piece.key;
  if (piece.first()) {
    CAIRN_TRY(writes_large_, begin_large(database, key));
  }
  if (!writes_large_) return {};
  CAIRN_TRY(const auto replies, once(database, commands_for(piece).add({"PEXPIREAT", key.name, kUnfinished})));
  if (piece.value.type == ValueType::kList && (replies.empty() || replies[0] != std::to_string(piece.through())))
    return Error{ErrorCode::kInUse, "another client has changed it meanwhile"};
  if (!piece.last) return {};
  Request end;
  key.expire_ms == 0 ? end.add({"PERSIST", key.name}) : end.add({"PEXPIREAT", key.name, std::to_string(key.expire_ms)});
  CAIRN_TRY_VOID(once(database, end));
  ++counts_.written;
  return {};
}

}  // namespace cairn::server::transfer
