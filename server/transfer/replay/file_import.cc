#include "server/transfer/replay/file_import.h"

#include <fmt/format.h>

#include <algorithm>
#include <random>

#include "server/commands/dump/load_marks.h"
#include "server/commands/dump/rdb_value.h"
#include "server/commands/import.h"
#include "server/transfer/replay/import_progress.h"

namespace cairn::server::transfer {
namespace {

std::set<uint64_t> databases_with_keys_of(const Plan& plan) {
  std::set<uint64_t> numbers = plan.diverted;
  for (const auto& [from, to] : plan.databases) numbers.insert(to);
  return numbers;
}

std::string digest_text_of(const Plan& plan) { return fmt::format("{:016x}", plan.names_digest); }

Result<void> call_import(Target& target, std::initializer_list<std::string_view> words) {
  CAIRN_TRY(const std::string reply, target.send_and_await_reply(0, words));
  CAIRN_TRY_VOID(flatten_reply(reply));
  return {};
}

// Records for each key that the import is going to write what it is now.
class UndoLogWriter final : public Sink {
 public:
  UndoLogWriter(Target& target, const Plan& plan, Existing existing, const Clock& clock, uint64_t log_database,
                std::string log_key)
      : target_(target),
        plan_(plan),
        existing_(existing),
        clock_(clock),
        log_database_(log_database),
        log_key_(std::move(log_key)) {}

  Result<void> take_key_piece(const Piece& piece) override {
    const uint64_t* database = plan_.target_database_for(piece.key);
    if (database == nullptr || !piece.first()) return {};
    if (*database != database_ || keys_.size() == kKeysAtOnce) CAIRN_TRY_VOID(log_collected_keys());
    database_ = *database;
    keys_.push_back(piece.key);
    return {};
  }

  Result<void> log_collected_keys() {
    std::vector<UndoLogPage::Key> absent, replaced;
    std::vector<std::string> expired;
    CAIRN_TRY(const uint64_t now_ms, fetch_server_time_ms());
    for (const Key& key : keys_) {
      CAIRN_TRY_VOID(
          ask("PEXPIRETIME", key.name, [&](std::string_view reply, const std::string& expiry) -> Result<void> {
            const uint64_t expire_ms = expiry.starts_with('-') ? 0 : std::strtoull(expiry.c_str(), nullptr, 10);
            // Behind the fence an expired key is still there, and would count as one that exists.
            const bool has_expired = expire_ms != 0 && expire_ms < now_ms;
            if (has_expired) expired.push_back(key.name);
            if (!expiry_reply_means_key_exists(reply) || has_expired) {
              absent.push_back({key.name});
            } else if (existing_ == Existing::kReplace) {
              replaced.push_back({key.name, expire_ms});
            } else if (existing_ == Existing::kFail && !is_due(key.expire_ms, clock_)) {
              return Error{ErrorCode::kAlreadyExists,
                           key.describe_with_location() + " exists, though it did not at the check"};
            }
            return {};
          }));
    }
    CAIRN_TRY_VOID(target_.wait_for_all_replies());
    keys_.clear();
    for (const std::string& name : expired)
      CAIRN_TRY_VOID(ask("DEL", name, [](std::string_view, const std::string&) { return Result<void>(); }));
    CAIRN_TRY_VOID(append_to_log(absent));
    for (size_t at = 0; at < replaced.size(); at += kDumpsAtOnce)
      CAIRN_TRY_VOID(dump_and_log(std::span(replaced).subspan(at, std::min(kDumpsAtOnce, replaced.size() - at))));
    return target_.wait_for_all_replies();
  }

 private:
  static constexpr size_t kKeysAtOnce = 4096, kDumpsAtOnce = 64;
  using Take = std::function<Result<void>(std::string_view reply, const std::string& value)>;

  // The importer's clock may be ahead, and must not delete a key that lives. If the user may not ask, no key counts as
  // expired.
  Result<uint64_t> fetch_server_time_ms() {
    CAIRN_TRY(const std::string reply, target_.send_and_await_reply(database_, {"TIME"}));
    const std::vector<std::string> time = flatten_reply(reply).value_or(std::vector<std::string>());
    if (time.size() != 2) return 0;
    return (std::strtoull(time[0].c_str(), nullptr, 10) * 1000) + (std::strtoull(time[1].c_str(), nullptr, 10) / 1000);
  }

