#include "server/cluster/planner/index_grants.h"

#include <fmt/format.h>

#include <algorithm>

#include "server/commands/index/index_rows.h"
#include "server/commands/index/tolerance.h"
#include "server/commands/rows/level_message.h"
#include "server/resp/error_texts.h"

namespace cairn::server {
namespace {
constexpr std::string_view kCancelWord = "cancel", kCancelled = "its job was cancelled";
// The ranges may know changes of indexes that a recovery has lost in the system range. It skips so many ids and
// versions.
constexpr uint32_t kSkippedInRecovery = 1000;

// FT.ALTER always adds a field. A predecessor with all fields is from before a recovery: it lacks postings, so the
// index must never go back to it. Until the index is built again, clients cannot add unique values.
bool is_being_repaired(const IndexRecord::Index& index) {
  return index.predecessor && index.predecessor->fields.size() == index.definition.fields.size();
}

class IndexGrant {
 public:
  IndexGrant(const Request& request, const Directory& directory)
      : request_(request), directory_(directory), record_(directory.indexes(keyspace_).record) {}

  Result<DirectoryChange> create() {
    auto wanted = search::Definition::decode(request_.text);
    if (!wanted) return refuse("ERR the leader of the system range cannot read this index");
    if (record_.find_by_name_or_alias(wanted->name) != nullptr) return refuse(std::string(kIndexExists));
    CAIRN_TRY_VOID(check_keyspace(*wanted));
    wanted->id = ++record_.last_id;
    record_.indexes.push_back({*wanted});
    if (!wanted->of_labels()) CAIRN_TRY_VOID(check_size());
    return changed(fmt::format("{} is created", name_of(*wanted)));
  }

  Result<DirectoryChange> change() {
    if (directory_.level() < kDocumentIndexesLevel)
      return refuse(needs_level("altering an index or an alias", kDocumentIndexesLevel));
    std::vector<std::string_view> words;
    Decoder in(request_.text);
    while (!in.at_end()) words.push_back(in.bytes());
    const std::string_view command = in.ok() && words.size() > 1 ? words[0] : "";
    if (command == "FT.ALTER") return alter(words);
    if (command == "FT.ALIASDEL") return delete_alias(words[1]);
    if (words.size() == 3 && (command == "FT.ALIASADD" || command == "FT.ALIASUPDATE"))
      return set_alias(words[1], words[2], command == "FT.ALIASUPDATE");
    return refuse("ERR the leader of the system range cannot read this change of an index");
  }

  Result<DirectoryChange> drop() {
    if (request_.text == kCancelWord) {
      const auto index = std::ranges::find(record_.indexes, request_.serial,
                                           [](const IndexRecord::Index& one) { return one.definition.id; });
      if (index == record_.indexes.end()) return unknown();
      const bool is_new = index->id_before_changes == 0 && index->percent < IndexRecord::kBuilt;
      if (!is_new && index->failure.empty()) return cancel_change(*index);
    }
    const auto goes = [&](const IndexRecord::Index& index) {
      if (request_.serial == 0) return !index.definition.of_labels();
      return index.lasting_id() == request_.serial || index.definition.id == request_.serial;
    };
    const auto first = std::ranges::find_if(record_.indexes, goes);
    if (first == record_.indexes.end()) return request_.serial == 0 ? nothing() : unknown();
    const std::string name = request_.serial == 0 ? "every index" : name_of(first->definition);
    std::erase_if(record_.indexes, goes);
    return changed(name + " is dropped");
  }

