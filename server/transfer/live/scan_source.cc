#include "server/transfer/live/scan_source.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <unistd.h>

#include <algorithm>
#include <fstream>
#include <unordered_set>

#include "base/checksum.h"
#include "base/codec.h"
#include "server/commands/dump/rdb_value.h"
#include "server/resp/error_texts.h"
#include "server/resp/reply_parser.h"
#include "server/transfer/live/replication_spool.h"
#include "server/transfer/live/source_definitions.h"
#include "server/transfer/live/source_sentinels.h"
#include "server/transfer/rdb_source.h"

namespace cairn::server::transfer {
namespace {
constexpr size_t kKeysAtOnce = 500;

struct ScanScope {
  const std::vector<KeyName>* only = nullptr;  // Null: all keys and libraries.
  bool has_definitions = false;                // The scan also asks for indexes and rules.
};

bool is_dump_of_series(std::string_view body) {
  rdb::Input in(body);
  return static_cast<rdb::Type>(in.u8()) == rdb::Type::kModule &&
         rdb::module_name(in.length()) == to_string(ValueType::kSeries);
}

// Writes the source's keys as an RDB file. A DUMP payload has the same encoding as an RDB record without the key name.
class SourceScan {
 public:
  SourceScan(const std::string& path, const Clock& clock, ScanScope scope)
      : out_(path, std::ios::binary), clock_(clock), only_(scope.only), has_definitions_(scope.has_definitions) {
    out_ << "REDIS0000";
  }

  Result<void> take_shard(SourceClient& client, const Slots& slots, bool first) {
    CAIRN_TRY(const std::string probe, client.call_for_raw_reply({"PEXPIRETIME"}));
    exact_ = !is_error(probe, kUnknownCommand);
    scanned.exact_expiries = scanned.exact_expiries && exact_;
    if (only_ != nullptr) return take_named(client, slots);
    if (first) CAIRN_TRY_VOID(take_functions(client));
    CAIRN_TRY(const std::set<uint64_t> databases, client.fetch_all_databases());
    scanned.databases.insert(databases.begin(), databases.end());
    for (const uint64_t database : databases) CAIRN_TRY_VOID(take_database(client, database));
    return {};
  }

  bool finish() {
    out_ << '\xff' << std::string(8, '\0');
    out_.seekp(0);
    out_ << (version_ < rdb::kValkeyVersions ? fmt::format("REDIS{:04}", version_)
                                             : fmt::format("VALKEY{:03}", version_));
    out_.close();
    return !out_.fail();
  }

  Scanned scanned;

 private:
  Result<std::string_view> body_of(std::string_view dump) {
    const auto payload = rdb::verify_and_strip_dump_footer(dump);
    if (!payload) return Error{ErrorCode::kCorruption, "a payload of the source has a wrong checksum"};
    version_ = std::max(version_, payload->version);
    return payload->body;
  }

  Result<void> take_functions(SourceClient& client) {
    const auto dump = client.call_and_flatten_reply({"FUNCTION", "DUMP"});
    if (dump) {
      CAIRN_TRY(const std::string_view libraries, body_of(dump->front()));
      out_ << libraries;
      return {};
    }
    if (dump.error().code != ErrorCode::kUnsupported) return dump.error();
    constexpr std::string_view kCount = "number_of_libraries:";
    const std::string memory = client.info("memory").value_or("");
    scanned.has_functions = parse_number_after_label(memory, kCount) != 0;
    // A server without PEXPIRETIME that counts no libraries is older than functions.
    if (scanned.has_functions || (exact_ && !memory.contains(kCount))) scanned.functions_refused = dump.error().message;
    return {};
  }

  Result<void> select(SourceClient& client, uint64_t database) {
    if (database != selected_)
      CAIRN_TRY_VOID(client.call_and_flatten_reply({"SELECT", std::to_string(selected_ = database)}));
    std::string record = "\xfe";
    rdb::put_length(record, database);
    out_ << record;
    return {};
  }

  Result<void> take_named(SourceClient& client, const Slots& slots) {
    std::map<uint64_t, std::vector<std::string>> names;
    for (const auto& [database, name] : *only_) {
      if (slots[sharding::key_slot(name)]) names[database].push_back(name);
    }
    for (const auto& [database, keys] : names) {
      CAIRN_TRY_VOID(select(client, database));
      for (size_t at = 0; at < keys.size(); at += kKeysAtOnce)
        CAIRN_TRY_VOID(take_keys(client, std::span(keys).subspan(at, std::min(kKeysAtOnce, keys.size() - at))));
    }
    return select(client, 0);
  }

