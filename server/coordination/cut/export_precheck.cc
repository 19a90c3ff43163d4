#include "server/coordination/cut/export_precheck.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "server/call/peers.h"
#include "server/cluster/state/directory.h"
#include "server/commands/databases.h"
#include "server/commands/dump/dump.h"
#include "server/commands/dump/rdb.h"
#include "server/commands/scripting/exported_libraries.h"
#include "server/commands/scripting/function_libraries.h"

namespace cairn::server {
namespace {
using OddKind = KeyPage::Odd::Kind;

std::string count_with_example(uint64_t count, std::string_view one, std::string_view many, std::string_view first) {
  return count == 1 ? fmt::format("1 {} ({})", one, first) : fmt::format("{} {} (such as {})", count, many, first);
}

std::string describe_valkey_libraries(const std::vector<std::string>& names) {
  return fmt::format("function libraries that use `server` or another name of Valkey instead of `redis` ({})",
                     fmt::join(names, ", "));
}
}  // namespace

std::vector<std::string> prefixes_exported_into_first_database(const Directory& directory, KeyspaceId keyspace) {
  std::vector<std::string> prefixes;
  // A node of 0.33 cannot make such pages.
  if (directory.level() < kRuleUpkeepLevel) return prefixes;
  for (const PrefixRule& rule : directory.keyspace(keyspace).rules) {
    if (rule.active()) prefixes.push_back(rule.prefix);
  }
  return prefixes;
}

void ExportPrecheck::tally_key_page(const sharding::RangeDescriptor& range, const KeyPage& page, bool has_rules) {
  keys_ += page.keys;
  const bool needs_number =
      has_rules ? std::ranges::count(page.odd, OddKind::kBesideRules, &KeyPage::Odd::kind) != 0 : page.keys > 0;
  if (needs_number) highest_number_ = std::max<uint64_t>(highest_number_, range.number);
  for (const KeyPage::Odd& key : page.odd) {
    if (dialect_.cairn_types &&
        (key.kind == OddKind::kSeries || key.kind == OddKind::kBloomFilter || key.kind == OddKind::kDocument))
      continue;
    Tally& tally = odd_[key.kind];
    if (tally.count++ == 0) tally.first = fmt::format("{} in database {}", sharding::quoted(key.name), key.database);
  }
}

void ExportPrecheck::sort_libraries(const Directory& directory) {
  const auto libraries =
      FunctionLibraries::decode(directory.shared(static_cast<char>(ClusterWideValues::Name::kLibraries)).bytes);
  for (const auto& [name, library] : libraries.all()) {
    const bool needs_valkey = (dialect_.is_redis() || dialect_.name.empty()) && needs_valkey_to_load(library.text);
    if (needs_valkey) valkey_libraries_.push_back(name);
    if (!needs_valkey || !dialect_.is_redis()) append_library_record(library_records_, library.text);
  }
}

uint64_t ExportPrecheck::count_unexportable_keys() const {
  const auto count = [&](OddKind kind) { return odd_.contains(kind) ? odd_.at(kind).count : 0; };
  return count(OddKind::kSeries) + count(OddKind::kBloomFilter) + (dialect_.documents ? 0 : count(OddKind::kDocument));
}

ExportPrecheck::Losses ExportPrecheck::describe_unexportable_data(const Directory& directory) const {
  Losses lost;
  for (const auto& [kind, tally] : odd_) {
    if (kind == OddKind::kSeries)
      lost.unwritten.push_back(count_with_example(tally.count, "time series", "time series", tally.first));
    if (kind == OddKind::kDocument && !dialect_.documents)
      lost.unsupported.push_back(count_with_example(tally.count, "JSON document", "JSON documents", tally.first));
    if (kind == OddKind::kBloomFilter)
      lost.unwritten.push_back(count_with_example(tally.count, "Bloom filter", "Bloom filters", tally.first));
    if (kind == OddKind::kSiblings)
      lost.unsupported.push_back("the older siblings of " +
                                 count_with_example(tally.count, "string", "strings", tally.first));
    if (kind == OddKind::kExpiringFields && dialect_.field_expiries == rdb::Dialect::FieldExpiries::kNone)
      lost.unsupported.push_back("the expiries of fields in " +
                                 count_with_example(tally.count, "hash", "hashes", tally.first));
  }
  if (!valkey_libraries_.empty() && dialect_.is_redis())
    lost.unsupported.push_back(describe_valkey_libraries(valkey_libraries_));
  Tally indexes;
  for (const auto& [keyspace, known] : directory.all_indexes()) {
    for (const IndexRecord::Index& index : known.record.indexes) {
      if (index.definition.of_labels() || indexes.count++ > 0) continue;
      indexes.first = fmt::format("{} in database {}", sharding::quoted(index.definition.name),
                                  directory.keyspace(keyspace).number);
    }
  }
  if (indexes.count > 0) lost.unwritten.push_back(count_with_example(indexes.count, "index", "indexes", indexes.first));
  return lost;
}

std::vector<std::string> ExportPrecheck::notes_for_loading_file(const Directory& directory) const {
  std::vector<std::string> lines;
  for (const auto& [id, keyspace] : directory.keyspaces()) {
    if (consensus::is_convergent(id)) {
      lines.push_back(
          fmt::format("database {} is not a point-in-time snapshot, because keyspace {} has no single leader",
                      keyspace.number, keyspace.name));
      for (const std::string& prefix : prefixes_exported_into_first_database(directory, id))
        lines.push_back(fmt::format("nor are the keys of database 0 that begin with {}", sharding::quoted(prefix)));
    }
    for (const PrefixRule& rule : keyspace.rules) {
      if (!rule.active() || directory.level() >= kRuleUpkeepLevel) continue;
      lines.push_back(
          fmt::format("keys that begin with {} are in database {}, and come into database 0 only from level {} on",
                      sharding::quoted(rule.prefix), keyspace.number, kRuleUpkeepLevel));
    }
  }
  if (dialect_.documents && odd_.contains(OddKind::kDocument))
    lines.emplace_back("the server that loads the file needs a module for JSON");
  // A client that names no server may be saving a file for Valkey or Cairn.
  if (!valkey_libraries_.empty() && !dialect_.is_redis())
    lines.push_back("Redis cannot load this file, because it has " + describe_valkey_libraries(valkey_libraries_));
  if (highest_number_ >= kDatabases && !dialect_.cairn_types)
    lines.push_back(fmt::format("the server that loads the file needs `databases {}`", highest_number_ + 1));
  return lines;
}

std::string ExportPrecheck::rdb_file_header(uint64_t wall_ms, std::span<const std::string> remarks) const {
  std::string out = dialect_.rdb_magic_and_version(odd_.contains(OddKind::kExpiringFields));
  const auto note = [&](std::string_view name, std::string_view text) {
    rdb::put_string(out += static_cast<char>(rdb::kNoteRecord), name);
    rdb::put_string(out, text);
  };
  note("ctime", std::to_string(wall_ms / 1000));
  for (const std::string& remark : remarks) note("%cairn", remark);
  return out + library_records_;
}

}  // namespace cairn::server
