// CONFIG: the parameters of this node, and the few of the cluster and of the selected keyspace.
#include <set>

#include "base/ascii.h"
#include "server/commands/databases.h"
#include "server/commands/events.h"
#include "server/commands/rows/glob.h"
#include "server/session/connection_commands.h"
#include "server/session/shared/wording.h"

namespace cairn::server {
namespace {

const std::string kEventsParameter = "notify-keyspace-events";                           // of the whole cluster
const std::string kVersionParameter = "redis-version";                                   // of the whole cluster
const std::string kLimitParameter = "maxmemory", kPolicyParameter = "maxmemory-policy";  // of the selected keyspace

// A node that loads does not know its cluster.
bool shows_all_databases(const ConnectionCall& call) {
  return call.hub.shared != nullptr && (has_databases(call.sink) || has_lazy_keyspaces(call.sink));
}

// A name without wildcards is answered as it was asked for; each parameter once, whatever patterns it matches.
void get(const ConnectionCall& call) {
  auto parameters = call.hub.parameters().list();
  if (call.hub.shared != nullptr)
    parameters[kEventsParameter] = call.hub.shared->value(ClusterWideValues::Name::kEventClasses);
  parameters[kVersionParameter] = setting_name(call.hub.server.redis_version());
  if (call.hub.size_limits != nullptr) {
    const SizeLimit limit = call.hub.size_limits->limit_of(call.client.selected.keyspace);
    parameters[kLimitParameter] = std::to_string(limit.max_bytes);
    parameters[kPolicyParameter] = to_string(limit.policy);
  }
  if (call.hub.shared != nullptr)
    parameters["cluster-enabled"] = sees_standalone(call.client, call.sink) ? "no" : "yes";
  if (shows_all_databases(call)) parameters["databases"] = std::to_string(kDatabases);
  std::vector<std::pair<std::string_view, std::string_view>> found;
  for (const auto& [name, value] : parameters) {
    for (const std::string_view pattern : call.argv.subspan(2)) {
      if (!glob_matches(pattern, name, true)) continue;
      const bool exact = pattern.find_first_of("*?[\\") == std::string_view::npos;
      found.emplace_back(exact ? pattern : std::string_view(name), value);
      break;
    }
  }
  call.reply.map(found.size());
  for (const auto& [name, value] : found) {
    call.reply.bulk(name);
    call.reply.bulk(value);
  }
}

void refuse_parameter(const ConnectionCall& call, const std::string& name, const std::string& why) {
  call.reply.error("ERR CONFIG SET failed (possibly related to argument '" + name + "') - " + why);
}

// Adds one of the two parameters of a size limit to `change`. Returns why it cannot be taken, or nothing.
std::string take_limit(const ConnectionCall& call, const std::string& name, std::string_view value,
                       SizeLimitChange& change) {
  if (name == kLimitParameter) {
    if (!parse_memory(value, change.max_bytes.emplace())) return "argument must be a memory value";
  } else if (const std::string policy = ascii_lower(value); policy == "allkeys-lrm" || policy == "volatile-lrm") {
    return "Cairn lacks the policy " + policy + "; the nearest one is " + policy.substr(0, policy.size() - 1) +
           "u, which also counts reads as uses";
  } else if (change.policy = parse_eviction_policy(value); !change.policy) {
    return "argument(s) must be one of the following: volatile-lru, volatile-lfu, volatile-random, volatile-ttl, "
           "allkeys-lru, allkeys-lfu, allkeys-random, noeviction";
  }
  const KeyspaceId keyspace = call.client.selected.keyspace;
  return call.hub.size_limits->objection_to(keyspace, change.applied_to(call.hub.size_limits->limit_of(keyspace)));
}

// The new rows of the system range, by their names.
using SharedValues = std::map<ClusterWideValues::Name, std::string>;

// Stores one value after another, and stops at the first error.
void store_shared_values(SessionHub& hub, SharedValues values, const ReplyDone& done) {
  if (values.empty()) return done("+OK\r\n");
  const auto first = values.extract(values.begin());
  const auto text = [value = first.mapped()](std::string_view /*present*/) { return Result<std::string>(value); };
  hub.shared->change(first.key(), text, [&hub, values, done](std::string_view reply) {
    reply.starts_with('-') ? done(reply) : store_shared_values(hub, values, done);
  });
}

// Changes what the system range keeps: first the limit, which it may refuse, and then the other values.
void set_shared(const ConnectionCall& call, const std::optional<SizeLimitChange>& limit, const SharedValues& values) {
  call.answer_later([&hub = call.hub, keyspace = call.client.selected.keyspace, limit, values](const ReplyDone& done) {
    const auto store_values = [&hub, values, done](std::string_view reply) {
      reply.starts_with('-') ? done(reply) : store_shared_values(hub, values, done);
    };
    limit ? hub.size_limits->change_limit(keyspace, *limit, store_values) : store_values({});
  });
}

void set(const ConnectionCall& call) {
  if (call.argv.size() % 2 != 0) return call.reply.error(kSyntaxError);
  Parameters::Changes changes;
  std::set<std::string> seen;
  std::optional<uint32_t> events;
  std::optional<RedisVersion> version;
  std::optional<SizeLimitChange> limit;
  for (size_t i = 2; i < call.argv.size(); i += 2) {
    std::string name = ascii_lower(call.argv[i]);
    if (!seen.insert(name).second) {
      return call.reply.error(quoted_error("ERR CONFIG SET failed (possibly related to argument '", call.argv[i],
                                           "') - duplicate parameter"));
    }
    if (name == "databases" && shows_all_databases(call) && call.argv[i + 1] == std::to_string(kDatabases)) continue;
    if (name == kLimitParameter || name == kPolicyParameter) {
      if (call.hub.size_limits == nullptr || !call.hub.size_limits->knows_limits())
        return call.reply.error(kLoadingError);
      const std::string why = take_limit(call, name, call.argv[i + 1], limit ? *limit : limit.emplace());
      if (!why.empty()) return refuse_parameter(call, name, why);
    } else if (name == kVersionParameter) {
      if (version = parse_redis_version(call.argv[i + 1]); !version)
        return refuse_parameter(call, name, "argument(s) must be one of the following: 7.0, 7.4");
    } else if (name != kEventsParameter) {
      changes.emplace_back(std::move(name), call.argv[i + 1]);
    } else if (events = parse_event_classes(call.argv[i + 1]); !events) {
      return refuse_parameter(call, name, "Invalid event class character. Use 'Ag$lshzxeKEtmdn'.");
    }
  }
  if ((events || version) && call.hub.shared == nullptr) return call.reply.error(kLoadingError);
  SharedValues values;
  if (events) values[ClusterWideValues::Name::kEventClasses] = event_classes_text(*events);
  if (version) values[ClusterWideValues::Name::kRedisVersion] = setting_name(*version);
  // This node may lag, so the system range decides what is no change, unless it cannot or need not be asked.
  if (limit && (call.late == nullptr || is_placeholder_keyspace(call.client.selected.keyspace))) {
    const SizeLimit present = call.hub.size_limits->limit_of(call.client.selected.keyspace);
    if (limit->applied_to(present) == present) limit.reset();
  }
  // A transaction cannot wait for the system range. It is refused before any parameter has changed.
  if ((limit || !values.empty()) && call.late == nullptr) return set_shared(call, limit, values);
  if (const auto done = changes.empty() ? Result<void>() : call.hub.parameters().set(changes); !done) {
    return call.reply.error("ERR " + done.error().message);
  }
  limit || !values.empty() ? set_shared(call, limit, values) : call.reply.ok();
}

void resetstat(const ConnectionCall& call) {
  if (call.stats != nullptr) call.stats->reset();
  call.reply.ok();
}

void rewrite(const ConnectionCall& call) {
  if (const auto written = call.hub.parameters().rewrite(); !written) {
    return call.reply.error("ERR " + written.error().message);
  }
  call.reply.ok();
}

constexpr ConnectionCommand kConfigAnswers[] = {
    {"CONFIG GET", get},
    {"CONFIG RESETSTAT", resetstat},
    {"CONFIG REWRITE", rewrite},
    {"CONFIG SET", set},
};

}  // namespace

std::span<const ConnectionCommand> config_answers() { return kConfigAnswers; }

}  // namespace cairn::server
