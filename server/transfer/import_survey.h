// The first pass over a source: all that can be known before anything is written or compared.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "base/clock.h"
#include "server/transfer/left_out.h"
#include "server/transfer/replay_action.h"
#include "server/transfer/target.h"

namespace cairn::server::transfer {

enum class Existing : uint8_t { kFail, kSkip, kReplace };

struct Choices {
  std::map<uint64_t, uint64_t> databases = {};  // of the source -> of the target; the others keep their numbers
  Existing existing = Existing::kFail;
  bool skip_unsupported = false;
};

// What the second pass must know beforehand.
struct Plan {
  std::map<uint64_t, uint64_t> databases;  // all that have keys, as in Choices; before the first SWAPDB
  std::map<uint64_t, uint64_t> ruled;      // keyspaces that rules give prefixes of those to -> the one that gives
  std::set<uint64_t> left_out;             // offsets of keys
  LeftOutKeys left_out_keys;               // These are the same keys by their names. No command has changed them.
  // Of large streams, by their offsets: rdb::groups_payload(), which every server takes. A stream that is not here gets
  // rdb::stream_end_payloads() behind its entries.
  std::map<uint64_t, std::string> groups;
  std::map<std::string, std::string> libraries;
  std::vector<std::string> scripts;
  uint64_t keys = 0, due = 0;
  uint64_t commands = 0, digest = 0;  // a hash of them
  uint64_t selected = 0;              // see Sink::take_selected()
  bool exact_expiries = true,
       exact_reads = true;                   // false: expiries, or the entries that groups have read, are not compared
  std::map<std::string, uint64_t> warnings;  // and how often each applies
  size_t piece_bytes = kPieceBytesMax, argument_bytes = SIZE_MAX, command_bytes = SIZE_MAX;  // that the target takes
  bool skips_unsupported = false;
  bool writes_due_keys = false;  // The source has decided what is due, and the clock of the writer does not matter.

  // Null: the key is left out.
  const uint64_t* database_of(const Key& key) const;
  // Describes the value of a command that the target cannot take, as far as the words tell. Empty: the target takes it.
  std::string objection_to(const CommandSpec& spec, std::span<const std::string> words) const;
};

// A large key has this expiry, the last millisecond but 41 of the year 9999, until its last piece is written.
// So any later import knows that the key is unfinished, and begins it again.
inline constexpr std::string_view kUnfinished = "253402300799958";
bool is_present(std::string_view expiry);  // by the reply to PEXPIRETIME; an unfinished key is not
inline bool is_due(uint64_t expire_ms, const Clock& clock) { return expire_ms != 0 && expire_ms <= clock.wall_ms(); }

Result<std::map<std::string, std::string>> libraries_of(Target& target);  // name -> text

class ImportSurvey final : public Sink {
 public:
  ImportSurvey(Target& target, const TargetFacts& facts, const Choices& choices, const Clock& clock)
      : target_(target), facts_(facts), choices_(choices), clock_(clock) {
    plan_.piece_bytes = facts.piece_bytes();
    plan_.argument_bytes = facts.argument_bytes;
    plan_.command_bytes = facts.command_bytes;
    plan_.skips_unsupported = choices.skip_unsupported;
  }

  Result<void> take(const Piece& piece) override;
  Result<void> take_command(const Command& command) override;
  void take_selected(uint64_t database) override { plan_.selected = database; }
  Result<void> take_code(Code kind, std::string_view text) override;
  Result<void> unsupported(const Key* key, const std::string& what) override;
  void warn(std::string_view text) override { ++plan_.warnings[std::string(text)]; }
  Result<Plan> finish();

  // A running source has no end: its plan grows with each command.
  Result<void> check(const Command& command, const ReplayAction& replay_action);
  const Plan& plan() const { return plan_; }

 private:
  Result<void> plan_groups(const Piece& last);
  Result<void> check_database(uint64_t database);
  Result<void> check_absent(const Key& key);
  Result<void> learn_rules();
  Result<void> check_rules(const Key& key);

  Target& target_;
  const TargetFacts& facts_;
  const Choices& choices_;
  const Clock& clock_;
  Plan plan_;
  struct Rule {
    std::string prefix;
    uint64_t from = 0, to = 0;
  };
  std::vector<Rule> rules_;
  std::map<uint64_t, std::string> diverted_;  // by keyspace: the first key that a rule leads there
  std::map<uint64_t, uint64_t> swapped_;      // the number that each database had before the first SWAPDB
  std::set<uint64_t> empty_;                  // databases of the source that go to an empty one
};

}  // namespace cairn::server::transfer
