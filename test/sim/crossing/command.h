// A command of the crossing test, its reply, and when two replies agree.
#pragma once

#include <cstdint>
#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

#include "server/commands/command.h"

namespace cairn::sim::crossing {

// A broken promise. It ends the life.
struct Violation : std::runtime_error {
  using std::runtime_error::runtime_error;
};

using Words = std::vector<std::string>;
std::string to_text(const Words& words);

struct Reply {
  static constexpr char kLost = 0;  // the connection broke before it came
  char type = kLost;                // as in RESP; every nil is '_'
  int64_t number = 0;
  std::string text = {};
  std::vector<Reply> items = {};

  // Takes one whole reply from the front of `bytes`.
  static Reply read(std::string_view& bytes);
  friend bool operator==(const Reply&, const Reply&) = default;
  bool nil() const { return type == '_'; }
  bool error() const { return type == '-'; }
  bool in_doubt() const { return type == kLost || (error() && text.starts_with("INDETERMINATE")); }
  // The cluster could not run the command just now, and docs/using/clients.md promises that nothing has changed.
  bool not_applied() const {
    return error() && (text.starts_with("CLUSTERDOWN") || text.ends_with("; the command was not applied"));
  }
};
std::string to_text(const Reply& reply);

class Command {
 public:
  explicit Command(Words words);

  const Words& words() const { return words_; }
  const server::CommandSpec& spec() const { return *spec_; }
  Words keys() const;
  bool writes() const;
  bool of_node() const;      // the node of the connection answers it by itself
  bool on_all_keys() const;  // SCAN, FLUSHDB, SWAPDB and their kin
  bool has_random_effect() const;
  bool may_block() const;  // It waits if it finds no element.
  bool flushes() const { return on_all_keys() && writes(); }
  bool is(std::string_view name, std::string_view subcommand) const;
  bool is_comparable() const;  // The reply of the plain node says something about that of the subject.

  // Whether `got` says what `plain` says, as far as the command leaves nothing to chance.
  bool agree(const Reply& got, const Reply& plain) const;

 private:
  Words words_;
  const server::CommandSpec* spec_;
  const server::SubcommandSpec* subcommand_ = nullptr;
};
using Commands = std::vector<Command>;

}  // namespace cairn::sim::crossing
