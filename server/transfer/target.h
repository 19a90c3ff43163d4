// A running cluster, as one of its clients sees it.
#pragma once

#include <functional>
#include <initializer_list>
#include <map>
#include <optional>
#include <set>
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
  // The expected size of the replies, if they are large. It counts towards the window of a pipeline.
  size_t reply_bytes = 0;
  // Gets the first error among the replies, or else the last reply. `repeated` says that an earlier try may have run.
  std::function<Result<void>(std::string_view reply, bool repeated)> done = {};
  bool repeated = false;         // An earlier try may have run. The Target sets this.
  bool accepts_loading = false;  // The error LOADING goes to `done`, and is not waited out.
  // For one command that must not run twice. After a try that may have run, PING is sent in its place, so that `done`
  // is called with `repeated` once the cluster answers again.
  bool runs_at_most_once = false;

  Request& add_command(std::initializer_list<std::string_view> words, std::span<const std::string> more = {});
  std::string_view bytes_of_next_try() const;
  // Takes note of the reply to a try. Returns whether the reply is a transient error, which `done` does not get.
  bool record_reply_and_check_retry(std::string_view reply);
};

// The cluster that an import, a comparison or a restore talks to. A Target repeats a request after a transient error,
// so `done` sees only the final reply. After an error, call drain_and_discard_replies() before sending more.
class Target {
 public:
  virtual ~Target() = default;
  // Sends a request, and waits only if many are open. Open requests may run in any order. The error may come from the
  // `done` of an earlier request.
  virtual Result<void> send(uint64_t database, Request request) = 0;
  virtual Result<void> wait_for_all_replies() = 0;  // Waits until every open request is done.
  virtual void drain_and_discard_replies() {}  // Awaits the replies of open requests, ignores them, and repeats none.
  // All later requests belong to this import, and so pass its fence. Requires: no request is open.
  virtual void send_as_import(const std::string& /*id*/) {}

  // Waits for all open requests, then runs this one and returns its reply.
  Result<std::string> send_and_await_reply(uint64_t database, Request request);
  Result<std::string> send_and_await_reply(uint64_t database, std::initializer_list<std::string_view> words);
};

// Returns the strings and numbers of a reply in their order, without the arrays around them. It fails if the reply
// contains an error.
Result<std::vector<std::string>> flatten_reply(std::string_view reply);

// Returns the text of the first error in a reply, which may stand inside an array.
std::optional<std::string_view> first_error_in(std::string_view reply);

// The limits and keyspaces that a cluster reports. A fact that the user may not ask for keeps its default.
struct TargetFacts {
  size_t argument_bytes = size_t{32} << 20, command_bytes = size_t{40} << 20;
  struct Keyspace {
    std::string name;
    bool convergent = false;
  };
  std::map<uint64_t, Keyspace> keyspaces = {};
  std::set<uint64_t> whole = {};  // The numbers of the keyspaces with the sharding `whole`.
  // The cluster has at least the level of this build. Below it, a refused write may succeed after the upgrade.
  bool is_upgraded = true;

  static Result<TargetFacts> fetch_from_target(Target& target);
  size_t max_piece_bytes() const;
};

}  // namespace cairn::server::transfer