  Result<DirectoryChange> tell() {
    const auto index = std::ranges::find_if(record_.indexes, [&](const IndexRecord::Index& one) {
      return one.definition.id == request_.serial ||
             (!request_.text.empty() && one.predecessor && one.predecessor->id == request_.serial);
    });
    if (index == record_.indexes.end() || !index->failure.empty()) return unknown();
    if (!request_.text.empty()) {
      const std::string_view cause = cause_of_index_failure(request_.text);
      if (const std::string_view mark = tolerance_for_failure(*index); !mark.empty()) {
        const bool is_marked = indexing::tolerates(index->definition, mark) &&
                               (!index->predecessor || indexing::tolerates(*index->predecessor, mark));
        if (is_marked) return nothing();
        if (tolerate(*index, mark)) return changed(fmt::format("{} goes on: {}", name_of(index->definition), cause));
      }
      if (index->definition.id == request_.serial && can_undo_change(*index))
        return undo_change(*index, request_.text, cause);
      index->failure = request_.text;
      index->predecessor.reset();
      return changed(fmt::format("{} has failed: {}", name_of(index->definition), cause));
    }
    const auto percent = static_cast<uint8_t>(std::min<uint64_t>(request_.node.value, IndexRecord::kBuilt));
    if (percent <= index->percent) return nothing();
    index->percent = percent;
    if (percent == IndexRecord::kBuilt && std::exchange(index->predecessor, std::nullopt)) {
      index->definition.inert.erase(std::string(indexing::kKeepsDuplicates));
      ++record_.version;
    }
    return written(fmt::format("{} is built to {} %", name_of(index->definition), percent));
  }

 private:
  static Error refuse(std::string text) { return {ErrorCode::kInvalidArgument, std::move(text)}; }
  static Result<DirectoryChange> unknown() { return Error{ErrorCode::kNotFound, std::string(kNoSuchIndexToDrop)}; }
  static Result<DirectoryChange> nothing() {
    DirectoryChange change;
    change.events = {"nothing is to be done"};
    return change;
  }
  static std::string name_of(const search::Definition& index) {
    return index.of_labels() ? "the index of labels" : "index " + sharding::quoted(index.name);
  }

  // The built-in index of time series labels has an empty name. It is never found here, so clients cannot change it.
  IndexRecord::Index* find(std::string_view name_or_alias) {
    const IndexRecord::Index* found = name_or_alias.empty() ? nullptr : record_.find_by_name_or_alias(name_or_alias);
    return found == nullptr ? nullptr : &record_.indexes[static_cast<size_t>(found - record_.indexes.data())];
  }

  // The new id makes the ranges build the index again. Until they have, queries read the documents.
  Result<DirectoryChange> alter(search::Words words) {
    IndexRecord::Index* index = find(words[1]);
    if (index == nullptr) return Error{ErrorCode::kNotFound, std::string(kNoSuchIndex)};
    if (!index->failure.empty()) return refuse("ERR the index has failed; drop it, and make it again");
    if (is_being_repaired(*index))
      return refuse("ERR the index is being rebuilt after a recovery; alter it when `indexing` in FT.INFO is 0");
    CAIRN_TRY(search::Definition altered, search::alter_definition(index->definition, words));
    index->id_before_changes = index->lasting_id();
    if (!index->predecessor) index->predecessor = std::move(index->definition);
    index->failure_of_change.clear();
    altered.inert.erase(std::string(indexing::kLeavesOutLarge));
    altered.id = ++record_.last_id;
    const std::string event = name_of(altered) + " is altered";
    index->definition = std::move(altered);
    index->percent = 0;
    sort_by_id();
    CAIRN_TRY_VOID(check_size());
    return changed(event);
  }

  // Returns the mark with which the index survives the failure in the request, or nothing if it must fail.
  std::string_view tolerance_for_failure(const IndexRecord::Index& index) const {
    if (directory_.level() < kIndexRepairsLevel) return {};
    if (!request_.text.starts_with(indexing::kTooLargeFailure))
      return is_being_repaired(index) ? indexing::kKeepsDuplicates : "";
    const bool is_in_use =
        index.percent == IndexRecord::kBuilt || is_being_repaired(index) || index.definition.id != request_.serial;
    return is_in_use ? indexing::kLeavesOutLarge : "";
  }

  bool tolerate(IndexRecord::Index& index, std::string_view mark) const {
    if (!indexing::add_tolerance(index.definition, mark)) return false;
    if (index.predecessor && !indexing::add_tolerance(*index.predecessor, mark)) return false;
    if (mark == indexing::kKeepsDuplicates)
      index.failure_of_change = std::string(indexing::kDuplicatesKept) + request_.text;
    return true;
  }