  // A proxy may answer SCAN for only some of its servers, or for none. So an empty scan is compared with DBSIZE, and
  // repeated in case the keys have just arrived.
  Result<void> take_database(SourceClient& client, uint64_t database) {
    constexpr int kTries = 3;
    CAIRN_TRY_VOID(select(client, database));
    if (has_definitions_) CAIRN_TRY_VOID(take_index_names(client));
    for (int tries = 1;; ++tries) {
      CAIRN_TRY(const size_t found, take_selected_database(client));
      if (found != 0) break;
      CAIRN_TRY(const std::string size, client.call_for_raw_reply({"DBSIZE"}));
      const uint64_t keys = size.starts_with(':') ? parse_number_after_label(size, ":") : 0;
      // DBSIZE also counts keys that have expired.
      if (keys == 0 ||
          client.info("keyspace").value_or("").contains(fmt::format("db{0}:keys={1},expires={1},", database, keys)))
        break;
      if (tries == kTries) {
        return client.failure(ErrorCode::kUnsupported,
                              fmt::format("SCAN finds no key in database {}, but DBSIZE counts {}", database, keys));
      }
    }
    return select(client, 0);
  }

  Result<void> note_refusal_or_fail(const Error& error) {
    if (error.code != ErrorCode::kUnsupported) return error;
    scanned.definitions_refused = error.message;
    return {};
  }

  Result<void> take_index_names(SourceClient& client) {
    const auto names = fetch_index_names(client, selected_);
    if (!names) return note_refusal_or_fail(names.error());
    for (const std::string& name : *names) scanned.indexes[selected_].insert(name);
    return {};
  }

  Result<void> take_rules(SourceClient& client, std::span<const std::string> series) {
    const auto rules = fetch_rules_of_series(client, series);
    if (!rules) return note_refusal_or_fail(rules.error());
    for (const std::vector<std::string>& words : *rules) {
      std::string note;
      for (const std::string& word : words) rdb::put_string(note, word);
      write_note(kRuleNote, note);
    }
    return {};
  }

  void write_note(std::string_view name, std::string_view text) {
    std::string record(1, static_cast<char>(rdb::kNoteRecord));
    rdb::put_string(record, name);
    rdb::put_string(record, text);
    out_ << record;
  }

  // Returns the number of keys that SCAN has named.
  Result<size_t> take_selected_database(SourceClient& client) {
    std::unordered_set<std::string> seen;  // SCAN may name a key twice
    std::string cursor = "0";
    do {
      CAIRN_TRY(std::vector<std::string> page,
                client.call_and_flatten_reply({"SCAN", cursor, "COUNT", std::to_string(kKeysAtOnce)}));
      cursor = page[0];
      page.erase(page.begin());
      std::erase_if(page, [&](const std::string& key) { return !seen.insert(key).second; });
      CAIRN_TRY_VOID(take_keys(client, page));
    } while (cursor != "0");
    return seen.size();
  }

  // No reader could find the end of a value of an unknown type, so a note takes its place.
  void write_key(const std::string& key, uint64_t expire_ms, std::string_view body) {
    const auto type = static_cast<rdb::Type>(Decoder(body).u8());
    if (rdb::is_known_type(type, version_)) {
      std::string record;
      rdb::put_expiry_type_and_key(record, type, key, expire_ms);
      out_ << record << body.substr(std::min<size_t>(body.size(), 1));
      return;
    }
    std::string note(1, static_cast<char>(type));
    rdb::put_length(note, version_);
    rdb::put_string(note, key);
    write_note(kUnknownKeyNote, note);
  }

  Result<void> take_keys(SourceClient& client, std::span<const std::string> keys) {
    Request request;
    for (const std::string& key : keys)
      request.add_command({"DUMP", key}).add_command({exact_ ? "PEXPIRETIME" : "PTTL", key});
    CAIRN_TRY_VOID(client.send(request.bytes));
    std::vector<std::string> series;
    for (const std::string& key : keys) {
      CAIRN_TRY(const std::string_view dump_bytes, client.receive_error_or_last_reply());
      const std::string dump(dump_bytes);  // The next receive_error_or_last_reply() ends the view.
      CAIRN_TRY(const std::string_view time, client.receive_error_or_last_reply());
      if (dump.starts_with('-') || time.starts_with('-'))
        return client.unexpected_reply_error("DUMP or the expiry of " + quote_and_truncate_name(key),
                                             dump.starts_with('-') ? dump : time);
      ReplyHead value, expiry;
      (void)read_reply_head(dump, value);
      (void)read_reply_head(time, expiry);
      if (value.text.empty() || expiry.number == -2) continue;  // The key was deleted meanwhile.
      CAIRN_TRY(const std::string_view body, body_of(value.text));
      const uint64_t ms =
          expiry.number < 0 ? 0 : static_cast<uint64_t>(expiry.number) + (exact_ ? 0 : clock_.wall_ms());
      write_key(key, ms, body);
      if (only_ != nullptr) scanned.prints[{selected_, key}] = hash64(body, exact_ ? ms : 0);
      if (has_definitions_ && is_dump_of_series(body)) series.push_back(key);
    }
    return take_rules(client, series);
  }

