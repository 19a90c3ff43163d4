#include "server/transfer/replay/import_progress.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <random>
#include <set>

#include "server/commands/dump/load_marks.h"
#include "server/commands/import.h"
#include "server/commands/key_access.h"
#include "sharding/slot.h"

namespace cairn::server::transfer {
namespace {
std::string make_import_run_id(std::string_view name) {
  std::random_device chance;
  return fmt::format("{}-{:08x}{:08x}", name, chance(), chance());
}
uint64_t parse_decimal_at_offset(const std::string& text, size_t at = 0) {
  return std::strtoull(text.c_str() + at, nullptr, 10);
}
}  // namespace

Result<std::map<uint64_t, ImportProgress::Database>> ImportProgress::fetch_database_imports(Target& target) {
  CAIRN_TRY(const std::string reply, target.send_and_await_reply(0, {"CAIRN.IMPORT", "LIST"}));
  CAIRN_TRY(const std::vector<std::string> words, flatten_reply(reply));
  std::map<uint64_t, Database> all;
  for (size_t i = 0; i + 2 < words.size(); i += 3)
    all[parse_decimal_at_offset(words[i])] = {parse_decimal_at_offset(words[i + 1]), words[i + 2]};
  return all;
}

// No import has this id. A cluster below kLoadsLevel answers with ERR, because it does not know ABORT.
Result<bool> ImportProgress::can_load(Target& target) {
  CAIRN_TRY(const std::string reply, target.send_and_await_reply(0, {"CAIRN.IMPORT", "ABORT", "none"}));
  if (reply.starts_with("-ERR")) return false;
  CAIRN_TRY_VOID(flatten_reply(reply));
  return true;
}

Result<ImportProgress::Aborted> ImportProgress::abort_all_imports(Target& target) {
  CAIRN_TRY(const auto all, fetch_database_imports(target));
  std::set<std::string> ids;
  Aborted aborted;
  for (const auto& [number, database] : all) {
    const std::string& id = database.import;
    if (id.empty() || id == kPartialLoadId || !ids.insert(id).second) continue;
    const bool undoes = id.starts_with(kLoadIdPrefix) ||
                        (id.starts_with(kFileImportPrefix) && !id.starts_with(kCompleteFileImportPrefix));
    CAIRN_TRY_VOID(
        ImportProgress(target, "").call_and_require_success(0, {"CAIRN.IMPORT", undoes ? "ABORT" : "END", id}));
    CAIRN_TRY_VOID(await_end_of_import(target, name_in_import_id(id)));
    ++(undoes ? aborted.undone : aborted.kept);
  }
  return aborted;
}

Result<void> ImportProgress::await_end_of_import(Target& target, std::string_view name) {
  constexpr useconds_t kLookUs = 100'000;
  for (;; ::usleep(kLookUs)) {
    CAIRN_TRY(const auto all, fetch_database_imports(target));
    const auto follows = [name](const auto& one) { return name_in_import_id(one.second.import) == name; };
    if (std::ranges::none_of(all, follows)) return {};
  }
}

Result<ImportProgress> ImportProgress::resume_or_prepare_import(Target& target, const std::string& name) {
  ImportProgress own(target, name);
  CAIRN_TRY(own.can_load_, can_load(target));
  own.id_ = fmt::format("{}{}@1", own.can_load_ ? kLoadIdPrefix : "", make_import_run_id(name));
  CAIRN_TRY(own.databases_, fetch_database_imports(target));
  CAIRN_TRY(own.rules_, PrefixRules::fetch(target));
  for (const auto& [number, database] : own.databases_) {
    const std::string_view other = name_in_import_id(database.import);
    if (!other.starts_with(name + "-") || !other.contains('@') || database.import.starts_with(kUndoIdPrefix)) continue;
    own.id_ = database.import;
    own.resumes_ = true;
  }
  const std::string run_and_position(name_in_import_id(own.id_));
  own.run_ = run_and_position.substr(0, run_and_position.rfind('@'));
  own.passed_ = parse_decimal_at_offset(run_and_position, own.run_.size() + 1);
  return own;
}

Result<void> ImportProgress::call_and_require_success(uint64_t database,
                                                      std::initializer_list<std::string_view> words) {
  CAIRN_TRY(const std::string reply, target_->send_and_await_reply(database, words));
  CAIRN_TRY_VOID(flatten_reply(reply));
  return {};
}

// The id is the same in each run, so that the next run takes over the claim of a killed importer.
std::string ImportProgress::claim_id_of(uint64_t database) const {
  const auto known = databases_.find(database);
  return fmt::format("{}{}-{}", kClaimIdPrefix, name_, known != databases_.end() ? known->second.keyspace : database);
}

bool ImportProgress::is_attached(uint64_t database) const {
  const auto own = databases_.find(database);
  return own != databases_.end() && own->second.import == id_;
}

Result<void> ImportProgress::check_database_empty_and_unclaimed(uint64_t database) {
  for (const uint64_t holder : rules_.holders_behind(database))
    CAIRN_TRY_VOID(check_keyspace_empty_and_unclaimed(holder));
  return check_keyspace_empty_and_unclaimed(database);
}

Result<void> ImportProgress::check_keyspace_empty_and_unclaimed(uint64_t database) {
  CAIRN_TRY(databases_, fetch_database_imports(*target_));
  const auto own = databases_.find(database);
  if (own == databases_.end() || own->second.import == id_) return {};  // An unused number gets a new keyspace.
  if (own->second.import == claim_id_of(database)) return {};           // attach_database() counts its keys.
  if (own->second.import == kPartialLoadId) {
    return Error{ErrorCode::kInUse,
                 fmt::format("a recovery has left database {0} of the cluster partial, and an import of commands needs "
                             "an empty keyspace. Open it with `cairnd import --accept-partial {0}`, and flush it",
                             database)};
  }
  if (!own->second.import.empty()) {
    return Error{
        ErrorCode::kInUse,
        fmt::format("database {} of the cluster follows another import. `cairnd import --abort` ends that", database)};
  }
  return check_keyspace_empty(database);
}

Result<void> ImportProgress::check_keyspace_empty(uint64_t database) {
  const auto own = databases_.find(database);
  if (own == databases_.end()) return Error{ErrorCode::kInUse, fmt::format("database {} was deleted", database)};
  for (const auto& [number, other] : databases_) {
    if (other.keyspace != own->second.keyspace) continue;
    CAIRN_TRY(const std::string reply, target_->send_and_await_reply(number, {"DBSIZE"}));
    CAIRN_TRY_VOID(flatten_reply(reply));
    if (reply != ":0\r\n") {
      return Error{ErrorCode::kAlreadyExists,
                   fmt::format("database {} of the cluster has keys, and an import of commands needs an empty keyspace",
                               number)};
    }
  }
  return {};
}

// A flush in the source would empty such a keyspace for both databases. The keyspaces behind a database are attached
// after it, so one that is attached before it has a database of its own.
Result<void> ImportProgress::check_shares_no_keyspace(uint64_t database) const {
  const auto shared = [](uint64_t giver, uint64_t holder) {
    return Error{ErrorCode::kUnsupported, fmt::format("a rule gives keys of database {} to keyspace {}, where a "
                                                      "database of the source would go too. Name another one with --db",
                                                      giver, holder)};
  };
  for (const auto& [number, other] : databases_) {
    if (other.import != id_) continue;
    if (!is_attached(database) && rules_.holders_behind(database).contains(number)) return shared(database, number);
    if (rules_.holders_behind(number).contains(database)) return shared(number, database);
  }
  return {};
}

bool ImportProgress::has_attached_database() const {
  return std::ranges::any_of(databases_, [this](const auto& one) { return is_attached(one.first); });
}

// A keyspace can give a prefix away until it is fenced, so the rules are read again behind each new fence.
Result<void> ImportProgress::attach_database(uint64_t database) {
  if (ready_.contains(database) && is_attached(database)) return {};
  CAIRN_TRY_VOID(check_shares_no_keyspace(database));
  for (std::set<uint64_t> missing{database}; !missing.empty();) {
    for (const uint64_t number : missing) CAIRN_TRY_VOID(attach_keyspace(number));
    CAIRN_TRY(rules_, PrefixRules::fetch(*target_));
    missing = rules_.holders_behind(database);
    std::erase_if(missing, [this](uint64_t holder) { return is_attached(holder); });
  }
  ready_.insert(database);
  return {};
}

// An undo or a restart flushes every keyspace that has the import's id. So a keyspace gets that id only after it was
// counted empty behind a fence, since a client may write to it until then.
Result<void> ImportProgress::attach_keyspace(uint64_t database) {
  if (is_attached(database)) return {};
  CAIRN_TRY_VOID(check_keyspace_empty_and_unclaimed(database));
  if (is_attached(database)) return {};
  const std::string claim = claim_id_of(database);
  Result<void> claimed = call_and_require_success(0, {"CAIRN.IMPORT", "FOLLOW", claim, std::to_string(database)});
  if (claimed) {
    CAIRN_TRY(databases_, fetch_database_imports(*target_));
    claimed = check_keyspace_empty(database);
  }
  if (!claimed) {
    if (claimed.error().code != ErrorCode::kUnavailable)
      (void)call_and_require_success(0, {"CAIRN.IMPORT", "END", claim});
    return claimed;
  }
  CAIRN_TRY_VOID(call_and_require_success(0, {"CAIRN.IMPORT", "RENAME", claim, id_}));
  CAIRN_TRY(databases_, fetch_database_imports(*target_));
  if (is_attached(database)) return {};
  return Error{ErrorCode::kInUse, fmt::format("database {} of the cluster has stopped following", database)};
}

void ImportProgress::record_if_write_refused(WriteId write, std::string_view error) {
  if (error.starts_with("ERR ") || error.starts_with("WRONGTYPE ") || error.starts_with("NOGROUP ")) refused_ = write;
}

void ImportProgress::drain_writes_and_reset_tracking() {
  target_->drain_and_discard_replies();
  previous_.clear();
  refused_.reset();
}

Result<void> ImportProgress::send_write_at_position(uint64_t database, std::string_view key, WriteId write,
                                                    std::span<const std::string> words,
                                                    std::function<std::string()> describe_command) {
  const auto [position, slot] = write;
  if (has_passed(position)) return {};
  CAIRN_TRY_VOID(attach_database(database));
  const uint64_t holder = rules_.holder_of(database, key);
  const uint64_t previous = std::exchange(previous_[holder * sharding::kSlots + slot], position);
  Request request;
  request.add_command(
      {"CAIRN.IMPORT", "APPLY", id_, std::to_string(holder), std::to_string(previous), std::to_string(position)},
      words);
  request.done = [this, write, describe_command = std::move(describe_command)](std::string_view reply,
                                                                               bool /*repeated*/) -> Result<void> {
    const std::optional<std::string_view> error = first_error_in(reply);
    if (!error) return {};
    record_if_write_refused(write, *error);
    Error refusal = with_context(flatten_reply(reply).error(), describe_command());
    if (*error == kStringTooLong)
      refusal.message +=
          ". APPEND and SETRANGE cannot extend a string beyond 32 MiB in Cairn, but a new full copy or RDB file can "
          "bring it";
    return refusal;
  };
  return target_->send(0, std::move(request));
}

Result<std::string> ImportProgress::read_ignoring_expiry(uint64_t database, std::string_view command,
                                                         std::string_view key) {
  CAIRN_TRY_VOID(attach_database(database));
  CAIRN_TRY(const std::string reply, target_->send_and_await_reply(
                                         0, {"CAIRN.IMPORT", "APPLY", id_,
                                             std::to_string(rules_.holder_of(database, key)), "0", "0", command, key}));
  CAIRN_TRY(std::vector<std::string> words, flatten_reply(reply));
  return words.empty() ? std::string() : std::move(words[0]);
}

Result<std::string> ImportProgress::run_index_command(uint64_t database, std::span<const std::string> words) {
  CAIRN_TRY_VOID(attach_database(database));
  return target_->send_and_await_reply(database,
                                       std::move(Request().add_command({"CAIRN.IMPORT", "INDEX", id_}, words)));
}

// Changes the import's id. That invalidates the stored position of every slot, and commands still in flight are
// refused.
Result<void> ImportProgress::change_import_id(std::string run, uint64_t passed_position, bool is_loading) {
  std::string id = fmt::format("{}{}@{}", is_loading ? kLoadIdPrefix : "", run, passed_position);
  CAIRN_TRY_VOID(call_and_require_success(0, {"CAIRN.IMPORT", "RENAME", id_, id}));
  for (auto& [number, database] : databases_) database.import = database.import == id_ ? id : database.import;
  std::tie(run_, id_, passed_) = std::tuple(std::move(run), std::move(id), passed_position);
  previous_.clear();
  return {};
}

// A flush also deletes the stored positions of the slots, so the progress is recorded in the import's id instead.
Result<void> ImportProgress::flush_databases_at_position(std::optional<uint64_t> database, uint64_t position) {
  if (has_passed(position)) return {};
  if (database && is_attached(*database)) CAIRN_TRY_VOID(check_shares_no_keyspace(*database));
  const bool is_loading = id_.starts_with(kLoadIdPrefix);
  CAIRN_TRY_VOID(change_import_id(run_, position - 1, is_loading));
  const std::set<uint64_t> holders =
      database && is_attached(*database) ? rules_.holders_behind(*database) : std::set<uint64_t>();
  for (const auto& [number, one] : databases_) {
    if (one.import == id_ && (database.value_or(number) == number || holders.contains(number)))
      CAIRN_TRY_VOID(call_and_require_success(number, {"CAIRN.IMPORT", "FLUSH", id_}));
  }
  return change_import_id(run_, position, is_loading);
}

Result<void> ImportProgress::flush_and_restart_import() {
  CAIRN_TRY_VOID(change_import_id(make_import_run_id(name_), 0, can_load_));
  return flush_databases_at_position({}, 1);
}

Result<void> ImportProgress::end_load() {
  return id_.starts_with(kLoadIdPrefix) ? change_import_id(run_, passed_, false) : Result<void>();
}

Result<void> ImportProgress::check_databases_still_attached() {
  CAIRN_TRY(auto present, fetch_database_imports(*target_));
  for (const auto& [number, database] : databases_) {
    if (database.import == id_ && present[number].import != id_)
      return Error{ErrorCode::kInUse, fmt::format("database {} of the cluster has stopped following", number)};
  }
  return {};
}

// END answers OK also if an abort has come first, because it may be sent twice. So a load first takes an id that no
// abort undoes, and looks whether it has got it. All positions count as passed then, in case the importer is run again.
Result<void> ImportProgress::end_import_on_cluster() {
  if (id_.starts_with(kLoadIdPrefix)) {
    CAIRN_TRY_VOID(change_import_id(run_, UINT64_MAX, false));
    CAIRN_TRY_VOID(check_databases_still_attached());
  }
  return call_and_require_success(0, {"CAIRN.IMPORT", "END", id_});
}

}  // namespace cairn::server::transfer
