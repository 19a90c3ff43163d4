// Keyspaces: how they are listed, created, changed and deleted.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "base/text.h"
#include "base/units.h"
#include "base/wait_group.h"
#include "server/admin/admin_api.h"
#include "server/admin/local_jobs.h"
#include "server/admin/replica_calls.h"
#include "server/admin/routes/keyspaces/feed_choice.h"
#include "server/admin/routes/keyspaces/key_move_calls.h"
#include "server/admin/routes/keyspaces/keyspace_mistakes.h"
#include "server/admin/routes/keyspaces/routes_rule_upkeep.h"
#include "server/backup/job/backup_service.h"
#include "server/cluster/backups/backup_catalog.h"
#include "server/cluster/backups/restore_conflicts.h"
#include "server/cluster/planner/feed_grants.h"
#include "server/cluster/planner/planner_facts.h"
#include "server/cluster/state/key_move.h"
#include "server/cluster/state/primary_zone.h"
#include "server/cluster/state/replication_rules.h"
#include "server/cluster/state/retention_rules.h"
#include "server/cluster/status/write_blocks.h"
#include "server/cluster/wire/requests.h"
#include "server/cluster/zones/two_zones.h"
#include "server/coordination/clients/flush_guard.h"
#include "server/node/node_admin.h"
#include "server/observe/logging.h"
#include "server/resp/messages.h"
#include "storage/compaction/options.h"

