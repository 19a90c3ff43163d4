#include "server/cluster/planner/index_grants.h"
#include "server/commands/index/index_rows.h"

#include <fmt/format.h>

#include <algorithm>

namespace cairn::server {
namespace {

bool overlaps(const search::Definition& index, std::string_view prefix) {
  const auto refines = [&](const std::string& own) { return own.starts_with(prefix); };
  const bool takes_terms = indexing::kTermKey.starts_with(prefix) || prefix.starts_with(indexing::kTermKey);
  if (takes_terms && index.scope != search::Scope::kLocal) return true;
  return !index.of_labels() && (index.covers(prefix) || std::ranges::any_of(index.prefixes, refines));
}

class IndexGrant {
 public:
  IndexGrant(const Request& request, const Directory& directory)
      : request_(request), directory_(directory), record_(directory.indexes(keyspace_).record) {}

  Result<DirectoryChange> create() {
    auto wanted = search::Definition::decode(request_.text);
    if (!wanted) return refuse("ERR the leader of the system range cannot read this index");
    if (record_.find(wanted->name) != nullptr) return refuse("Index already exists");
    CAIRN_TRY_VOID(check_keyspace(*wanted));
    const auto named = [](const IndexRecord::Index& index) { return !index.definition.of_labels(); };
    wanted->id = ++record_.last_id;
    record_.indexes.push_back({*wanted});
    if (std::cmp_greater(std::ranges::count_if(record_.indexes, named), kIndexesMax) ||
        (!wanted->of_labels() && record_.encode().size() > kIndexRecordBytesMax)) {
      return refuse(fmt::format("ERR a keyspace has at most {} indexes, with definitions of {} bytes together",
                                kIndexesMax, kIndexRecordBytesMax));
    }
    return changed(fmt::format("{} is created", name_of(*wanted)));
  }

  Result<DirectoryChange> drop() {
    const auto goes = [&](const IndexRecord::Index& index) {
      return request_.serial == 0 ? !index.definition.of_labels() : index.definition.id == request_.serial;
    };
    const auto first = std::ranges::find_if(record_.indexes, goes);
    if (first == record_.indexes.end()) return request_.serial == 0 ? nothing() : unknown();
    const std::string name = request_.serial == 0 ? "every index" : name_of(first->definition);
    std::erase_if(record_.indexes, goes);
    return changed(name + " is dropped");
  }

  Result<DirectoryChange> tell() {
    const auto id = [](const IndexRecord::Index& index) { return index.definition.id; };
    const auto index = std::ranges::find(record_.indexes, request_.serial, id);
    if (index == record_.indexes.end() || !index->failure.empty()) return unknown();
    if (!request_.text.empty()) {
      index->failure = request_.text;
      return changed(fmt::format("{} has failed: two keys have the same unique value", name_of(index->definition)));
    }
    const auto percent = static_cast<uint8_t>(std::min<uint64_t>(request_.node.value, IndexRecord::kBuilt));
    if (percent <= index->percent) return nothing();
    index->percent = percent;
    return written(fmt::format("{} is built to {} %", name_of(index->definition), percent));
  }

 private:
  static Error refuse(std::string text) { return {ErrorCode::kInvalidArgument, std::move(text)}; }
  static Result<DirectoryChange> unknown() { return Error{ErrorCode::kNotFound, "Unknown Index name"}; }
  static Result<DirectoryChange> nothing() {
    DirectoryChange change;
    change.events = {"nothing is to be done"};
    return change;
  }
  static std::string name_of(const search::Definition& index) {
    return index.of_labels() ? "the index of labels" : "index " + sharding::quoted(index.name);
  }

  Result<void> check_keyspace(const search::Definition& wanted) const {
    if (is_ordered(keyspace_) || consensus::is_convergent(keyspace_) || keyspace_ == kCursorKeyspace)
      return refuse("ERR Cairn does not support indexes in an ordered or a convergent keyspace");
    const bool whole = is_default(keyspace_) ? directory_.whole() : sharding_bits(keyspace_) == kWholeKeyspace;
    if (whole && wanted.scope != search::Scope::kLocal)
      return refuse("ERR Cairn does not support SCOPE GLOBAL in a keyspace with the sharding whole");
    for (const auto& [id, other] : directory_.keyspaces()) {
      for (const PrefixRule& rule : other.rules) {
        if (rule.from != keyspace_ || !overlaps(wanted, rule.prefix)) continue;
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

Result<DirectoryChange> grant_index(const Request& request, const Directory& directory) {
  if (directory.level() < kIndexesLevel || !directory.keyspaces().contains({static_cast<uint32_t>(request.slot)}))
    return Error{ErrorCode::kInvalidArgument, "ERR the keyspace is deleted, or the cluster is being upgraded"};
  IndexGrant grant(request, directory);
  if (request.kind == Request::Kind::kCreateIndex) return grant.create();
  return request.kind == Request::Kind::kDropIndex ? grant.drop() : grant.tell();
}

const search::Definition* index_beside_rule(const Directory& directory, KeyspaceId keyspace, std::string_view prefix) {
  for (const IndexRecord::Index& index : directory.indexes(keyspace).record.indexes) {
    if (overlaps(index.definition, prefix)) return &index.definition;
  }
  return nullptr;
}

}  // namespace cairn::server
