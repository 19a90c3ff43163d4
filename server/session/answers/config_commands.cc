// CONFIG: the settings of the cluster and of this node, and the size limit of the selected keyspace.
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
const std::string kVersionParameter = "redis-version", kOnlyVersion = "7.4";             // Setting it has no effect.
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
  parameters[kVersionParameter] = kOnlyVersion;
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

// Changes what the system range keeps: first the limit, which it may refuse, then the classes of events, and then the
// other settings.
void set_shared(const ConnectionCall& call, const std::optional<SizeLimitChange>& limit, std::optional<uint32_t> events,
                const Parameters::Storing& others) {
  call.answer_later(
      [&hub = call.hub, keyspace = call.client.selected.keyspace, limit, events, others](const ReplyDone& reply_to) {
        const auto done = [others, reply_to](std::string_view reply) {
          others && !reply.starts_with('-') ? others(reply_to) : reply_to(reply);
        };
        const auto store_events = [&hub, events, done](std::string_view reply) {
          if (reply.starts_with('-')) return done(reply);
          if (!events) return done("+OK\r\n");
          const auto text = [events](std::string_view /*present*/) {
            return Result<std::string>(event_classes_text(*events));
          };
          hub.shared->change(ClusterWideValues::Name::kEventClasses, text,
                             [done](std::string_view stored) { done(stored.starts_with('-') ? stored : "+OK\r\n"); });
        };
        limit ? hub.size_limits->change_limit(keyspace, *limit, store_events) : store_events({});
      });
}

void set(const ConnectionCall& call) {
  if (call.argv.size() % 2 != 0) return call.reply.error(kSyntaxError);
  Parameters::Changes changes;
  std::set<std::string> seen;
  std::optional<uint32_t> events;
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
      if (call.argv[i + 1] != kOnlyVersion)
        return refuse_parameter(call, name,
                                "Cairn answers as Redis 7.4. The mode for Redis 7.0 was removed in version 0.34");
    } else if (name != kEventsParameter) {
      changes.emplace_back(std::move(name), call.argv[i + 1]);
    } else if (events = parse_event_classes(call.argv[i + 1]); !events) {
      return refuse_parameter(call, name, "Invalid event class character. Use 'Ag$lshzxeKEtmdn'.");
    }
  }
  if (events && call.hub.shared == nullptr) return call.reply.error(kLoadingError);
  // This node may lag, so the system range decides what is no change, unless it cannot or need not be asked.
  if (limit && (call.late == nullptr || is_placeholder_keyspace(call.client.selected.keyspace))) {
    const SizeLimit present = call.hub.size_limits->limit_of(call.client.selected.keyspace);
    if (limit->applied_to(present) == present) limit.reset();
  }
  // A transaction cannot wait for the system range. It is refused before any parameter has changed.
  if ((limit || events) && call.late == nullptr) return set_shared(call, limit, events, nullptr);
  const Result<Parameters::Storing> others =
      changes.empty() ? Parameters::Storing() : call.hub.parameters().set(changes, call.late != nullptr);
  if (!others) return call.reply.error("ERR " + others.error().message);
  limit || events || *others ? set_shared(call, limit, events, *others) : call.reply.ok();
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
