#include "server/replica/undeclared_reads.h"

#include <fmt/format.h>

#include "server/commands/keys.h"
#include "sharding/key_encoding.h"

namespace cairn::server {
namespace {
// Whether the command must declare every key that it reads. Scans and most internal commands need not.
bool must_declare_read_keys(const CommandSpec& spec) {
  if (is_internal(spec.name)) return (spec.flags & (kCarriesTransaction | kCarriesAttempt | kRunsScripts)) != 0;
  return key_positions(spec).any();
}
}  // namespace

Evaluation evaluate_checked(const ReplicaState& replica, Evaluator& evaluator, const CommandCall& call,
                            const std::function<Evaluation()>& evaluate) {
  if (!must_declare_read_keys(*call.spec)) return evaluate();
  std::vector<std::string> row_keys;
  evaluator.traced_reads().list_lookups(row_keys);
  const Evaluation result = evaluate();
  if (evaluator.listed_keys) return result;
  KeyNames allowed = evaluator.take_used_keys();
  for_each_key(*call.spec, call.argv, [&](std::string_view key) { allowed.emplace(key); });
  for (const std::string& row_key : row_keys) {
    if (std::string key; sharding::user_key_of_meta_row(row_key, key) && !allowed.contains(key)) {
      replica.loop.note(LogLevel::kError, replica.range,
                        fmt::format("{} reads the key {}, which it {}", sharding::quoted(call.spec->name),
                                    sharding::quoted(key), kUndeclaredRead));
    }
  }
  return result;
}

}  // namespace cairn::server
