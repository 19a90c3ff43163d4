// A running cluster, as one of its clients sees it.
#pragma once

#include <functional>
#include <initializer_list>
#include <map>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"

namespace cairn::server::transfer {

// Commands that are sent together, and again together if a try fails. So running them twice must do no harm.
struct Request {
  std::string bytes = {};
  size_t commands = 0;
  size_t reply_bytes = 0;  // that are expected, if they are many
  // `reply`: the first error, or else the last reply. `repeated`: an earlier try may have run.
  std::function<Result<void>(std::string_view reply, bool repeated)> done = {};
  bool repeated = false;  // An earlier try may have run. The Target sets this.

  Request& add(std::initializer_list<std::string_view> words, std::span<const std::string> more = {});
  // Takes note of the reply to a try. Returns whether the reply is a passing error, which `done` does not get.
  bool must_repeat(std::string_view reply);
};

// After an error it is of no use until abandon() is called.
class Target {
 public:
  virtual ~Target() = default;
  // Waits only while many requests are open. They run in any order. An error may be that of an earlier `done`.
  virtual Result<void> send(uint64_t database, Request request) = 0;
  virtual Result<void> wait() = 0;  // for all that are open
  virtual void abandon() {}         // Awaits the replies of open requests, ignores them, and repeats none.

  Result<std::string> call(uint64_t database, Request request);  // after all others; returns the reply
  Result<std::string> call(uint64_t database, std::initializer_list<std::string_view> words);
};

// The strings and numbers of a reply in their order, without the arrays around them. An error in it is returned.
Result<std::vector<std::string>> leaves_of(std::string_view reply);

// What a cluster says of itself. Where the user may not ask, these are the defaults.
struct TargetFacts {
  size_t argument_bytes = size_t{32} << 20, command_bytes = size_t{40} << 20;
  struct Keyspace {
    std::string name;
    bool convergent = false;
  };
  std::map<uint64_t, Keyspace> keyspaces = {};

  static Result<TargetFacts> of(Target& target);
  size_t piece_bytes() const;
};

}  // namespace cairn::server::transfer
