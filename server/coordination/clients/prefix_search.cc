#include "server/coordination/clients/prefix_search.h"

#include <utility>
#include <vector>

#include "server/call/outcome.h"
#include "server/coordination/clients/command_router.h"

namespace cairn::server {
namespace {

std::string glob_pattern_for_prefix(const std::string& prefix) {
  std::string pattern;
  for (const char byte : prefix) pattern += {'\\', byte};
  return pattern + '*';
}

void find_prefixed_key_from_cursor(CommandRouter& router, KeyspaceId keyspace, const std::string& prefix,
                                   std::string_view cursor, PrefixFound done) {
  const std::string pattern = glob_pattern_for_prefix(prefix);
  const bool ordered = is_ordered(keyspace);
  std::vector<std::string_view> argv{"SCAN", cursor, "MATCH", pattern, "COUNT", "100000"};
  if (ordered) argv = {"CAIRN.RANGE", prefix, "", "LIMIT", "1"};
  router.run_internal_key_scan({keyspace, 0}, argv, [=, &router, done = std::move(done)](std::string_view reply) {
    if (reply.starts_with('-')) return done(error_in(reply));
    if (!ordered) (void)take_head(reply);
    const std::string_view behind = ordered ? "0" : take_head(reply).text;
    if (const std::string_view key = take_head(reply).children > 0 ? take_head(reply).text : "";
        key.starts_with(prefix))
      return done(std::optional<std::string>(key));
    behind == "0" ? done(std::optional<std::string>())
                  : find_prefixed_key_from_cursor(router, keyspace, prefix, behind, done);
  });
}

}  // namespace

void find_key_with_prefix(CommandRouter& router, KeyspaceId keyspace, const std::string& prefix, PrefixFound done) {
  find_prefixed_key_from_cursor(router, keyspace, prefix, "0", std::move(done));
}

}  // namespace cairn::server