namespace cairn::server {
namespace {

using nlohmann::json;

// The time limit of the local search for keys that conflict with a new prefix rule. It only gives an early error; the
// leader of the system range makes the complete search.
constexpr Duration kFirstSearchMax = 3 * kSecond;

json write_block_json(const WriteBlock* block) {
  if (block == nullptr) return nullptr;
  return {{"reason", to_string(block->reason)}, {"text", block->message.text}, {"remedy", block->message.hint}};
}

json keyspace_facts_json(std::string_view name, const KeyspaceFacts& facts,
                         const std::vector<std::string>& leader_zones, json feed = nullptr,
                         const WriteBlock* block = nullptr) {
  const bool names_zones = !leader_zones.empty() && leader_zones == facts.chosen.leader_zones;
  const auto origin = [](const auto& choice) { return choice ? "keyspace" : "configuration"; };
  json active = json::array(), pending = json::array(), unconfirmed = json::array();
  for (const PrefixRule& rule : facts.chosen.rules) {
    (rule.active() ? active : pending).push_back(rule.prefix);
    if (!rule.is_confirmed) unconfirmed.push_back(rule.prefix);
  }
  const Replication& replication = facts.chosen.replication;
  const AckGate gate = replication.gate.value_or(AckGate());
  const auto chosen = [](uint64_t number) { return number != 0 ? json(number) : json(nullptr); };
  const Duration limit = gate.ack_timeout(gate.mode);
  json compaction = {{"strategy", storage::to_string(facts.strategy)}, {"origin", origin(facts.chosen.strategy)}};
  if (facts.window_ms != 0) compaction["window"] = format_duration_ms(facts.window_ms);
  const uint64_t retention_ms = facts.chosen.retention_ms;
  return {{"name", name},
          {"number", facts.chosen.number != 0 || name == "default" ? json(facts.chosen.number) : json(nullptr)},
          {"prefixes", active},
          {"pending_prefixes", pending},
          {"unconfirmed_prefixes", unconfirmed},
          {"former_prefixes", facts.chosen.former_prefixes},
          {"consensus", facts.consensus},
          {"sharding", to_string(facts.sharding)},
          {"replication_factor", facts.replication_factor},
          {"ranges", facts.ranges},
          {"ranges_min", chosen(facts.ranges_min)},
          {"leader_zones", leader_zones},
          {"leader_zones_origin", names_zones ? "keyspace" : "cluster"},
          {"rebalancing", sharding::to_string(facts.rebalancing)},
          {"durability", durability_name(replication)},
          {"durability_followers", chosen(gate.mode == Durability::kSemiSync ? gate.followers : 0)},
          {"durability_limit_ms", chosen(limit != kNever ? limit / kMillisecond : 0)},
          {"read_quorum", chosen(replication.read_quorum)},
          {"write_quorum", chosen(replication.write_quorum)},
          {"sloppy_quorum", replication.sloppy},
          {"siblings", replication.siblings},
          {"retention", retention_ms != 0 ? json(format_duration_ms(retention_ms)) : json(nullptr)},
          {"max_bytes", chosen(facts.chosen.limit.max_bytes)},
          {"eviction", to_string(facts.chosen.limit.policy)},
          {"used_bytes", facts.used_bytes ? json(*facts.used_bytes) : json(nullptr)},
          {"feed", std::move(feed)},
          {"writes_blocked", write_block_json(block)},
          {"compaction", std::move(compaction)},
          {"compression",
           {{"algorithm", storage::to_string(facts.compression)}, {"origin", origin(facts.chosen.compression)}}}};
}

// The target of a conversion has the number of its source, but clients cannot select it before the switch.
KeyspaceFacts facts_for_clients(const NodeAdmin& node, KeyspaceId id) {
  KeyspaceFacts facts = node.keyspace(id);
  const KeyMoves& moves = node.directory().key_moves();
  if (moves.is_unfinished(id) && moves.running->is_conversion()) facts.chosen.number = 0;
  return facts;
}

json system_keyspace_json(const NodeAdmin& node) {
  return keyspace_facts_json("system", node.system_keyspace(), TwoZones(node.directory()).inherited_zones());
}

AdminReply keyspace_reply(const NodeAdmin& node, const std::string& name, unsigned status = 200) {
  if (name == "system") return json_reply(system_keyspace_json(node));
  const auto id = node.directory().keyspace_named(name);
  if (!id) return no_keyspace("name").reply();
  const std::vector<WriteBlock> blocks = node.write_blocks();
  return json_reply(
      keyspace_facts_json(name, facts_for_clients(node, *id), TwoZones(node.directory()).leader_zones(*id),
                          feed_json(node, *id), write_block_of(blocks, *id)),
      status);
}

AdminReply conflict_reply(std::string detail, std::string field, std::string hint = "Nothing was changed.") {
  return Problem{.status = 409, .detail = std::move(detail), .hint = std::move(hint), .field = std::move(field)}
      .reply();
}

// A zone that no node has is most likely mistyped, and would make the next one of the list the primary. The leader of
// the system range cannot check this, because a restore must be able to bring back any zones.
std::optional<AdminReply> unknown_zone_reply(const Directory& directory, const std::vector<std::string>& zones) {
  if (!zones.empty() && !directory.is_loaded())
    return Problem{.status = 503, .detail = "this node has not loaded the cluster's metadata yet"}.reply();
  std::string why = check_zones_have_nodes(directory, zones);
  if (why.empty()) return std::nullopt;
  return conflict_reply(std::move(why), "leader_zones");
}

// Converts a name to its enum value. The JSON schema has already checked that the name is valid.
template <class Choice, class Names>
Choice enum_from_json_name(const Names& names, const json& name) {
  return static_cast<Choice>(std::ranges::find(names, name.get<std::string>()) - names.begin());
}

void apply_replication_json(const json& body, Replication& chosen) {
  const auto take = [&](const char* field, uint32_t& number) {
    if (body.contains(field)) number = body.at(field).is_null() ? 0 : body.at(field).get<uint32_t>();
  };
  if (body.contains("consensus"))
    chosen.protocol = enum_from_json_name<consensus::Protocol>(consensus::kProtocolNames, body.at("consensus"));
  take("read_quorum", chosen.read_quorum);
  take("write_quorum", chosen.write_quorum);
  chosen.sloppy = body.value("sloppy_quorum", chosen.sloppy);
  chosen.siblings = body.value("siblings", chosen.siblings);
  if (body.value("durability", "") == "always") chosen.gate.reset();
  AckGate gate = chosen.gate.value_or(AckGate());
  const bool named = body.value("durability", "always") != "always";
  if (named) gate.mode = enum_from_json_name<Durability>(kDurabilityNames, body.at("durability"));
  take("durability_followers", gate.followers);
  take("durability_limit_ms", gate.limit_ms);
  if (named || chosen.gate || gate != AckGate()) chosen.gate = gate;
}

// Parses a retention or window into ms. JSON null gives 0, and an invalid or out-of-range duration gives nothing.
std::optional<uint64_t> parse_retention_or_window_ms(const json& text) {
  if (text.is_null()) return 0;
  const auto ms = parse_duration_ms(text.get_ref<const std::string&>());
  return ms && *ms >= kKeptMsMin && *ms <= kKeptMsMax ? std::optional(*ms) : std::nullopt;
}

std::optional<AdminReply> invalid_duration_reply(const json& body) {
  for (const auto& [field, path] :
       {std::pair("retention", "/retention"), std::pair("compaction.window", "/compaction/window")}) {
    const json::json_pointer place(path);
    if (!body.contains(place) || parse_retention_or_window_ms(body.at(place))) continue;
    return Problem{.status = 400,
                   .detail = fmt::format("{} is {}, which is no length of time from 1s to 100y", field,
                                         sharding::quoted(body.at(place).get_ref<const std::string&>())),
                   .hint = "Write a whole number and one of the units s, m, h, d, w and y, such as 15d or 90m.",
                   .field = field}
        .reply();
  }
  return std::nullopt;
}

// Copies the retention and the compaction window from the request. A retention implies the strategy twcs, and only twcs
// has a window. Requires: both durations are valid.
void apply_retention_and_window_json(const json& body, KeyspaceRecord& record) {
  if (body.contains("retention")) record.retention_ms = parse_retention_or_window_ms(body.at("retention")).value_or(0);
  if (!body.contains("compaction")) {
    if (record.retention_ms != 0) record.strategy = storage::StrategyKind::kTwcs;
  } else if (const json& compaction = body.at("compaction"); compaction.contains("window")) {
    record.window_ms = parse_retention_or_window_ms(compaction.at("window")).value_or(0);
  } else if (record.strategy != storage::StrategyKind::kTwcs) {
    record.window_ms = 0;
  }
}

void apply_keyspace_settings_json(const json& body, KeyspaceRecord& record) {
  apply_replication_json(body, record.replication);
  if (body.contains("compaction")) {
    const json& strategy = body.at("compaction").at("strategy");
    record.strategy = strategy.is_null() ? std::nullopt : storage::parse_strategy_kind(strategy.get<std::string>());
  }
  apply_retention_and_window_json(body, record);
  if (body.contains("compression")) {
    const json& algorithm = body.at("compression");
    record.compression = algorithm.is_null() ? std::nullopt : storage::parse_compression(algorithm.get<std::string>());
  }
  if (body.contains("rebalancing"))
    record.rebalancing = sharding::parse_rebalancing(body.at("rebalancing").get<std::string>());
  record.replication_factor = body.value("replication_factor", record.replication_factor);
  record.ranges_min = body.value("ranges_min", record.ranges_min);
  if (body.contains("leader_zones")) {
    const json& zones = body.at("leader_zones");
    record.leader_zones = zones.is_null() ? std::vector<std::string>() : zones.get<std::vector<std::string>>();
  }
  if (body.contains("max_bytes"))
    record.limit.max_bytes = body.at("max_bytes").is_null() ? 0 : body.at("max_bytes").get<uint64_t>();
  if (body.contains("eviction"))
    record.limit.policy = enum_from_json_name<EvictionPolicy>(kEvictionPolicyNames, body.at("eviction"));
  record.rules.clear();
  for (const json& prefix : body.value("prefixes", json::array())) record.rules.push_back({prefix.get<std::string>()});
}

// What the change of a keyspace destroys or puts at risk, as a sentence. Null: nothing.
json data_loss_warning_for(const Directory& directory, KeyspaceId id, const json& body) {
  const KeyspaceRecord& before = directory.keyspace(id);
  KeyspaceRecord after = before;
  apply_keyspace_settings_json(body, after);
  std::vector<std::string> losses;
  if (const size_t copies = directory.replication_factor(id); body.value("replication_factor", copies) < copies)
    losses.push_back(fmt::format("keeps only {} of its {} replicas", after.replication_factor, copies));
  if (after.retention_ms < before.retention_ms) {
    const std::string time = format_duration_ms(after.retention_ms);
    losses.push_back(fmt::format("drops all that is older than {}{}", time, time.ends_with('m') ? " (minutes)" : ""));
  }
  const auto mode = [](const KeyspaceRecord& record) { return record.replication.gate.value_or(AckGate()).mode; };
  if (is_weak(mode(after)) && mode(after) > mode(before))
    losses.emplace_back("can lose acknowledged writes in a failover");
  const auto evicts_above = [](const SizeLimit& limit) {
    return limit.max_bytes != 0 && limit.policy != EvictionPolicy::kNoEviction ? limit.max_bytes : UINT64_MAX;
  };
  const bool evicts_lasting_keys = evicts_above(after.limit) != UINT64_MAX && !is_volatile(after.limit.policy);
  if (evicts_above(after.limit) < evicts_above(before.limit) ||
      (evicts_lasting_keys && is_volatile(before.limit.policy)))
    losses.push_back(fmt::format("evicts keys above {} bytes", after.limit.max_bytes));
  if (losses.empty()) return nullptr;
  return fmt::format("keyspace {} {}", is_default(id) ? "default" : before.name, fmt::join(losses, ", and "));
}

// A lower size limit loses nothing without eviction, but it can stop all writes. The size of a keyspace is measured
// only while it has a limit.
json size_limit_consequences(const NodeAdmin& node, KeyspaceId id, const json& body) {
  KeyspaceRecord after = node.directory().keyspace(id);
  const uint64_t before = after.limit.max_bytes;
  apply_keyspace_settings_json(body, after);
  const uint64_t limit = after.limit.max_bytes;
  const std::optional<uint64_t> used = before != 0 ? node.keyspace(id).used_bytes : std::nullopt;
  if (limit == 0 || (before != 0 && limit >= before) || (used && *used <= limit)) return json::array();
  const std::string_view result =
      after.limit.policy == EvictionPolicy::kNoEviction ? "writes get OOM at once" : "keys are evicted at once";
  return json::array({used ? fmt::format("The keyspace holds {}, which is more than {}, so {}.", size_text(*used),
                                         size_text(limit), result)
                           : fmt::format("If the keyspace holds more than {}, {}.", size_text(limit), result)});
}

// Wraps `done` so that a successful dry run also reports what the change would destroy, and what it would stop.
AdminDone wrap_with_change_warnings(json loss, json consequences, AdminDone done) {
  return [loss = std::move(loss), consequences = std::move(consequences), done = std::move(done)](AdminReply reply) {
    if (reply.status != 200) return done(std::move(reply));
    json granted = json::parse(reply.body);
    granted["loss"] = loss;
    granted["consequences"] = consequences;
    done(json_reply(granted));
  };
}

// One request to the system range, from the search for the keys of its new rules to the answer.
class KeyspaceCall : public std::enable_shared_from_this<KeyspaceCall> {
 public:
  KeyspaceCall(const AdminSources& sources, Request::Kind kind, KeyspaceRecord record, bool dry_run, AdminDone done)
      : s_(sources),
        record_(std::move(record)),
        request_{.kind = kind, .text = record_.encode()},
        dry_run_(dry_run),
        done_(std::move(done)) {}