  bool can_undo_change(const IndexRecord::Index& index) const {
    return index.predecessor && !is_being_repaired(index) && directory_.level() >= kUndoneAlterLevel;
  }

  Result<DirectoryChange> cancel_change(IndexRecord::Index& index) {
    if (can_undo_change(index)) return undo_change(index, kCancelled, kCancelled);
    return refuse("ERR the index has no earlier state to go back to; FT.DROPINDEX drops it");
  }

  // Restores the definition from before FT.ALTER, which the ranges have kept maintaining. IndexBuildMonitor finds out
  // how much of it is built.
  DirectoryChange undo_change(IndexRecord::Index& index, std::string_view failure, std::string_view cause) {
    index.definition = *std::exchange(index.predecessor, std::nullopt);
    index.percent = 0;
    index.failure_of_change = failure;
    const std::string event = fmt::format("{} has its earlier fields again: {}", name_of(index.definition), cause);
    sort_by_id();
    return changed(event);
  }

  void sort_by_id() {
    std::ranges::sort(record_.indexes, {}, [](const IndexRecord::Index& one) { return one.definition.id; });
  }

  // Ranges know no aliases, so the version of their catalog stays.
  Result<DirectoryChange> set_alias(std::string_view alias, std::string_view name, bool may_move) {
    IndexRecord::Index *index = find(name), *holder = find(alias);
    if (index == nullptr || index->definition.name != name)
      return Error{ErrorCode::kNotFound, std::string(kNoSuchIndex) + " (or name is an alias itself)"};
    if (alias.empty()) return refuse("ERR an alias needs a name");
    if (holder != nullptr && holder->definition.name == alias) return refuse("ERR the alias is the name of an index");
    if (holder != nullptr && !may_move) return refuse(std::string(kAliasExists));
    if (holder != nullptr) std::erase(holder->aliases, alias);
    index->aliases.emplace_back(alias);
    CAIRN_TRY_VOID(check_size());
    return written(fmt::format("{} has the alias {}", name_of(index->definition), sharding::quoted(alias)));
  }

  Result<DirectoryChange> delete_alias(std::string_view alias) {
    IndexRecord::Index* holder = find(alias);
    if (holder == nullptr || std::erase(holder->aliases, alias) == 0)
      return Error{ErrorCode::kNotFound, std::string(kNoSuchAlias)};
    return written(fmt::format("the alias {} is deleted", sharding::quoted(alias)));
  }

  Result<void> check_size() const {
    const auto named = [](const IndexRecord::Index& index) { return !index.definition.of_labels(); };
    if (std::cmp_less_equal(std::ranges::count_if(record_.indexes, named), kIndexesMax) &&
        record_.encode().size() <= kIndexRecordBytesMax)
      return {};
    return refuse(
        fmt::format("ERR a keyspace has at most {} indexes, with definitions and aliases of {} bytes together",
                    kIndexesMax, kIndexRecordBytesMax));
  }

  Result<void> check_keyspace(const search::Definition& wanted) const {
    if (is_ordered(keyspace_) || consensus::is_convergent(keyspace_) || keyspace_ == kCursorKeyspace)
      return refuse("ERR Cairn does not support indexes in an ordered or a convergent keyspace");
    const bool whole = is_default(keyspace_) ? directory_.whole() : sharding_bits(keyspace_) == kWholeKeyspace;
    if (whole && wanted.scope != search::Scope::kLocal)
      return refuse("ERR Cairn does not support SCOPE GLOBAL in a keyspace with the sharding whole");
    for (const auto& [id, other] : directory_.keyspaces()) {
      for (const PrefixRule& rule : other.rules) {
        if (rule.from != keyspace_ || !index_overlaps_prefix(wanted, rule.prefix)) continue;
        return refuse(
            fmt::format("ERR a rule gives the keys with the prefix {} to keyspace {}: choose a PREFIX without them, or "
                        "SELECT {} and make the index there",
                        sharding::quoted(rule.prefix), other.name, other.number));
      }
    }
    return {};
  }

