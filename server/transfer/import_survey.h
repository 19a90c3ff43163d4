// The first pass over a source. It finds out all that can be known before anything is written or compared.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "base/clock.h"
#include "server/transfer/emptied_documents.h"
#include "server/transfer/left_out.h"
#include "server/transfer/library_texts.h"
#include "server/transfer/prefix_rules.h"
#include "server/transfer/replay_action.h"
#include "server/transfer/target.h"

namespace cairn::server::transfer {

// What an import does with a key that the cluster already has.
enum class Existing : uint8_t { kFail, kSkip, kReplace };

// What the operator has chosen on the command line.
struct Choices {
  // Maps a database of the source to one of the cluster. A database that is not listed keeps its number.
  std::map<uint64_t, uint64_t> databases = {};
  Existing existing = Existing::kFail, existing_libraries = Existing::kFail;
  bool skip_unsupported = false;
  std::function<void(const std::string&)> warn = {};  // See Plan::warn.
  bool only_compares = false;                         // Nothing is written, so a keyspace may be eventually consistent.
};

// The result of the first pass: what the second pass, which writes or compares, must know beforehand.
struct Plan {
  // Maps each database that the source uses to its database in the cluster. The numbers of the source are those before
  // its first SWAPDB.
  std::map<uint64_t, uint64_t> databases;
  PrefixRules rules;
  // A prefix rule sends some keys of one database to another keyspace. This maps each such keyspace to the database of
  // the cluster through which the import reaches it.
  std::map<uint64_t, uint64_t> ruled;
  std::set<uint64_t> diverted;  // Those of these keyspaces that get a key.
  uint64_t names_digest = 0;    // A hash of the names of all keys.
  std::set<uint64_t> left_out;  // The keys that the import leaves out, by their Key::offset.
  // The keys of `left_out` by their names, as they are before any command of the source has run.
  LeftOutKeys left_out_keys;
  // The consumer groups of each large stream as rdb::empty_stream_with_groups_payload(), by the stream's Key::offset.
  // They are written before the entries. A large stream that is not listed gets rdb::stream_metadata_restore_payloads()
  // after its entries.
  std::map<uint64_t, std::string> groups;
  // The function libraries of a running source's full copy, or those that a file has after its last command.
  LibraryTexts libraries;
  LibraryHashes replaced_libraries;  // The libraries of the cluster that the operator lets the source replace.
  std::vector<std::string> scripts;
  // The numbers of keys that are to be written, and of keys that have expired already.
  uint64_t keys = 0, due = 0;
  uint64_t commands = 0, digest = 0;  // The number of commands in the source, and a hash of them and of its bitmaps.
  uint64_t selected = 0;              // The database in which the commands that follow the source's keys begin.
  bool exact_expiries = true;         // A comparison checks expiries only with this.
  // The cluster may have followed the source as a replica, and Redis does not tell those all about consumer groups.
  bool may_be_replica = false;
  std::map<std::string, uint64_t> warnings;  // Maps each warning to the number of times that it applies.
  // The largest piece, argument and command that the cluster takes.
  size_t piece_bytes = kPieceBytesMax, argument_bytes = SIZE_MAX, command_bytes = SIZE_MAX;
  bool skips_unsupported = false;
  // Keys are written even if they have expired by the writer's clock, because the source has decided what is expired.
  bool writes_due_keys = false;
  EmptiedDocument emptied_document = EmptiedDocument::kUnknown;  // What the source does with one.
  // The databases of the cluster in which a rule of a time series may join two slots.
  std::set<uint64_t> whole;
  // Tells the user of a definition that the second pass leaves out, or that the cluster has already.
  std::function<void(const std::string&)> warn = [](const std::string&) {};