  void start() {
    // If the local preview fails or the search times out, the request is sent anyway, and the leader decides.
    const auto searches = std::make_shared<WaitGroup>([self = shared_from_this()](bool /*ok*/) { self->send(); });
    if (const Result<DirectoryChange> change = s_.node->plan_request_without_applying(request_)) {
      for (const auto& [id, record] : change->keyspaces) {
        for (const PrefixRule& rule : record.value_or(KeyspaceRecord()).rules) search(rule, searches);
      }
    }
    searches->end(true);
    if (!searches->is_over()) s_.range_executor->run_after(kFirstSearchMax, [searches] { searches->give_up(); });
  }

 private:
  void search(const PrefixRule& rule, const std::shared_ptr<WaitGroup>& searches) {
    if (rule.active()) return;
    searches->begin();
    s_.node->find_key_with_prefix(rule.from, rule.prefix,
                                  [self = shared_from_this(), rule, searches](const auto& found) {
                                    if (found && *found && !std::exchange(self->over_, true))
                                      self->refuse(rule, **found);
                                    searches->end(true);
                                  });
  }

  void refuse(const PrefixRule& rule, const std::string& key) const {
    const std::string& giver = s_.node->directory().keyspace(rule.from).name;
    done_(conflict_reply(
        fmt::format("keyspace {} holds keys with the prefix {}, such as {}", giver.empty() ? "default" : giver,
                    sharding::quoted(rule.prefix), sharding::quoted(key)),
        "prefixes", "Move them into a new keyspace with `cairnd keyspace create --move-keys`, or delete them."));
  }

