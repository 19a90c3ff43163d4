// The forms in which commands travel: what is sent for them, and where their replies are found.
#pragma once

#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "test/sim/harness/connection.h"

namespace cairn::sim::crossing {

// What a form may need beside the commands.
struct Manner {
  std::string_view level;  // for CAIRN.WITH; empty: it is left out
  uint32_t number = 0;     // for SELECT
  Words declared;          // the keys that a script names
  uint64_t steps = 0;      // that a script counts before its first command
  std::string token = {};  // for CAIRN.ONCE; empty: it is left out
};

struct Form {
  enum class Unit : uint8_t {
    kCommand,   // one is sent, and answered, at a time
    kPipeline,  // all are sent at once
    kAtomic,    // all take effect, or none
  };
  std::string_view name;
  Unit unit = Unit::kCommand;
  std::vector<Words> (*wrap)(const Commands& commands, const Manner& manner) = nullptr;
  bool selects = false;  // the connection has selected nothing before
  bool watches = false;  // WATCH comes before
  bool blocks = false;   // blocking commands wait on connections of their own
  bool once = false;     // the unit has a token, and is sent twice
  bool closes = false;   // the client closes its sending side before it reads
};
std::span<const Form> forms();
const Form& form_named(std::string_view name);

struct Outcome {
  std::vector<Reply> each;  // of each command; empty: an atomic unit has not run, or nobody knows
  std::vector<Reply> sent;  // the replies to what was sent; the last one says why `each` is empty
};
Outcome perform(Connection& connection, const Form& form, const Commands& commands, const Manner& manner);

}  // namespace cairn::sim::crossing