  // Returns the database of the cluster to which `key` goes, or null if the key is left out.
  const uint64_t* target_database_for(const Key& key) const;
  // Says which value in the command the cluster cannot store, as far as the arguments show. Empty: the cluster accepts
  // the command.
  std::string unsupported_reason(const CommandSpec& spec, std::span<const std::string> words) const;
  // Says why the cluster cannot take a definition, as far as that is known without asking. Empty: it may be sent.
  std::string unsupported_reason(const Command& definition) const;
  // Whether this database of the cluster can have a rule of a time series between the two keys.
  bool can_have_compaction_rule(uint64_t database, std::string_view source, std::string_view destination) const;
  // Takes the cluster's reply to a definition. A refusal is an error, unless the plan skips what is unsupported.
  Result<void> check_definition_reply(const Command& definition, std::string_view reply) const;
};

// A large key has this expiry, the last millisecond but 41 of the year 9999, until its last piece is written.
// So any later import knows that the key is unfinished, and begins it again.
inline constexpr std::string_view kUnfinished = "253402300799958";
// Tells from a reply to PEXPIRETIME whether the key exists. A key whose import is unfinished counts as absent.
bool expiry_reply_means_key_exists(std::string_view expiry);
inline bool is_due(uint64_t expire_ms, const Clock& clock) { return expire_ms != 0 && expire_ms <= clock.wall_ms(); }

// Fails if a keyspace of the plan evicts keys. It could evict a large key between two of its pieces.
Result<void> check_target_eviction_disabled(Target& target, const Plan& plan);

// A Sink that reads a whole source, and makes the Plan for importing or comparing it. It asks the cluster questions,
// but writes nothing. So an import that the survey refuses, for a key that exists or a value that Cairn cannot hold,
// has changed nothing.
// Invariant: no two databases of the source go to the same database of the cluster.
class ImportSurvey final : public Sink {
 public:
  ImportSurvey(Target& target, const TargetFacts& facts, const Choices& choices, const Clock& clock)
      : target_(target), facts_(facts), choices_(choices), clock_(clock) {
    plan_.piece_bytes = facts.max_piece_bytes();
    plan_.argument_bytes = facts.argument_bytes;
    plan_.command_bytes = facts.command_bytes;
    plan_.skips_unsupported = choices.skip_unsupported;
    if (choices.warn) plan_.warn = choices.warn;
  }

  Result<void> take_key_piece(const Piece& piece) override;
  Result<void> take_command(const Command& command) override;
  size_t command_bytes_max() const override { return plan_.command_bytes; }
  Result<void> take_definition(const Command& definition) override;
  void take_selected(uint64_t database) override { plan_.selected = database; }
  void take_version(std::string_view version) override {
    plan_.emptied_document = emptied_document_behavior_of(version);
  }
  Result<void> take_script_or_library(Code kind, std::string_view text) override;
  Result<void> skip_or_reject_unsupported(const Key* key, const std::string& what) override;
  void warn(std::string_view text) override { ++plan_.warnings[std::string(text)]; }
  Result<Plan> validate_and_take_plan();

  // Checks one command of a running source, and extends the plan for it. Such a source has no end, so its plan keeps
  // growing.
  Result<void> check_command_and_extend_plan(const Command& command, const ReplayAction& replay_action);
  const Plan& plan() const { return plan_; }

 private:
  Result<void> plan_stream_groups_import(const Piece& last_piece);
  Result<void> validate_and_map_database(uint64_t database);
  Result<void> check_rule_keys_are_colocated(const Command& rule);
  Result<void> check_key_absent_in_target(const Key& key);
  Result<void> fetch_prefix_rules();
  Result<void> apply_to_planned_libraries(std::span<const std::string> words);
  Result<void> check_libraries_absent_in_target();
  Result<void> check_key_against_prefix_rules(const Key& key);

  Target& target_;
  const TargetFacts& facts_;
  const Choices& choices_;
  const Clock& clock_;
  Plan plan_;
  LibraryTexts called_libraries_;  // The libraries that the file had at its last FCALL.
  bool is_after_fcall_ = false;    // The file has had an FCALL since its last FUNCTION command.
  // Maps a keyspace to the first key that a prefix rule sends there, for use in an error.
  std::map<uint64_t, std::string> diverted_;
  std::set<uint64_t>
      ruled_directly_;  // The keyspaces that get a key with one of their prefixes from their own database.
  // Maps the present number of a database to the number that it had before the first SWAPDB.
  std::map<uint64_t, uint64_t> swapped_;
  // The databases of the source whose database in the cluster is empty, so that no key of them can exist there.
  std::set<uint64_t> empty_;
};

}  // namespace cairn::server::transfer
