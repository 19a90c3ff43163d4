#include "server/session/answers/info_reply.h"

#include <fmt/format.h>
#include <algorithm>
#include <array>
#include <cstdio>
#include <memory>

#include "base/ascii.h"
#include "base/version.h"
#include "server/commands/info/command_info.h"
#include "server/session/hub.h"

namespace cairn::server {
namespace {

// The versions of the modules of Redis whose replies these commands give.
constexpr std::array<std::pair<std::string_view, int>, 4> kModules{
    {{"timeseries", 11206}, {"search", 21005}, {"ReJSON", 20809}, {"bf", 20807}}};

struct Section {
  std::string_view name;
  std::string_view title;
};
constexpr auto kSections = std::to_array<Section>({
    {"server", "Server"},
    {"clients", "Clients"},
    {"memory", "Memory"},
    {"persistence", "Persistence"},
    {"stats", "Stats"},
    {"replication", "Replication"},
    {"cpu", "CPU"},
    {"modules", "Modules"},
    {"commandstats", "Commandstats"},
    {"errorstats", "Errorstats"},
    {"latencystats", "Latencystats"},
    {"cluster", "Cluster"},
    {"keyspace", "Keyspace"},
});

using Fields = InfoFields;

Fields& section_of(InfoSections& sections, std::string_view name) {
  for (auto& [section, fields] : sections) {
    if (section == name) return fields;
  }
  return sections.emplace_back(std::string(name), Fields{}).second;
}

void fill_in(Fields& fields, std::string_view name, std::string_view value) {
  for (const auto& [known, unused] : fields) {
    if (known == name) return;
  }
  fields.emplace_back(name, value);
}

void add_stats(InfoSections& sections, const CommandStats& stats, Argv wanted) {
  Fields calls, times, errors;
  const auto add = [&](const CommandSpec& spec, const SubcommandSpec* sub) {
    const CommandStats::Entry& entry = stats.of(spec, sub);
    const uint64_t count = entry.calls.get(), us = entry.us.get();
    if (count == 0 && entry.rejected.get() == 0) return;
    const std::string name = full_name(spec, sub);
    char per_call[32];
    std::snprintf(per_call, sizeof per_call, "%.2f",
                  count == 0 ? 0.0 : static_cast<double>(us) / static_cast<double>(count));
    calls.emplace_back("cmdstat_" + name, "calls=" + std::to_string(count) + ",usec=" + std::to_string(us) +
                                              ",usec_per_call=" + per_call +
                                              ",rejected_calls=" + std::to_string(entry.rejected.get()) +
                                              ",failed_calls=" + std::to_string(entry.failed.get()));
    if (!entry.times) return;
    const auto quantile = [&](double fraction) { return std::to_string(entry.times->quantile_us(fraction)); };
    times.emplace_back("latency_percentiles_usec_" + name,
                       "p50=" + quantile(0.5) + ",p99=" + quantile(0.99) + ",p99.9=" + quantile(0.999));
  };
  if (is_info_section_wanted(wanted, "commandstats") || is_info_section_wanted(wanted, "latencystats")) {
    for (const auto& [spec, sub, words] : with_subcommands(command_table())) add(*spec, sub);
  }
  for (const auto& [kind, count] : stats.errors)
    errors.emplace_back("errorstat_" + kind, "count=" + std::to_string(count));
  section_of(sections, "commandstats") = std::move(calls);
  section_of(sections, "latencystats") = std::move(times);
  section_of(sections, "errorstats") = std::move(errors);
  Fields& counters = section_of(sections, "stats");
  fill_in(counters, "total_commands_processed", std::to_string(stats.commands.get()));
  fill_in(counters, "total_error_replies", std::to_string(stats.error_replies.get()));
  fill_in(counters, "total_commit_waits", std::to_string(stats.commit_waits.get()));
  fill_in(counters, "total_commit_wait_usec", std::to_string(stats.commit_wait_us.get()));
}

void add_size_limit(Fields& memory, const KeyspaceLimits& limits, KeyspaceId keyspace) {
  const auto show = [&memory](std::string_view name, std::string value) {
    const auto known = std::ranges::find_if(memory, [name](const auto& field) { return field.first == name; });
    (known != memory.end() ? *known : memory.emplace_back(name, "")).second = std::move(value);
  };
  const SizeLimit limit = limits.limit_of(keyspace);
  show("maxmemory", std::to_string(limit.max_bytes));
  show("maxmemory_human", human_bytes(limit.max_bytes));
  show("maxmemory_policy", std::string(to_string(limit.policy)));
  if (const auto bytes = limits.size_of(keyspace)) show("used_memory_dataset", std::to_string(*bytes));
}

// A script cannot wait for other nodes, so the keys are counted from the replicas of this one, as inside MULTI.
InfoReport capture_info_report(CommandSink& sink, KeyspaceId keyspace) {
  const SessionHub& hub = sink.hub();
  constexpr std::array<std::string_view, 1> kEverything{"everything"};
  const auto sections = std::make_shared<InfoSections>(collect_info_sections(sink, keyspace, kEverything));
  if (hub.stats != nullptr) add_stats(*sections, *hub.stats, kEverything);
  if (hub.peers != nullptr)
    section_of(*sections, "keyspace") =
        keyspace_info_fields(hub.peers->count_keys_here(), *hub.keyspaces.database_zero);
  return [sections](Argv wanted, bool is_standalone) { return info_text(*sections, wanted, is_standalone, nullptr); };
}

void append_section(std::string& text, std::string_view title, const Fields& fields) {
  if (!text.empty()) text += "\r\n";
  text += "# ";
  text += title;
  text += "\r\n";
  for (const auto& [name, value] : fields) {
    text += name;
    text += ':';
    text += value;
    text += "\r\n";
  }
}

}  // namespace

void write_modules(RespWriter& reply) {
  reply.array(kModules.size());
  for (const auto& [name, version] : kModules) {
    reply.map(4);
    reply.bulk("name");
    reply.bulk(name);
    reply.bulk("ver");
    reply.integer(version);
    reply.bulk("path");
    reply.bulk("");
    reply.bulk("args");
    reply.array(0);
  }
}

bool is_info_section_wanted(Argv wanted, std::string_view section) {
  const bool by_default = section != "commandstats" && section != "latencystats";
  if (wanted.empty()) return by_default;
  for (const std::string_view word : wanted) {
    const std::string name = ascii_lower(word);
    if (name == section || name == "everything") return true;
    if (name == "all" ? section != "modules" : name == "default" && by_default) return true;
  }
  return false;
}

InfoSections collect_info_sections(CommandSink& sink, KeyspaceId keyspace, Argv wanted) {
  const SessionHub& hub = sink.hub();
  InfoSections sections = sink.info_sections(wanted);
  Fields& server = section_of(sections, "server");
  server.emplace(server.begin(), "redis_version", kRedisVersion);
  if (hub.size_limits != nullptr && is_info_section_wanted(wanted, "memory"))
    add_size_limit(section_of(sections, "memory"), *hub.size_limits, keyspace);
  return sections;
}

// Only whole keyspaces are counted without a scan. So all keys of one that has a prefix rule count for database 0.
Fields keyspace_info_fields(const KeyCounts& of_keyspaces, const DatabaseZero& database) {
  KeyCounts counts;
  for (const auto& [number, count] : of_keyspaces) {
    KeyCount& sum = counts[std::ranges::contains(database.routes, number, &DatabaseZero::Route::number) ? 0 : number];
    sum.keys += count.keys;
    sum.expiring += count.expiring;
    sum.with_expiring_fields += count.with_expiring_fields;
  }
  Fields fields;
  for (const auto& [number, count] : counts) {
    fields.emplace_back(fmt::format("db{}", number),
                        fmt::format("keys={},expires={},avg_ttl=0,subexpiry={}", count.keys, count.expiring,
                                    count.with_expiring_fields));
  }
  return fields;
}

void offer_info_to_scripts(CommandSink& sink) {
  struct Captured {
    InfoReport report;
    Instant at = 0;
  };
  sink.hub().server.capture_info = [&sink, recent = std::map<KeyspaceId, Captured>()](KeyspaceId keyspace,
                                                                                      Duration age_max) mutable {
    if (age_max == 0) return capture_info_report(sink, keyspace);
    const Instant now = sink.now();
    std::erase_if(recent, [&](const auto& one) { return now - one.second.at >= age_max; });
    if (!recent.contains(keyspace)) recent[keyspace] = {capture_info_report(sink, keyspace), now};
    return recent[keyspace].report;
  };
}

std::string info_text(InfoSections sections, Argv wanted, bool whole, const CommandStats* stats) {
  Fields& server = section_of(sections, "server");
  fill_in(server, "redis_mode", whole ? "standalone" : "cluster");
  fill_in(server, "arch_bits", "64");
  fill_in(section_of(sections, "persistence"), "loading", "0");
  fill_in(section_of(sections, "replication"), "role", "master");
  fill_in(section_of(sections, "cluster"), "cluster_enabled", whole ? "0" : "1");
  if (is_info_section_wanted(wanted, "modules")) {
    for (const auto& [name, version] : kModules) {
      section_of(sections, "modules")
          .emplace_back("module",
                        fmt::format("name={},ver={},api=1,filters=0,usedby=[],using=[],options=[]", name, version));
    }
  }
  if (stats != nullptr) add_stats(sections, *stats, wanted);

  std::string text;
  for (const Section& section : kSections) {
    if (!is_info_section_wanted(wanted, section.name)) continue;
    for (const auto& [name, fields] : sections) {
      if (name == section.name) append_section(text, section.title, fields);
    }
  }
  for (const auto& [name, fields] : sections) {
    if (name.empty() || !is_info_section_wanted(wanted, name) || std::ranges::contains(kSections, name, &Section::name))
      continue;
    std::string title = name;
    if (title[0] >= 'a' && title[0] <= 'z') title[0] = static_cast<char>(title[0] - 32);
    append_section(text, title, fields);
  }
  return text;
}

std::map<std::string, std::string> default_config_parameters() {
  return {
      {"activedefrag", "no"},
      {"aof-load-truncated", "yes"},
      {"appendfsync", "always"},
      {"appendonly", "yes"},
      {"bind", "127.0.0.1"},
      {"client-query-buffer-limit", "67108864"},
      {"cluster-enabled", "yes"},
      {"cluster-require-full-coverage", "no"},
      {"databases", "1"},
      {"dir", ""},
      {"hash-max-listpack-entries", "128"},
      {"hash-max-listpack-value", "64"},
      {"hz", "10"},
      {"io-threads", "1"},
      {"latency-tracking", "no"},
      {"list-max-listpack-size", "-2"},
      {"loglevel", "notice"},
      {"maxclients", "10000"},
      {"maxmemory", "0"},
      {"maxmemory-policy", "noeviction"},
      {"min-replicas-to-write", "0"},
      {"notify-keyspace-events", ""},
      {"port", "6379"},
      {"proto-max-bulk-len", "536870912"},
      {"protected-mode", "no"},
      {"replica-read-only", "yes"},
      {"replica-serve-stale-data", "yes"},
      {"requirepass", ""},
      {"save", ""},
      {"slave-read-only", "yes"},
      {"slowlog-log-slower-than", "10000"},
      {"slowlog-max-len", "128"},
      {"tcp-keepalive", "300"},
      {"timeout", "0"},
  };
}

}  // namespace cairn::server
