// Draws commands from the grammar that the command table has for COMMAND DOCS. A new command needs no line here, unless
// its arguments have names whose values must be of a certain form.
#pragma once

#include <functional>
#include <map>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/random.h"
#include "server/commands/info/argument_docs.h"
#include "test/sim/crossing/command.h"

namespace cairn::sim::crossing {

// Every script and function of the test is this one. Its arguments are commands, each behind the number of its words.
extern const std::string kScript;
extern const std::string kLibrary;  // has it as the functions `run` and `look`
extern const std::string kScriptSha;
// It lies in another slot than all other keys, and in some lives in another keyspace.
inline constexpr std::string_view kStranger = "s:a";
inline constexpr std::string_view kChannel = "news";

// The values of an argument, with '|' between them. The first row that fits decides. `of` is a command, a family, or
// empty for all. `what` is the name, the token or the type of an argument.
struct Vocable {
  std::string_view of, what, choices;
};

inline constexpr std::string_view kIndexName = "crossing";
inline constexpr uint64_t kWorldEpochSeconds = 1'700'000'000;
inline constexpr uint64_t kSampleStepMs = 1'000'000;  // A series that is filled has its samples so far apart.

class CommandDraw {
 public:
  struct Setting {
    std::string key_prefix;    // with the hash tag
    std::string databases;     // the numbers that commands name, with '|' between them
    bool spoils = true;        // Now and then the arguments are wrong.
    uint64_t repetitions = 0;  // 0: they are drawn
    // These rows come before the usual ones, and `expand` makes a value of each choice.
    std::span<const Vocable> vocabulary = {};
    std::function<std::string(std::string_view)> expand = {};
  };
  CommandDraw(Random& random, Setting setting) : random_(random), setting_(std::move(setting)) {}

  void add_payload(std::string dumped) { payloads_.push_back(std::move(dumped)); }  // for RESTORE
  std::string key(std::string_view name) const { return setting_.key_prefix + std::string(name); }

  // `only_key`: not empty for a command that shall name no other one.
  Command draw(const server::CommandSpec& spec, const std::string& only_key = {});
  // A blocking command that waits without a timeout for `key`, which is empty.
  Command waiter(const server::CommandSpec& spec, const std::string& key);
  // A command that uses kStranger, alone or beside other keys.
  Command with_stranger(const Commands& beside);
  // Gives `key` a fresh value of the type that commands of `group` take. `holes`: most elements are deleted again.
  Commands fill(std::string_view group, const std::string& key, bool holes);
  // Adds to `key`, whose TYPE is `type`. A hash gets `fields` long values, and loses most of them again.
  Commands grow(std::string_view type, const std::string& key, uint64_t fields);
  std::string key_for(std::string_view group);

 private:
  void add(const server::ArgumentDoc& argument, Words& words);
  void add_once(const server::ArgumentDoc& argument, bool with_token, Words& words);
  std::string value_of(const server::ArgumentDoc& argument);
  std::string expand(std::string_view word);
  std::string_view pick(std::string_view choices);
  std::string far_time(uint64_t unit, uint64_t base_seconds);
  void spoil(Words& words);
  Commands fill_series(const std::string& name, bool holes);

  Random& random_;
  const Setting setting_;
  Words payloads_;
  std::map<std::string_view, std::vector<server::ArgumentDoc>> grammars_;  // by their text
  uint64_t serial_ = 0;
  uint64_t newest_sample_ = 0;  // in steps

  // The command that is being drawn.
  const server::CommandSpec* spec_ = nullptr;
  std::string only_key_;
  uint64_t repetitions_ = 1;  // of everything that may be repeated
  bool waits_ = false;
};

}  // namespace cairn::sim::crossing