  std::ofstream out_;
  const Clock& clock_;
  const std::vector<KeyName>* only_;
  const bool has_definitions_;
  uint16_t version_ = 9;
  uint64_t selected_ = 0;
  bool exact_ = true;
};

Result<Scanned> scan_source_into_file(const std::string& path, const SourceAccess& access, const Clock& clock,
                                      ScanScope scope) {
  CAIRN_TRY(const std::vector<SourceShard> shards, discover_source_shards(access, access.address));
  SourceScan scan(path, clock, scope);
  for (const SourceShard& shard : shards) {
    CAIRN_TRY(SourceClient client, SourceClient::connect_and_log_in(access, shard.addresses[0]));
    CAIRN_TRY_VOID(scan.take_shard(client, shard.slots, &shard == shards.data()));
    if (scope.only == nullptr) CAIRN_TRY_VOID(check_server_is_current(access, shard.addresses[0], clock));
  }
  // Keys that have moved to a shard after its scan would be missing.
  CAIRN_TRY(const std::vector<SourceShard> afterwards, discover_source_shards(access, access.address));
  if (!std::ranges::equal(shards, afterwards, {}, &SourceShard::slots, &SourceShard::slots))
    return Error{ErrorCode::kInUse, "the source was resharded during the scan. Try again when the resharding is over"};
  if (!scan.finish()) return errno_error_for_path(path);
  CAIRN_TRY(scan.scanned.file, SourceFile::open(path));
  return std::move(scan.scanned);
}

Result<Scanned> scan_into_unlinked_file(const SourceAccess& access, const std::string& directory, const Clock& clock,
                                        ScanScope scope) {
  CAIRN_TRY_VOID(make_spool_directory(directory));
  std::string name = directory + "/scan-XXXXXX";
  const int fd = ::mkstemp(name.data());
  if (fd < 0) return errno_error_for_path(name);
  ::unlink(name.c_str());  // Unlinked at once, so that no file is left however the process ends.
  ::rmdir(directory.c_str());
  Result<Scanned> scanned = scan_source_into_file(fmt::format("/proc/self/fd/{}", fd), access, clock, scope);
  ::close(fd);
  return scanned;
}

Result<void> leave_out_or_fail(const LiveJob& job, const std::string& what, std::string_view remedy) {
  if (!job.choices.skip_unsupported) {
    return Error{
        ErrorCode::kUnsupported,
        fmt::format("--scan cannot copy {}. {}, or add --skip-unsupported. Nothing was written", what, remedy)};
  }
  job.tell("warning: left out: " + what);
  return {};
}

// FT.INFO hides aliases, synonyms and some options, so an index that was rebuilt from it could give other answers.
Result<void> check_cluster_has_indexes(const LiveJob& job, const Scanned& scanned) {
  std::vector<std::string> missing;
  for (const auto& [own, names] : scanned.indexes) {
    const uint64_t database = job.choices.databases.contains(own) ? job.choices.databases.at(own) : own;
    CAIRN_TRY(const std::string reply, job.target.send_and_await_reply(database, {"FT._LIST"}));
    CAIRN_TRY(const std::vector<std::string> present, flatten_reply(reply));
    for (const std::string& name : names) {
      if (std::ranges::find(present, name) == present.end())
        missing.push_back(fmt::format("the index {} of database {}", quote_and_truncate_name(name), own));
    }
  }
  if (missing.empty()) return {};
  return leave_out_or_fail(job, fmt::format("{}", fmt::join(missing, ", ")),
                           "Create each index and its aliases in the cluster first");
}
}  // namespace

Result<std::string> check_for_unreadable_functions(const Scanned& scanned, const Choices& choices) {
  if (scanned.functions_refused.empty()) return std::string();
  if (!scanned.has_functions) return "left out: functions, if there are any; " + scanned.functions_refused;
  if (choices.skip_unsupported) return "left out: the functions; " + scanned.functions_refused;
  return Error{ErrorCode::kUnsupported, scanned.functions_refused + ". --skip-unsupported leaves its functions out"};
}

Result<Scanned> scan_source_into_temp_file(const SourceAccess& access, const std::string& directory, const Clock& clock,
                                           const std::vector<KeyName>* only) {
  return scan_into_unlinked_file(access, directory, clock, {.only = only});
}

Result<SourceFile> scan_source_for_import(const LiveJob& job) {
  CAIRN_TRY(Scanned scanned, scan_into_unlinked_file(job.source, job.spool, job.clock, {.has_definitions = true}));
  CAIRN_TRY(const std::string warning, check_for_unreadable_functions(scanned, job.choices));
  if (!warning.empty()) job.tell("warning: " + warning);
  if (!scanned.definitions_refused.empty()) {
    CAIRN_TRY_VOID(leave_out_or_fail(
        job, "the indexes or rules that the source may have; " + scanned.definitions_refused, "Allow that command"));
  }
  CAIRN_TRY_VOID(check_cluster_has_indexes(job, scanned));
  return std::move(scanned.file);
}

}  // namespace cairn::server::transfer
