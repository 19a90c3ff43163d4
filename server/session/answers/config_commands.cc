// CONFIG: the parameters of this node.
#include <set>

#include "base/ascii.h"
#include "server/commands/databases.h"
#include "server/commands/events.h"
#include "server/commands/rows/glob.h"
#include "server/session/connection_commands.h"
#include "server/session/parts/wording.h"

namespace cairn::server {
namespace {

const std::string kEventsParameter = "notify-keyspace-events";  // of the whole cluster

// A node that loads does not know its cluster.
bool shows_all_databases(const ConnectionCall& call) {
  return call.hub.shared != nullptr && (has_databases(call.sink) || has_lazy_keyspaces(call.sink));
}

// A name without wildcards is answered as it was asked for; each parameter once, whatever patterns it matches.
void get(const ConnectionCall& call) {
  auto parameters = call.hub.parameters().list();
  if (call.hub.shared != nullptr)
    parameters[kEventsParameter] = call.hub.shared->value(ClusterWideValues::Name::kEventClasses);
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

void set(const ConnectionCall& call) {
  if (call.argv.size() % 2 != 0) return call.reply.error(kSyntaxError);
  Parameters::Changes changes;
  std::set<std::string> seen;
  std::optional<uint32_t> events;
  for (size_t i = 2; i < call.argv.size(); i += 2) {
    std::string name = ascii_lower(call.argv[i]);
    if (!seen.insert(name).second) {
      return call.reply.error(quoted_error("ERR CONFIG SET failed (possibly related to argument '", call.argv[i],
                                           "') - duplicate parameter"));
    }
    if (name == "databases" && shows_all_databases(call) && call.argv[i + 1] == std::to_string(kDatabases)) continue;
    if (name != kEventsParameter) {
      changes.emplace_back(std::move(name), call.argv[i + 1]);
    } else if (events = parse_event_classes(call.argv[i + 1]); !events) {
      return call.reply.error("ERR CONFIG SET failed (possibly related to argument '" + name +
                              "') - Invalid event class character. Use 'Ag$lshzxeKEtmdn'.");
    }
  }
  if (events && call.hub.shared == nullptr) return call.reply.error(kLoadingError);
  const bool old_level = call.sink.level() < kCollectionsLevel;
  if (old_level && events.value_or(0) != 0) return call.reply.error(needs_level(kEventsParameter));
  if (const auto done = changes.empty() ? Result<void>() : call.hub.parameters().set(changes); !done) {
    return call.reply.error("ERR " + done.error().message);
  }
  if (!events || old_level) return call.reply.ok();
  call.answer_later([&shared = *call.hub.shared, text = event_classes_text(*events)](ReplyDone done) {
    shared.change(
        ClusterWideValues::Name::kEventClasses, [text](std::string_view) { return Result<std::string>(text); },
        std::move(done));
  });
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
