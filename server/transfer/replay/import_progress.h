// The keyspaces that follow one import, as the importer sees them (docs/design/backups.md#imports).
#pragma once

#include <optional>
#include <unordered_map>

#include "server/transfer/prefix_rules.h"
#include "server/transfer/target.h"

namespace cairn::server::transfer {

// The import of an RDB file takes an id with this prefix when it has all its keys. An abort then keeps them.
inline constexpr std::string_view kCompleteFileImportPrefix = "rdb-done-";

// Identifies one write among all writes of an import.
struct WriteId {
  uint64_t position = 0;
  uint16_t slot = 0;
  auto operator<=>(const WriteId&) const = default;
};

// The importer's side of CAIRN.IMPORT. It attaches keyspaces to an import, and sends each write with a position. The
// cluster remembers the last position of each slot, so a write that is sent again is applied only once.
// Invariants: the positions of one slot rise, and an import that resumes gives each write the position that it had
// before.
class ImportProgress {
 public:
  // An import numbers its writes from here on. Number 1 is the flush with which an import starts over.
  static constexpr uint64_t kFirstPosition = 2;
  struct Database {
    uint64_t keyspace = 0;
    std::string import;  // The id of the import that writes into the database, or empty.
  };
  static Result<std::map<uint64_t, Database>> fetch_database_imports(Target& target);
  // Whether the cluster can answer LOADING during an import, and undo it.
  static Result<bool> can_load(Target& target);
  struct Aborted {
    size_t undone = 0, kept = 0;  // The imports that were still loading, and the others, whose keys stay.
  };
  // Ends every import of the cluster, and waits until the loads among them are undone.
  static Result<Aborted> abort_all_imports(Target& target);
  // Waits until no database follows an import of this name, as name_in_import_id() gives it.
  static Result<void> await_end_of_import(Target& target, std::string_view name);

  // Resumes the import called `name` if the cluster has one, and otherwise prepares a new one. It writes nothing.
  static Result<ImportProgress> resume_or_prepare_import(Target& target, const std::string& name);
  bool resumes() const { return resumes_; }
  // The run identifies this attempt at the import. flush_and_restart_import() changes it.
  const std::string& run() const { return run_; }

  // The next two also cover the keyspaces to which prefix rules send keys of the database.
  // Fails unless the database is assigned to this import already, or is empty and assigned to no import.
  Result<void> check_database_empty_and_unclaimed(uint64_t database);
  // Assigns the database to this import. send_write_at_position() and read_ignoring_expiry() call this themselves.
  Result<void> attach_database(uint64_t database);
  bool has_attached_database() const;
  const PrefixRules& rules() const { return rules_; }  // Those of an attached database no longer change.
  bool has_passed(uint64_t position) const { return position <= passed_; }

  // `describe_command` names the command in an error. The write goes to the keyspace that stores `key`.
  Result<void> send_write_at_position(uint64_t database, std::string_view key, WriteId write,
                                      std::span<const std::string> words,
                                      std::function<std::string()> describe_command);
  // Runs a reading command on a key, even if the key has expired, and returns the first value of the reply.
  Result<std::string> read_ignoring_expiry(uint64_t database, std::string_view command, std::string_view key);
  // Runs a command that changes an index or an alias, and returns its reply. It has no position, and may run twice.
  Result<std::string> run_index_command(uint64_t database, std::span<const std::string> words);
  // Empties one database, or all that are assigned to this import if `database` has no value.
  Result<void> flush_databases_at_position(std::optional<uint64_t> database, uint64_t position);
  Result<void> flush_and_restart_import();
  // Lets clients read the keyspaces. Requires: they have a full copy, and no write behind it was sent.
  Result<void> end_load();
  Result<void> check_databases_still_attached();
  // Fails if an abort has undone the import.
  Result<void> end_import_on_cluster();

  // After an error, this names the write that the cluster has refused because of its arguments or its keys.
  std::optional<WriteId> refused() const { return refused_; }
  // After an error, this lets the importer send again from an earlier position.
  void drain_writes_and_reset_tracking();

 private:
  ImportProgress(Target& target, std::string name) : target_(&target), name_(std::move(name)) {}
  Result<void> call_and_require_success(uint64_t database, std::initializer_list<std::string_view> words);
  std::string claim_id_of(uint64_t database) const;
  bool is_attached(uint64_t database) const;
  Result<void> check_keyspace_empty_and_unclaimed(uint64_t database);
  Result<void> check_keyspace_empty(uint64_t database);
  Result<void> check_shares_no_keyspace(uint64_t database) const;
  Result<void> attach_keyspace(uint64_t database);
  Result<void> change_import_id(std::string run, uint64_t passed_position, bool is_loading);
  void record_if_write_refused(WriteId write, std::string_view error);

  Target* target_;
  std::string name_, run_, id_;
  // Every write of the import up to this position is applied, whatever position the cluster has stored for its slot.
  uint64_t passed_ = 1;
  bool resumes_ = false, can_load_ = false;
  std::optional<WriteId> refused_;
  std::map<uint64_t, Database> databases_;
  PrefixRules rules_;
  std::set<uint64_t> ready_;  // These databases are attached, and so are the keyspaces behind their rules.
  // The position of the last write that was sent, for each database and slot.
  std::unordered_map<uint64_t, uint64_t> previous_;
};

}  // namespace cairn::server::transfer