  void send() {
    if (std::exchange(over_, true)) return;
    s_.node->submit_operator_request(request_, dry_run_, [self = shared_from_this()](const std::string& reply) {
      if (self->dry_run_ || !reply.starts_with('+')) return self->done_(grant_of(reply, "/v1/keyspaces"));
      self->s_.node->await_prefix_rules([self] { self->answer(); });
    });
  }

  void answer() const {
    if (request_.kind == Request::Kind::kDeleteKeyspace) return done_(json_reply({{"deleted", record_.name}}));
    const auto id = s_.node->directory().keyspace_named(record_.name);
    if (!id) return done_(refusal_of("-it is granted, but this node does not show the keyspace yet", "/v1/keyspaces"));
    const std::vector<PrefixRule>& rules = s_.node->directory().keyspace(*id).rules;
    for (const PrefixRule& asked : record_.rules) {
      if (std::ranges::find(rules, asked.prefix, &PrefixRule::prefix) != rules.end()) continue;
      return done_(
          conflict_reply(fmt::format("the old keyspace holds a key with the prefix {}", sharding::quoted(asked.prefix)),
                         "prefixes", "All else was done: the keyspace exists, without this rule."));
    }
    done_(keyspace_reply(*s_.node, record_.name, request_.kind == Request::Kind::kCreateKeyspace ? 201 : 200));
  }