  DirectoryChange changed(const std::string& event) {
    ++record_.version;
    return written(event);
  }
  DirectoryChange written(const std::string& event) {
    DirectoryChange change;
    const std::string& keyspace = directory_.keyspace(keyspace_).name;
    change.events = {fmt::format("keyspace {}: {}", is_default(keyspace_) ? "default" : keyspace, event)};
    change.indexes[keyspace_] = std::move(record_);
    return change;
  }

  const Request& request_;
  const Directory& directory_;
  const KeyspaceId keyspace_{static_cast<uint32_t>(request_.slot)};
  IndexRecord record_;
};

}  // namespace

Result<DirectoryChange> plan_index_request(const Request& request, const Directory& directory) {
  if (directory.level() < kIndexesLevel || !directory.keyspaces().contains({static_cast<uint32_t>(request.slot)}))
    return Error{ErrorCode::kInvalidArgument, "ERR the keyspace is deleted, or the cluster is being upgraded"};
  IndexGrant grant(request, directory);
  if (request.kind == Request::Kind::kCreateIndex) return grant.create();
  if (request.kind == Request::Kind::kChangeIndex) return grant.change();
  return request.kind == Request::Kind::kDropIndex ? grant.drop() : grant.tell();
}

Request make_index_change_request(KeyspaceId keyspace, search::Words words) {
  Request request{.kind = Request::Kind::kChangeIndex, .slot = keyspace.value};
  for (const std::string_view word : words) put_bytes(request.text, word);
  return request;
}

Request make_index_cancellation(KeyspaceId keyspace, uint64_t index) {
  return {.kind = Request::Kind::kDropIndex, .slot = keyspace.value, .serial = index, .text = std::string(kCancelWord)};
}

std::string_view cause_of_index_failure(std::string_view failure) {
  return failure.starts_with(indexing::kTooLargeFailure) ? "a document is too large for a global index"
                                                         : "two keys have the same unique value";
}

// The new id makes the ranges build the index again. Until they have, queries read the documents.
void rebuild_global_indexes(const Directory& directory, DirectoryChange& change) {
  const auto is_affected = [](const IndexRecord::Index& index) {
    return index.definition.scope != search::Scope::kLocal && index.failure.empty();
  };
  for (const auto& [keyspace, known] : directory.all_indexes()) {
    if (std::ranges::none_of(known.record.indexes, is_affected)) continue;
    IndexRecord& record = change.indexes[keyspace] = known.record;
    record.version += kSkippedInRecovery;
    record.last_id += kSkippedInRecovery;
    for (IndexRecord::Index& index : record.indexes) {
      if (!is_affected(index)) continue;
      if (!index.predecessor) index.predecessor = index.definition;
      // An FT.ALTER under way can no longer be undone. Its fields join the predecessor, and add no terms there.
      for (std::vector<search::Field>& fields = index.predecessor->fields; !is_being_repaired(index);) {
        search::Field& field = fields.emplace_back(index.definition.fields.at(fields.size()));
        field.no_index = true;
        field.unique = false;
      }
      index.id_before_changes = index.lasting_id();
      index.definition.id = ++record.last_id;
      index.percent = 0;
      change.events.push_back(fmt::format("index {} is built again", sharding::quoted(index.definition.name)));
    }
    std::ranges::sort(record.indexes, {}, [](const IndexRecord::Index& one) { return one.definition.id; });
  }
}

bool index_overlaps_prefix(const search::Definition& index, std::string_view prefix) {
  const auto refines = [&](const std::string& own) { return own.starts_with(prefix); };
  const bool takes_terms = indexing::kTermKey.starts_with(prefix) || prefix.starts_with(indexing::kTermKey);
  if (takes_terms && index.scope != search::Scope::kLocal) return true;
  return !index.of_labels() && (index.has_prefix_matching(prefix) || std::ranges::any_of(index.prefixes, refines));
}

const search::Definition* index_conflicting_with_prefix(const Directory& directory, KeyspaceId keyspace,
                                                        std::string_view prefix) {
  for (const IndexRecord::Index& index : directory.indexes(keyspace).record.indexes) {
    if (index_overlaps_prefix(index.definition, prefix)) return &index.definition;
  }
  return nullptr;
}

}  // namespace cairn::server