  Result<void> ask(std::string_view command, const std::string& name, Take take) {
    Request request;
    request.add_command({command, name}).done = [name, take = std::move(take)](std::string_view reply,
                                                                               bool /*repeated*/) -> Result<void> {
      const Result<std::vector<std::string>> values = flatten_reply(reply);
      if (!values) return cannot_save(name, values.error().message);
      return take(reply, values->empty() ? "" : values->front());
    };
    return target_.send(database_, std::move(request));
  }

  static Error cannot_save(const std::string& name, std::string_view why) {
    return {ErrorCode::kUnsupported, fmt::format("the present key {} cannot be saved for an undo ({}). Delete it first",
                                                 quote_and_truncate_name(name), why)};
  }

  Result<void> dump_and_log(std::span<UndoLogPage::Key> keys) {
    for (UndoLogPage::Key& key : keys) {
      CAIRN_TRY_VOID(ask("DUMP", key.name, [&key](std::string_view /*reply*/, const std::string& dump) {
        key.dump = dump;
        return Result<void>();
      }));
    }
    CAIRN_TRY_VOID(target_.wait_for_all_replies());
    for (const UndoLogPage::Key& key : keys) CAIRN_TRY_VOID(check_is_in_no_rule(key));
    CAIRN_TRY_VOID(target_.wait_for_all_replies());
    for (const UndoLogPage::Key& key : keys) CAIRN_TRY_VOID(check_one_restore_suffices(key));
    return append_to_log(keys);
  }

  // The dump of a series has neither its downsampling rules nor its source, so an undo would lose them.
  Result<void> check_is_in_no_rule(const UndoLogPage::Key& key) {
    if (!key.dump.starts_with(static_cast<char>(rdb::Type::kSeries))) return {};
    return ask("TS.INFO", key.name, [name = key.name](std::string_view reply, const std::string&) -> Result<void> {
      if (reply.contains("+sourceKey\r\n$-1\r\n+rules\r\n*0\r\n")) return {};
      return cannot_save(name, "it is part of a downsampling rule");
    });
  }

  // The undo could never end if its RESTORE needed too much memory. So a value that may have very many elements is
  // tried now, by writing it over itself. An element takes at least one byte of the dump, and its row repeats the key's
  // name.
  Result<void> check_one_restore_suffices(const UndoLogPage::Key& key) {
    constexpr size_t kHarmlessRowBytes = size_t{256} << 20;
    const size_t bytes_max = std::min(plan_.argument_bytes, plan_.command_bytes - (2 * kItemBytes) - log_key_.size());
    if (size_of(key) > bytes_max) return cannot_save(key.name, "it is larger than limits.value_max");
    if (key.dump.size() * (key.name.size() + kItemBytes) <= kHarmlessRowBytes) return {};
    CAIRN_TRY(const std::string reply,
              target_.send_and_await_reply(
                  database_, {"RESTORE", key.name, std::to_string(key.expire_ms), key.dump, "ABSTTL", "REPLACE"}));
    const auto written = flatten_reply(reply);
    return written ? Result<void>() : cannot_save(key.name, written.error().message);
  }

  static size_t size_of(const UndoLogPage::Key& key) { return key.name.size() + key.dump.size() + kItemBytes; }

  // A page that is sent twice does no harm, because no key is written before the log is complete.
  Result<void> append_to_log(std::span<UndoLogPage::Key> keys) {
    while (!keys.empty()) {
      UndoLogPage page{database_};
      size_t bytes = 0;
      for (; !keys.empty() && (bytes == 0 || bytes + size_of(keys.front()) <= plan_.piece_bytes);
           keys = keys.subspan(1)) {
        bytes += size_of(keys.front());
        page.keys.push_back(std::move(keys.front()));
      }
      CAIRN_TRY(const std::string reply,
                target_.send_and_await_reply(log_database_, {"RPUSH", log_key_, page.encode()}));
      CAIRN_TRY_VOID(flatten_reply(reply));
    }
    return {};
  }

