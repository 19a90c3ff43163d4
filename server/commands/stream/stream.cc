// The commands that add, delete and list the entries of a stream.
#include <algorithm>

#include "server/commands/stream/stream_commands.h"
#include "server/commands/stream/stream_entry_references.h"
#include "server/resp/error_texts.h"

namespace cairn::server {
namespace {
constexpr uint64_t kFirstPieceIds = 256;

// The options of XADD and XTRIM. An approximate trim is exact too, up to its limit.
struct TrimOptions {
  std::optional<int64_t> length, limit;
  std::optional<StreamId> lowest;
  std::optional<OnReference> on_reference;
  bool approximate = false;
  bool create = true;
  size_t next = 2;  // The index of the first argument after the options.
};

bool parse_non_negative_option(Call& call, size_t at, const std::string& option, int64_t& value) {
  return call.parse_integer_argument(at, value) &&
         (value >= 0 || call.reject_with_error("ERR The " + option + " argument must be >= 0."));
}

bool parse_trim_options(Call& call, bool adding, TrimOptions& options) {
  for (size_t& at = options.next; at < call.argv.size(); ++at) {
    const size_t left = call.argv.size() - at - 1;
    const bool by_length = call.is(at, "MAXLEN");
    if (left > 0 && (by_length || call.is(at, "MINID"))) {
      if (options.length || options.lowest) {
        return call.reject_with_error("ERR syntax error, MAXLEN and MINID options at the same time are not compatible");
      }
      options.approximate = left > 1 && call.is(at + 1, "~");
      at += options.approximate || (left > 1 && call.is(at + 1, "=")) ? 2 : 1;
      const bool read = by_length ? parse_non_negative_option(call, at, "MAXLEN", options.length.emplace())
                                  : parse_stream_id_argument(call, at, options.lowest.emplace());
      if (!read) return false;
    } else if (left > 0 && call.is(at, "LIMIT")) {
      if (!parse_non_negative_option(call, ++at, "LIMIT", options.limit.emplace())) return false;
    } else if (const auto rule = parse_reference_policy(call, at); rule && !options.on_reference) {
      options.on_reference = rule;
    } else if (adding && call.is(at, "NOMKSTREAM")) {
      options.create = false;
    } else {
      return adding || call.reject_with_error(kSyntaxError);
    }
  }
  return true;
}

bool check_trim_options(Call& call, bool adding, const TrimOptions& options) {
  if (!options.length && !options.lowest) {
    if (options.limit > 0)
      return call.reject_with_error("ERR syntax error, LIMIT cannot be used without specifying a trimming strategy");
    if (!adding) return call.reject_with_error("ERR syntax error, XTRIM must be called with a trimming strategy");
  }
  return !options.limit || options.approximate ||
         call.reject_with_error("ERR syntax error, LIMIT cannot be used without the special ~ option");
}

// Deletes the oldest entries that `rule` allows to be deleted: at most `count`, and none above `highest`.
uint64_t trim_by_reference_policy(Stream& stream, OnReference rule, StreamId highest, uint64_t count) {
  StreamEntryReferences references(stream, rule);
  Call& call = stream.rows.call();
  std::vector<StreamId> going;
  highest = std::min(highest, references.highest_released());
  StreamId low = kLowestId;
  // Pieces grow, because a command runs again for each fetch.
  for (uint64_t piece = std::min(count, kFirstPieceIds); going.size() < count && call.ok(); piece *= 4) {
    const std::vector<StreamId> ids = stream.list_entry_ids(low, highest, piece);
    for (size_t i = 0; i < ids.size() && going.size() < count; ++i) {
      if (references.try_release_for_deletion(ids[i]) && call.reserve_memory(sizeof(StreamId))) going.push_back(ids[i]);
    }
    if (ids.size() < piece || ids.back() == highest) break;
    low = ids.back().next();
  }
  references.save_changed_groups();
  stream.trim_listed_entries(going);
  return going.size();
}

uint64_t trim_stream(Stream& stream, const TrimOptions& options) {
  uint64_t count = options.limit > 0 ? static_cast<uint64_t>(*options.limit) : kNoLimit;
  if (options.length)
    count = std::min(count, stream.size() - std::min(stream.size(), static_cast<uint64_t>(*options.length)));
  if (count == 0 || (!options.length && options.lowest.value_or(kLowestId) <= stream.first_id())) return 0;
  const OnReference rule = options.on_reference.value_or(OnReference::kKeep);
  if (rule != OnReference::kKeep && stream.groups > 0)
    return trim_by_reference_policy(stream, rule, options.lowest ? options.lowest->previous() : kHighestId, count);
  if (options.lowest) count = stream.count_below(*options.lowest, count);
  stream.trim_oldest(count);
  return count;
}

// The id argument of XADD, parts of which may be left to the server.
struct WantedId {
  std::optional<uint64_t> ms, sequence;