  const AdminSources& s_;
  const KeyspaceRecord record_;
  const Request request_;
  const bool dry_run_;
  const AdminDone done_;
  bool over_ = false;  // Results of the key searches are ignored from now on.
};

void apply_sharding_json(const json& body, KeyspaceRecord& record) {
  for (const Sharding sharding : {Sharding::kHash, Sharding::kWhole, Sharding::kRange, Sharding::kCompound}) {
    if (body.value("sharding", "") == to_string(sharding)) record.sharding = sharding;
  }
}

void convert_keyspace(const AdminSources& s, const std::string& name, const json& body, bool dry_run,
                      const AdminDone& done) {
  if (name == "system") return done(conflict_reply("the system's keyspace has no choices", "name"));
  const auto id = s.node->directory().keyspace_named(name);
  if (!id) return done(no_keyspace("name").reply());
  const KeyspaceRecord& present = s.node->directory().keyspace(*id);
  KeyspaceRecord wanted{.strategy = {}, .name = name, .sharding = present.sharding, .ranges = body.value("ranges", 0U)};
  wanted.replication.protocol = present.replication.protocol;
  apply_sharding_json(body, wanted);
  apply_keyspace_settings_json(body, wanted);
  begin_key_move(s, wanted, KeyMoveKind::kConversion, body, dry_run, done);
}

// The keyspace from which a new one is to take its keys. None: no keys move, or the planner refuses the move.
std::optional<KeyspaceId> source_of_moving_keys(const Directory& directory, const json& body) {
  KeyspaceRecord named;
  apply_keyspace_settings_json(body, named);
  if (!body.value("move_keys", false) || named.rules.empty() || is_convergent(named.replication.protocol))
    return std::nullopt;
  const KeyspaceId source = keyspace_of_prefix(directory, named.rules.front().prefix);
  return consensus::is_convergent(source) ? std::nullopt : std::optional(source);
}

// Moved keys keep the settings that the request does not name. Otherwise a cache would begin to fill the disks, or
// writes would become less durable. A setting is left out if the request names one with which it may conflict. The
// planner adds the replication factor and the leader zones.
KeyspaceRecord settings_that_move_with_keys(const KeyspaceRecord& source, const json& body) {
  KeyspaceRecord kept{.strategy = source.strategy, .compression = source.compression};
  kept.window_ms = source.window_ms;
  kept.retention_ms = source.retention_ms;
  if (!body.contains("retention")) kept.limit.policy = source.limit.policy;
  if (!body.contains("durability")) kept.replication.gate = source.replication.gate;
  kept.replication.protocol = source.replication.protocol;
  if (!body.contains("consensus") && !body.contains("replication_factor"))
    kept.replication.write_quorum = source.replication.write_quorum;
  return kept;
}

// A copy of the limit would double the space that the cache may take, and only the operator knows how to divide it.
AdminReply undivided_limit_reply(const Directory& directory, KeyspaceId source) {
  const KeyspaceRecord& record = directory.keyspace(source);
  return conflict_reply(
      fmt::format("keyspace {} has a size limit of {}, so the moved keys need one too",
                  is_default(source) ? "default" : record.name, size_text(record.limit.max_bytes)),
      "max_bytes",
      "Choose their share with --max-bytes. With `--max-bytes default`, or null in the API, they have no limit.");
}

void create_keyspace(const AdminSources& s, const json& body, bool dry_run, const AdminDone& done) {
  if (auto mistake = invalid_duration_reply(body)) return done(std::move(*mistake));
  KeyspaceRecord record;
  if (const std::optional<KeyspaceId> source = source_of_moving_keys(s.node->directory(), body)) {
    const KeyspaceRecord& present = s.node->directory().keyspace(*source);
    if (present.limit.max_bytes != 0 && !body.contains("max_bytes"))
      return done(undivided_limit_reply(s.node->directory(), *source));
    record = settings_that_move_with_keys(present, body);
  }
  record.name = body.at("name").get<std::string>();
  record.number = body.value("number", 0U);
  record.ranges = body.value("ranges", 0U);
  apply_sharding_json(body, record);
  apply_keyspace_settings_json(body, record);
  if (const auto mistake = check_new_keyspace_settings(record, s.node->directory())) return done(mistake->reply());
  if (auto refusal = unknown_zone_reply(s.node->directory(), record.leader_zones)) return done(std::move(*refusal));
  if (body.value("move_keys", false)) return begin_key_move(s, record, KeyMoveKind::kPrefixMove, body, dry_run, done);
  std::make_shared<KeyspaceCall>(s, Request::Kind::kCreateKeyspace, std::move(record), dry_run, done)->start();
}

// The record of `default` is written directly, without a Request to the planner.
void change_default_keyspace(const AdminSources& s, const json& body, bool dry_run, const AdminDone& done) {
  const Directory& directory = s.node->directory();
  if (!directory.cluster()) {  // The present settings are unknown, and the new record would reset them.
    return done(Problem{.status = 503, .detail = "this node has not loaded the cluster's metadata yet"}.reply());
  }
  KeyspaceRecord record = directory.keyspace();
  apply_keyspace_settings_json(body, record);
  if (!record.rules.empty()) return done(conflict_reply("default has the keys that no rule takes", "prefixes"));
  if (directory.whole() && body.value("rebalancing", "fixed") != "fixed")
    return done(conflict_reply("a keyspace with the sharding whole has one range", "rebalancing"));
  if (const std::string why = check_keyspace_replication(record, directory); !why.empty())
    return done(conflict_reply(why, "durability"));
  if (const std::string why = check_ranges_min_setting(record, directory.whole()); !why.empty())
    return done(conflict_reply(why, "ranges_min"));
  if (const std::string why = check_leader_zones_setting(record); !why.empty())
    return done(conflict_reply(why, "leader_zones"));
  if (const std::string why = check_retention_setting(record, false); !why.empty())
    return done(conflict_reply(why, record.retention_ms != 0 ? "retention" : "compaction.window"));
  if (const std::string why = check_size_limit_setting(record); !why.empty())
    return done(conflict_reply(why, "max_bytes"));
  if (const std::string why = check_feeds_allow_size_limit(directory, {}, record.limit); !why.empty())
    return done(conflict_reply(why, "eviction"));
  if (dry_run) return done(grant_of("+keyspace default is changed\r\n", "/v1/keyspaces"));
  s.node->store_default_keyspace_settings(record, [&s, done](const std::string& error) {
    if (error.empty()) return done(keyspace_reply(*s.node, "default"));
    done(Problem{.status = 503,
                 .detail = "the system range did not take it: " + error.substr(1),
                 .hint = "GET /v1/keyspaces/default tells what holds; the request may be repeated."}
             .reply());
  });
}

void change_keyspace(const AdminSources& s, const std::string& name, const json& body, bool dry_run, AdminDone done) {
  if (name == "system") {
    return done(conflict_reply("the system's keyspace has no choices", "name",
                               "Its range follows storage.compaction_strategy and storage.compression of each node."));
  }
  const auto id = s.node->directory().keyspace_named(name);
  if (!id) return done(no_keyspace("name").reply());
  if (body.empty()) {
    return done(Problem{.status = 400,
                        .detail = "nothing is chosen",
                        .hint = "Name compaction, retention, compression, rebalancing, ranges_min, replication_factor, "
                                "leader_zones, prefixes, max_bytes, eviction, feed, durability or a quorum.",
                        .field = "compaction"}
                    .reply());
  }
  if (auto mistake = invalid_duration_reply(body)) return done(std::move(*mistake));
  KeyspaceRecord named;
  apply_keyspace_settings_json(body, named);
  if (const auto mistake = check_prefixes_and_leader_zones(named)) return done(mistake->reply());
  if (is_default(*id) && body.contains("leader_zones") && named.leader_zones.empty() &&
      !stored_primary_zones(s.node->directory()).empty()) {
    return done(conflict_reply("the keyspace default follows cluster.primary_zone", "leader_zones",
                               "`cairnd config unset cluster.primary_zone` removes that for all keyspaces."));
  }
  // A client may send back the zones that it has read, which name the lost zone after a promotion.
  if (named.leader_zones != s.node->directory().keyspace(*id).leader_zones) {
    if (auto refusal = unknown_zone_reply(s.node->directory(), named.leader_zones)) return done(std::move(*refusal));
  }
  if (body.contains("feed")) {
    json rest = body;
    rest.erase("feed");
    std::function<void(AdminDone)> change_rest;
    if (!rest.empty())
      change_rest = [=, &s](AdminDone next) { change_keyspace(s, name, rest, dry_run, std::move(next)); };
    return update_feed_settings(
        s, *id, body.at("feed"), dry_run, change_rest, [&s, name] { return keyspace_reply(*s.node, name); }, done);
  }
  if (dry_run) {
    done = wrap_with_change_warnings(data_loss_warning_for(s.node->directory(), *id, body),
                                     size_limit_consequences(*s.node, *id, body), done);
  }
  if (is_default(*id)) return change_default_keyspace(s, body, dry_run, done);
  KeyspaceRecord record = s.node->directory().keyspace(*id);
  apply_keyspace_settings_json(body, record);
  for (const PrefixRule& rule : s.node->directory().keyspace(*id).rules) {
    if (!body.contains("prefixes") || std::ranges::count(record.rules, rule.prefix, &PrefixRule::prefix) > 0) continue;
    return done(conflict_reply(
        fmt::format("the prefix {} is left out", sharding::quoted(rule.prefix)), "prefixes",
        "Name the present prefixes and the new ones. `cairnd keyspace move-prefix` moves one elsewhere."));
  }
  std::make_shared<KeyspaceCall>(s, Request::Kind::kChangeKeyspace, std::move(record), dry_run, done)->start();
}

// The deletion of a keyspace, behind the backup that `--before-flush` asks for. A backup may take longer than a request
// may. Then the answer names a job, and this node goes on alone.
class GuardedDeletion : public std::enable_shared_from_this<GuardedDeletion> {
 public:
  GuardedDeletion(const AdminSources& sources, KeyspaceRecord record, AdminDone done)
      : s_(sources), record_(std::move(record)), done_(std::move(done)) {}