  Target& target_;
  const Plan& plan_;
  const Existing existing_;
  const Clock& clock_;
  const uint64_t log_database_;
  const std::string log_key_;
  uint64_t database_ = 0;
  std::vector<Key> keys_;  // These keys of `database_` are not in the log yet.
};

// Returns all databases of the partial keyspaces that the plan writes to.
Result<std::set<uint64_t>> fetch_partial_databases(Target& target, const Plan& plan) {
  CAIRN_TRY(const auto all, ImportProgress::fetch_database_imports(target));
  std::set<uint64_t> keyspaces, databases;
  for (const uint64_t number : databases_with_keys_of(plan)) {
    if (all.contains(number) && all.at(number).import == kPartialLoadId) keyspaces.insert(all.at(number).keyspace);
  }
  for (const auto& [number, database] : all) {
    if (keyspaces.contains(database.keyspace)) databases.insert(number);
  }
  return databases;
}

std::string make_file_run_name(const Plan& plan) {
  std::random_device chance;
  return fmt::format("{}-{:08x}{:08x}", digest_text_of(plan), chance(), chance());
}
}  // namespace

FileImport::FileImport(Target& target, const Plan& plan, Existing existing, const Clock& clock)
    : target_(target), plan_(plan), existing_(existing), clock_(clock), run_(make_file_run_name(plan)) {}

Result<void> FileImport::await_other_imports(Target& target, const Plan& plan,
                                             const std::function<void(std::string_view)>& tell) {
  const std::set<uint64_t> wanted = databases_with_keys_of(plan);
  for (;;) {
    CAIRN_TRY(const auto all, ImportProgress::fetch_database_imports(target));
    const auto taken = std::ranges::find_if(all, [&](const auto& one) {
      return wanted.contains(one.first) && !one.second.import.empty() && one.second.import != kPartialLoadId;
    });
    if (taken == all.end()) return {};
    const std::string& id = taken->second.import;
    const std::string_view name = name_in_import_id(id);
    if (!name.starts_with(kFileImportPrefix))
      return Error{ErrorCode::kInUse, fmt::format("database {} of the cluster follows another import", taken->first)};
    const bool is_earlier_run = name.contains(digest_text_of(plan));
    tell(is_earlier_run ? "undoing an earlier run of this import" : "waiting for the end of another import");
    if (is_earlier_run) CAIRN_TRY_VOID(call_import(target, {"CAIRN.IMPORT", "ABORT", id}));
    CAIRN_TRY_VOID(ImportProgress::await_end_of_import(target, name));
  }
}

Result<std::set<uint64_t>> FileImport::fetch_own_databases(std::set<uint64_t> own) {
  CAIRN_TRY(const auto all, ImportProgress::fetch_database_imports(target_));
  for (const auto& [number, database] : all) {
    if (database.import == id_) own.insert(number);
  }
  if (std::ranges::includes(own, databases_with_keys_of(plan_))) return own;
  return Error{ErrorCode::kInUse, "the import was aborted"};
}

// The keyspaces are only read-only at first, because the kind of the undo depends on whether they have keys. A
// partial keyspace is unreadable throughout, so it joins later, and counts as one with keys.
Result<void> FileImport::begin(const ReadFile& read_file) {
  id_ = fmt::format("{}{}", kFileImportPrefix, run_);
  target_.send_as_import(id_);
  CAIRN_TRY(const std::set<uint64_t> partial, fetch_partial_databases(target_, plan_));
  const auto follow = [&](bool is_partial) -> Result<void> {
    for (const uint64_t number : databases_with_keys_of(plan_)) {
      if (partial.contains(number) == is_partial)
        CAIRN_TRY_VOID(call_import(target_, {"CAIRN.IMPORT", "FOLLOW", id_, std::to_string(number)}));
    }
    return {};
  };
  CAIRN_TRY_VOID(follow(false));
  CAIRN_TRY(const std::set<uint64_t> own, fetch_own_databases(partial));
  if (!partial.empty()) log_database_ = *own.begin();
  for (const uint64_t number : own) {
    if (log_database_) break;
    CAIRN_TRY(const std::string size, target_.send_and_await_reply(number, {"DBSIZE"}));
    if (size != ":0\r\n") log_database_ = *own.begin();
  }
  if (log_database_) CAIRN_TRY_VOID(choose_key_of_log());
  const std::string load = log_database_ ? merging_id() : fmt::format("{}{}{}", kLoadIdPrefix, kFileImportPrefix, run_);
  CAIRN_TRY_VOID(call_import(target_, {"CAIRN.IMPORT", "RENAME", id_, load}));
  target_.send_as_import(id_ = load);
  CAIRN_TRY_VOID(follow(true));
  CAIRN_TRY_VOID(fetch_own_databases());
  if (!log_database_) return {};
  UndoLogWriter log(target_, plan_, existing_, clock_, *log_database_, UndoLogPage::key_of_log(id_));
  CAIRN_TRY_VOID(read_file(log));
  return log.log_collected_keys();
}

// A prefix rule could send the log to a keyspace that does not follow the import, where neither the importer nor the
// undo could reach it. The rules of a keyspace cannot grow behind its fence.
Result<void> FileImport::choose_key_of_log() {
  CAIRN_TRY(const std::string reply, target_.send_and_await_reply(0, {"CAIRN.IMPORT", "RULES"}));
  CAIRN_TRY(const std::vector<std::string> words, flatten_reply(reply));
  const auto escapes_rules = [&] {
    const std::string key = UndoLogPage::key_of_log(merging_id());
    for (size_t at = 0; at < words.size(); at += 3) {
      if (key.starts_with(words[at])) return false;
    }
    return true;
  };
  for (char lead = '!'; !escapes_rules(); ++lead) {
    if (lead > '~') return Error{ErrorCode::kUnsupported, "the prefix rules leave no key for the undo log"};
    lead_of_log_ = lead;
  }
  return {};
}

std::string FileImport::merging_id() const {
  const char lead = lead_of_log_;
  return fmt::format("{}{}{}{}", kLoadIdPrefix, kMergingImportPrefix, run_, lead == '\0' ? "" : std::string{'+', lead});
}

// END answers OK also if an abort has come first, because it may be sent twice. So the import is complete before it:
// with the deletion of its log, without which an undo changes nothing, or else with an id that no abort undoes.
Result<void> FileImport::commit() {
  CAIRN_TRY_VOID(fetch_own_databases());
  if (log_database_) {
    CAIRN_TRY(const std::string reply,
              target_.send_and_await_reply(*log_database_, {"DEL", UndoLogPage::key_of_log(id_)}));
    CAIRN_TRY_VOID(flatten_reply(reply));
  } else {
    const std::string load = std::exchange(id_, fmt::format("{}{}", kCompleteFileImportPrefix, run_));
    CAIRN_TRY_VOID(call_import(target_, {"CAIRN.IMPORT", "RENAME", load, id_}));
    CAIRN_TRY_VOID(fetch_own_databases());
  }
  return call_import(target_, {"CAIRN.IMPORT", "END", id_});
}

// The ids come in the order in which the import takes them, so it cannot escape by changing its id. For that reason
// merging_id() is read only after the first abort.
Result<void> FileImport::abort(Target& target) const {
  CAIRN_TRY_VOID(call_import(target, {"CAIRN.IMPORT", "ABORT", fmt::format("{}{}", kFileImportPrefix, run_)}));
  for (const std::string& id : {fmt::format("{}{}{}", kLoadIdPrefix, kFileImportPrefix, run_), merging_id(),
                                fmt::format("{}{}", kCompleteFileImportPrefix, run_)})
    CAIRN_TRY_VOID(call_import(target, {"CAIRN.IMPORT", "ABORT", id}));
  return {};
}

Result<void> FileImport::await_undo() {
  const std::string id = log_database_ ? merging_id() : fmt::format("{}{}", kFileImportPrefix, run_);
  return ImportProgress::await_end_of_import(target_, name_in_import_id(id));
}

}  // namespace cairn::server::transfer
