// The keyspaces that follow one import, as the importer sees them (docs/internals/decisions/imports.md).
#pragma once

#include <optional>
#include <unordered_map>

#include "server/transfer/target.h"

namespace cairn::server::transfer {

// Identifies a write among all of an import.
struct WriteId {
  uint64_t position = 0;
  uint16_t slot = 0;
  auto operator<=>(const WriteId&) const = default;
};

// Every write has a position. The positions of one slot rise, and each run of an import gives a write the same one.
class ImportProgress {
 public:
  static constexpr uint64_t kFirstPosition = 2;  // At 1 everything is emptied.
  struct Database {
    uint64_t keyspace = 0;
    std::string import;  // empty: it follows none
  };
  static Result<std::map<uint64_t, Database>> databases_of(Target& target);
  static Result<size_t> abort_all(Target& target);  // returns the number of imports

  // It goes on with the import of this name, if the cluster has one. It writes nothing.
  static Result<ImportProgress> open(Target& target, const std::string& name);
  bool resumes() const { return resumes_; }
  const std::string& run() const { return run_; }  // changes when it begins again

  Result<void> check(uint64_t database);   // that it follows this import, or is empty
  Result<void> attach(uint64_t database);  // apply() and look() do that too
  bool has_passed(uint64_t position) const { return position <= passed_; }

  // `what` names the command in an error.
  Result<void> apply(uint64_t database, WriteId write, std::span<const std::string> words,
                     std::function<std::string()> what);
  // Reads a key, also if it is due.
  Result<std::string> look(uint64_t database, std::string_view command, std::string_view key);
  Result<void> flush(std::optional<uint64_t> database, uint64_t position);  // none: all that follow
  Result<void> begin_again();
  Result<void> check_still_followed();
  Result<void> end();

  // After an error, this names the write that the cluster has refused for its words or its keys.
  std::optional<WriteId> refused() const { return refused_; }
  // After an error, this lets the importer send again from an earlier position.
  void rewind();

 private:
  ImportProgress(Target& target, std::string name) : target_(&target), name_(std::move(name)) {}
  Result<void> order(uint64_t database, std::initializer_list<std::string_view> words);
  Result<void> rename(std::string run, uint64_t passed);
  void note_reply(WriteId write, std::string_view reply);

  Target* target_;
  std::string name_, run_, id_;
  uint64_t passed_ = 1;  // All up to it is applied, whatever the rows of the slots say.
  bool resumes_ = false;
  std::optional<WriteId> refused_;
  std::map<uint64_t, Database> databases_;
  std::unordered_map<uint64_t, uint64_t> previous_;  // by database and slot
};

}  // namespace cairn::server::transfer