  bool parse(std::string_view text) {
    if (text == "*") return true;
    const bool free_sequence = text.ends_with("-*") && text.find('-') == text.size() - 2;
    const auto id = parse_stream_id(free_sequence ? text.substr(0, text.size() - 2) : text);
    if (!id) return false;
    ms = id->ms;
    if (!free_sequence) sequence = id->sequence;
    return true;
  }
  StreamId after(StreamId last, uint64_t now_ms) const {
    if (!ms) return std::max(last.next(), StreamId{now_ms, 0});
    return {*ms, sequence.value_or(*ms == last.ms ? last.sequence + 1 : 0)};
  }
};

void answer_stream_range(Call& call, End from) {
  StreamId low, high;
  const bool reverse = from == End::kHigh;
  if (!parse_id_bound_argument(call, reverse ? 3 : 2, End::kLow, low) ||
      !parse_id_bound_argument(call, reverse ? 2 : 3, End::kHigh, high))
    return;
  int64_t limit = kIntegerMax;
  for (size_t at = 4; at < call.argv.size(); at += 2) {
    if (!call.is(at, "COUNT") || at + 1 == call.argv.size()) return call.reply.error(kSyntaxError);
    if (!call.parse_integer_argument(at + 1, limit)) return;
  }
  Stream stream(call, call.argv[1]);
  if (!stream.usable()) return;
  if (stream.exists() && limit <= 0) return call.reply.null_array();
  stream.reply_with_entry_array(low, high, from, static_cast<uint64_t>(limit));
}

}  // namespace

void run_xadd(Call& call) {
  TrimOptions options;
  WantedId wanted;
  if (!parse_trim_options(call, true, options)) return;
  if (options.next < call.argv.size() && !wanted.parse(call.argv[options.next++])) return call.reply.error(kInvalidId);
  if (!check_trim_options(call, true, options)) return;
  const Argv fields = call.argv.subspan(options.next);
  if (fields.empty() || fields.size() % 2 != 0)
    return call.reply.error("ERR wrong number of arguments for 'xadd' command");
  if (wanted.ms == 0u && wanted.sequence == 0u)
    return call.reply.error("ERR The ID specified in XADD must be greater than 0-0");
  Stream stream(call, call.argv[1]);
  if (!stream.usable()) return;
  if (!stream.exists() && !options.create) return call.reply.null();
  if (stream.last_id() == kHighestId) {
    return call.reply.error("ERR The stream has exhausted the last possible ID, unable to add more items");
  }
  const StreamId id = wanted.after(stream.last_id(), call.ctx.rows.now_ms());
  if (id <= stream.last_id()) {
    return call.reply.error(kStreamIdTooSmall);
  }
  stream.append(id, fields);
  const uint64_t trimmed = trim_stream(stream, options);
  stream.save();
  stream.rows.announce("xadd");
  if (trimmed > 0) stream.rows.announce("xtrim");
  call.reply.bulk(id.text());
}

void run_xtrim(Call& call) {
  TrimOptions options;
  if (!parse_trim_options(call, false, options) || !check_trim_options(call, false, options)) return;
  Stream stream(call, call.argv[1]);
  if (!stream.usable()) return;
  const uint64_t trimmed = trim_stream(stream, options);
  call.count(trimmed);
  if (trimmed == 0) return;
  stream.save();
  stream.rows.announce("xtrim");
}

void run_xdel(Call& call) {
  Stream stream(call, call.argv[1]);
  if (!stream.usable()) return;
  if (!stream.exists()) return call.count(0);
  std::vector<StreamId> ids;
  for (size_t at = 2; at < call.argv.size(); ++at) {
    if (!parse_stream_id_argument(call, at, ids.emplace_back())) return;
  }
  uint64_t deleted = 0;
  for (const StreamId id : ids) deleted += stream.erase(id);
  call.count(deleted);
  if (deleted == 0) return;
  stream.save();
  stream.rows.announce("xdel");
}

void run_xlen(Call& call) {
  Stream stream(call, call.argv[1]);
  if (stream.usable()) call.count(stream.size());
}

void run_xrange(Call& call) { answer_stream_range(call, End::kLow); }
void run_xrevrange(Call& call) { answer_stream_range(call, End::kHigh); }

void run_xsetid(Call& call) {
  StreamId id, deleted;
  std::optional<int64_t> added;
  if (!parse_stream_id_argument(call, 2, id)) return;
  for (size_t at = 3; at < call.argv.size(); at += 2) {
    if (at + 1 < call.argv.size() && call.is(at, "ENTRIESADDED")) {
      if (!call.parse_integer_argument(at + 1, added.emplace())) return;
      if (added < 0) return call.reply.error("ERR entries_added must be positive");
    } else if (at + 1 < call.argv.size() && call.is(at, "MAXDELETEDID")) {
      if (!parse_stream_id_argument(call, at + 1, deleted)) return;
      if (id < deleted)
        return call.reply.error("ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id");
    } else {
      return call.reply.error(kSyntaxError);
    }
  }
  Stream stream(call, call.argv[1]);
  if (!stream.usable()) return;
  if (!stream.exists()) return call.reply.error(kNoSuchKey);
  // The source of an import has accepted the command already, and may be a Redis 7.0.
  if (id < stream.highest_deleted && !call.ctx.rows.importing)
    return call.reply.error("ERR The ID specified in XSETID is smaller than current max_deleted_entry_id");
  if (stream.newest_entry_id() > id)
    return call.reply.error("ERR The ID specified in XSETID is smaller than the target stream top item");
  if (added && static_cast<uint64_t>(*added) < stream.size()) {
    return call.reply.error("ERR The entries_added specified in XSETID is smaller than the target stream length");
  }
  stream.set_last_id(id);
  if (added) stream.added = static_cast<uint64_t>(*added);
  if (deleted != kLowestId) stream.highest_deleted = deleted;
  stream.save();
  stream.rows.announce("xsetid");
  call.reply.ok();
}

}  // namespace cairn::server