  void start() {
    constexpr Duration kAnswerAfter = 5 * kSecond;
    const auto self = shared_from_this();
    s_.range_executor->run_after(kAnswerAfter, [self] { self->answer_early(); });
    s_.backups->flush_guard().back_up_before_flush_if_needed(
        {.what = "the deletion of " + record_.name,
         .needs_backup = [self](const auto& tell) { tell(self->needs_backup()); },
         .keyspaces = [self] { return self->id_ ? std::vector{*self->id_} : std::vector<KeyspaceId>(); },
         .is_wanted = [self] { return !self->is_given_up_; },
         .waits_for = [self](uint64_t serial) { self->serial_ = serial; }},
        [self](std::string_view reply) { self->delete_after_backup(reply); });
  }

 private:
  // No backup is taken for a deletion that would be refused anyway.
  bool needs_backup() {
    id_ = s_.node->directory().keyspace_named(record_.name);
    const auto change =
        s_.node->plan_request_without_applying({.kind = Request::Kind::kDeleteKeyspace, .text = record_.encode()});
    if (id_ && change) return s_.backups->flush_guard().requires_backup_of(*id_);
    is_given_up_ = true;
    answer(id_ ? conflict_reply(change.error().message, "name") : no_keyspace("name").reply());
    return false;
  }

