// A command of the crossing test, and when two replies agree.
#pragma once

#include <string_view>
#include <vector>

#include "server/commands/command.h"
#include "test/sim/harness/reply.h"

namespace cairn::sim::crossing {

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
