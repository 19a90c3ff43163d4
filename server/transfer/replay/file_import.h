// The fence and the undo log of the import of an RDB file (docs/design/backups.md#loads).
#pragma once

#include <atomic>
#include <functional>
#include <set>
#include <string>

#include "server/transfer/import_survey.h"

namespace cairn::server::transfer {

// Between begin() and commit(), clients get LOADING. If the importer calls abort() or goes away, the cluster puts the
// old data back.
class FileImport {
 public:
  using ReadFile = std::function<Result<void>(Sink&)>;

  FileImport(Target& target, const Plan& plan, Existing existing, const Clock& clock);

  // Waits until the import of another RDB file has left the keyspaces of the plan. An earlier run with the same keys is
  // undone at once. It fails if they follow another kind of import. `tell` gets a line before each wait.
  static Result<void> await_other_imports(Target& target, const Plan& plan,
                                          const std::function<void(std::string_view)>& tell);

  // Closes the keyspaces. If they have keys, it calls `read_file` to write the undo log.
  Result<void> begin(const ReadFile& read_file);
  Result<void> commit();
  // Asks the cluster to undo the import. `target` may be another connection, and any thread may call this.
  Result<void> abort(Target& target) const;
  Result<void> await_undo();

 private:
  Result<std::set<uint64_t>> fetch_own_databases(std::set<uint64_t> own = {});  // Adds them to `own`.
  Result<void> choose_key_of_log();
  std::string merging_id() const;

  Target& target_;
  const Plan& plan_;
  const Existing existing_;
  const Clock& clock_;
  const std::string run_;  // All ids of this import contain it.
  std::string id_;
  std::atomic<char> lead_of_log_ =
      '\0';  // If set, the key of the undo log begins with it, and so escapes the prefix rules.
  std::optional<uint64_t> log_database_;  // None: the keyspaces were empty, so there is no undo log.
};

}  // namespace cairn::server::transfer