  void answer_early() {
    if (is_sent_ || !done_) return;
    is_given_up_ = serial_ == 0;
    if (is_given_up_)
      return answer(refusal_of("-nothing was removed: the system range does not answer", "/v1/cluster"));
    const std::string backup = fmt::format("backup-{}", serial_);
    const std::string effect = fmt::format("keyspace {} is deleted after the job {}", record_.name, backup);
    job_ = s_.jobs->begin({.id = {}, .kind = Job::Kind::kKeyspaceDeletion, .text = effect, .serial = serial_});
    // Released clients look for `job` in /v1/backup-jobs, so it stays the backup, and the deletion has another member.
    answer(accepted_reply({{"dry_run", false}, {"job", backup}, {"deletion_job", job_}, {"effect", effect}}, job_));
  }

  void delete_after_backup(std::string_view reply) {
    if (is_given_up_) return;
    if (reply.starts_with('-'))
      return answer(refusal_of(reply.starts_with("-ERR ") ? reply.substr(4) : reply, "/v1/backup-jobs"));
    if (id_ && id_ != s_.node->directory().keyspace_named(record_.name)) return answer(no_keyspace("name").reply());
    is_sent_ = true;
    const auto done = [self = shared_from_this()](AdminReply result) { self->answer(std::move(result)); };
    std::make_shared<KeyspaceCall>(s_, Request::Kind::kDeleteKeyspace, record_, false, done)->start();
  }

  void answer(AdminReply reply) {
    if (done_) return std::exchange(done_, nullptr)(std::move(reply));
    log_line(reply.status == 200 ? LogLevel::kInfo : LogLevel::kWarn,
             fmt::format("the deletion of keyspace {} has ended: {}", record_.name, trimmed(reply.body, "\n")));
    if (reply.status == 200) return s_.jobs->end(job_, Job::State::kDone);
    const BackupCatalog catalog = BackupCatalog::of(s_.node->directory());
    const BackupCatalog::Ended* backup = catalog.find_ended_job(serial_);
    s_.jobs->end(job_, backup != nullptr && backup->was_cancelled ? Job::State::kCancelled : Job::State::kFailed,
                 json::parse(reply.body).value("detail", ""));
  }

  const AdminSources& s_;
  const KeyspaceRecord record_;
  AdminDone done_;                // Null once the request is answered.
  std::optional<KeyspaceId> id_;  // The keyspace that had the name before the backup.
  uint64_t serial_ = 0;           // The job of the backup, once it is known.
  std::string job_;               // The job of the deletion, once the answer has named it.
  bool is_given_up_ = false, is_sent_ = false;
};

void delete_keyspace(const AdminSources& s, const std::string& name, bool dry_run, const AdminDone& done) {
  if (name == "system" || name == "default") return done(conflict_reply("the keyspace " + name + " stays", "name"));
  const KeyspaceRecord record{.strategy = {}, .name = name};
  if (!dry_run && s.backups != nullptr && s.backups->flush_guard().may_require_backup()) {
    if (const auto full = s.jobs->refusal()) return done(full->reply());
    return std::make_shared<GuardedDeletion>(s, record, done)->start();
  }
  std::make_shared<KeyspaceCall>(s, Request::Kind::kDeleteKeyspace, record, dry_run, done)->start();
}

}  // namespace

json keyspaces_json(const NodeAdmin& node) {
  std::vector<KeyspaceId> ids;
  for (const auto& [id, record] : node.directory().keyspaces()) ids.push_back(id);
  std::ranges::sort(ids, {}, [](KeyspaceId id) { return std::pair(id == kCursorKeyspace, serial_of(id)); });
  const std::vector<WriteBlock> blocks = node.write_blocks();
  const TwoZones zones(node.directory());
  json list = json::array();
  for (const KeyspaceId id : ids)
    list.push_back(keyspace_facts_json(is_default(id) ? "default" : node.directory().keyspace(id).name,
                                       facts_for_clients(node, id), zones.leader_zones(id), feed_json(node, id),
                                       write_block_of(blocks, id)));
  return list;
}

void add_keyspace_routes(RouteTable& table, const AdminSources& sources) {
  const AdminSources& s = sources;
  const Parameter name{.name = "name", .help = "name of the keyspace", .example = "default"};
  const Answer unknown{404, kProblemJson, "Problem", "No such keyspace"};
  const Answer refused{409, kProblemJson, "Problem", "The request is refused, with the reason"};
  table.push_back({.method = "GET",
                   .path = "/v1/keyspaces",
                   .id = "listKeyspaces",
                   .summary = "The keyspaces and their settings",
                   .access = Access::kViewer,
                   .parameters = {},
                   .body = {},
                   .answers = {{200, kJson, R"({"type": "array", "items": {"$ref": "#/components/schemas/Keyspace"}})",
                                "The users' keyspaces and the system's own"}},
                   .run = [&s](const CallPointer&, const AdminDone& done) {
                     json list = keyspaces_json(*s.node);
                     list.push_back(system_keyspace_json(*s.node));
                     done(json_reply(list));
                   }});
  table.push_back({.method = "POST",
                   .path = "/v1/keyspaces",
                   .id = "createKeyspace",
                   .summary = "Creates a keyspace",
                   .access = Access::kAdmin,
                   .parameters = {dry_run_parameter()},
                   .body = "NewKeyspace",
                   .answers = {{200, kJson, "Grant", "What would happen"},
                               {201, kJson, "Keyspace", "The keyspace, with its number; every node serves it"},
                               {202, kJson, "Grant", "With move_keys: the job that moves the keys has begun"},
                               refused},
                   .run = [&s](const CallPointer& call, const AdminDone& done) {
                     create_keyspace(s, call->body, is_dry_run(*call), done);
                   }});
  table.push_back({.method = "GET",
                   .path = "/v1/keyspaces/{name}",
                   .id = "getKeyspace",
                   .summary = "One keyspace",
                   .access = Access::kViewer,
                   .parameters = {name},
                   .body = {},
                   .answers = {{200, kJson, "Keyspace", "The keyspace"}, unknown},
                   .run = [&s](const CallPointer& call, const AdminDone& done) {
                     done(keyspace_reply(*s.node, *call->text("name")));
                   }});
  table.push_back(
      {.method = "PATCH",
       .path = "/v1/keyspaces/{name}",
       .id = "patchKeyspace",
       .summary = "Chooses how a keyspace is compacted, compressed and placed, persistently and on all nodes at once",
       .access = Access::kAdmin,
       .parameters = {name, dry_run_parameter()},
       .body = "KeyspaceChange",
       .answers = {{200, kJson,
                    R"({"oneOf": [{"$ref": "#/components/schemas/Keyspace"}, {"$ref": "#/components/schemas/Grant"}]})",
                    "The keyspace as it is now, which this node follows already; or what would happen"},
                   unknown,
                   refused},
       .run = [&s](const CallPointer& call, const AdminDone& done) {
         change_keyspace(s, *call->text("name"), call->body, is_dry_run(*call), done);
       }});
  table.push_back({.method = "POST",
                   .path = "/v1/keyspaces/{name}/convert",
                   .id = "convertKeyspace",
                   .summary = "Changes the sharding or the consensus of a keyspace while clients use it",
                   .access = Access::kAdmin,
                   .parameters = {name, dry_run_parameter()},
                   .body = "KeyspaceConversion",
                   .answers = {{200, kJson, "Grant", "What would happen"},
                               {202, kJson, "Grant", "The job that converts the keyspace has begun"},
                               unknown,
                               refused},
                   .run = [&s](const CallPointer& call, const AdminDone& done) {
                     convert_keyspace(s, *call->text("name"), call->body, is_dry_run(*call), done);
                   }});
  add_rule_upkeep_routes(table, sources);
  table.push_back(
      {.method = "DELETE",
       .path = "/v1/keyspaces/{name}",
       .id = "deleteKeyspace",
       .summary = "Deletes a keyspace with all its keys",
       .access = Access::kAdmin,
       .parameters = {name, dry_run_parameter()},
       .body = {},
       .answers = {{200, kJson,
                    R"({"oneOf": [{"$ref": "#/components/schemas/Deleted"}, {"$ref": "#/components/schemas/Grant"}]})",
                    "It is gone, and the nodes remove its files; or what would happen"},
                   {202, kJson, "WaitingDeletion", "With before_flush: it goes when this backup is complete"},
                   unknown,
                   refused},
       .run = [&s](const CallPointer& call, const AdminDone& done) {
         delete_keyspace(s, *call->text("name"), is_dry_run(*call), done);
       }});
}

}  // namespace cairn::server
