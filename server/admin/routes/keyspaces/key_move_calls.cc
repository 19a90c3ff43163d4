#include "server/admin/routes/keyspaces/key_move_calls.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "base/units.h"
#include "server/admin/local_jobs.h"
#include "server/cluster/backups/backup_catalog.h"
#include "server/cluster/planner/grants.h"
#include "server/cluster/planner/key_move_grants.h"
#include "server/cluster/planner/planner_facts.h"
#include "server/cluster/state/key_move.h"
#include "server/cluster/zones/two_zones.h"
#include "server/commands/acl/user_table.h"
#include "server/commands/rows/feed.h"
#include "server/node/node_admin.h"
#include "server/resp/messages.h"
#include "server/session/users/users.h"

namespace cairn::server {
namespace {

// Lists the first few users with a selector that allows the database `allowed`, but none of `denied`. Empty: there is
// none.
std::string names_of_users_with_only(const NodeAdmin& node, uint32_t allowed, const std::vector<uint32_t>& denied) {
  constexpr size_t kNamesMax = 10;
  const auto is_affected = [&](const acl::Selector& selector) {
    const auto allows = [&](uint32_t number) { return selector.allows_database(number); };
    return allows(allowed) && std::ranges::none_of(denied, allows);
  };
  std::vector<std::string> names;
  for (const auto& [name, user] : node.users().table()->users()) {
    if (std::ranges::any_of(user->selectors, is_affected)) names.push_back(sharding::quoted(name));
  }
  const size_t more = names.size() - std::min(names.size(), kNamesMax);
  names.resize(names.size() - more);
  return fmt::format("{}{}", fmt::join(names, ", "), more != 0 ? fmt::format(" and {} more", more) : "");
}

std::vector<std::string> consequences_of_renumbering(const NodeAdmin& node, const KeyspaceRecord& before,
                                                     const KeyspaceRecord& after) {
  std::vector<std::string> lines{
      fmt::format("Database {0} will be empty, also for connections that have selected it. All keys that were written "
                  "after SELECT {0} stay in the keyspace, and need SELECT {1}.",
                  before.number, after.number),
      fmt::format("Keyspace notifications and exports that name database {} will name database {}.", before.number,
                  after.number)};
  if (!before.rules.empty()) lines.emplace_back("Applications that reach the keys by their prefix need no change.");
  if (const std::string names = names_of_users_with_only(node, before.number, {after.number}); !names.empty()) {
    lines.push_back(
        fmt::format("These users will lose {} from their db= rules, and need {} to select the keyspace: {}.",
                    before.number, after.number, names));
  }
  return lines;
}

std::vector<std::string> consequences_of_confirming(const NodeAdmin& node, const KeyspaceRecord& before,
                                                    const KeyspaceRecord& /*after*/) {
  std::vector<std::string> prefixes;
  for (const PrefixRule& rule : before.rules) {
    if (!rule.is_confirmed) prefixes.push_back(sharding::quoted(rule.prefix));
  }
  if (prefixes.empty()) return {"Nothing changes, because all its rules are confirmed already."};
  std::vector<std::string> lines{
      fmt::format("FLUSHDB in database 0 will also delete the keys with the prefix {}.", fmt::join(prefixes, " or ")),
      "Their keyspace notifications will arrive on the channels of database 0."};
  if (const std::string names = names_of_users_with_only(node, 0, {before.number}); !names.empty())
    lines.push_back(fmt::format("These users will reach the keys, as far as their key patterns allow: {}.", names));
  return lines;
}

using ListConsequences = std::vector<std::string> (*)(const NodeAdmin& node, const KeyspaceRecord& before,
                                                      const KeyspaceRecord& after);

// The answer describes the change, so this node plans it too.
void change_with_consequences(NodeAdmin& node, Request::Kind kind, const KeyspaceRecord& wanted, ListConsequences list,
                              bool dry_run, const AdminDone& done) {
  const Request request{.kind = kind, .text = wanted.encode()};
  const Result<DirectoryChange> plan = node.plan_request_without_applying(request);
  if (!plan) return done(grant_of(plan_result_to_resp_reply(plan), "/v1/keyspaces"));
  const auto& [id, after] = *plan->keyspaces.begin();
  const nlohmann::json consequences = list(node, node.directory().keyspace(id), after.value_or(KeyspaceRecord()));
  node.submit_operator_request(request, dry_run, [&node, dry_run, consequences, done](const std::string& reply) {
    if (!reply.starts_with('+')) return done(grant_of(reply, "/v1/keyspaces"));
    const AdminReply answer = json_reply(
        {{"dry_run", dry_run}, {"effect", reply.substr(1, reply.find('\r') - 1)}, {"consequences", consequences}});
    dry_run ? done(answer) : node.await_prefix_rules([answer, done] { done(answer); });
  });
}

// Lists what a key move changes for the application and the operator, one sentence each.
class KeyMoveConsequences {
 public:
  KeyMoveConsequences(const NodeAdmin& node, const KeyMove& move)
      : node_(node),
        directory_(node.directory()),
        move_(move),
        source_(directory_.keyspace(move.source)),
        source_name_(is_default(move.source) ? "default" : source_.name),
        target_(KeyspaceRecord::decode(move.settings).value_or(directory_.keyspace(move.target))) {
    if (is_default(move.target)) target_.name = "default";
    if (is_default(move.target) && directory_.whole()) target_.sharding = Sharding::kWhole;
  }

  std::vector<std::string> list() {
    if (move_.has_live_target()) {
      add_effects_of_handover();
      add_users_who_lose_keys();
      add_users_who_gain_keys();
      add_weaker_guarantees();
    } else if (move_.is_conversion()) {
      add_effects_of_conversion();
    } else {
      add_effects_of_new_rule();
      add_users_who_lose_keys();
      add_settings();
      add_division_of_limit();
      add_weaker_guarantees();
    }
    add_loss_of_order();
    add_weaker_placement();
    lines_.push_back(fmt::format(
        "Commands on the keys pause at the switch, which is given up after {} ms. An EXEC returns nil if it "
        "watches one of them then.",
        move_.max_pause_ms));
    add_downsampling_rules();
    add_space();
    add_backups();
    return std::move(lines_);
  }

 private:
  void add_effects_of_handover() {
    lines_.push_back(fmt::format(
        "Applications that use the keys in database 0 need no change. The keys get the consensus {}, the durability {} "
        "and the eviction {}.",
        to_string(target_.replication.protocol), to_string(target_.replication.gate.value_or(AckGate()).mode),
        to_string(target_.limit.policy)));
    if (source_.limit.max_bytes != 0 && target_.limit.max_bytes == 0)
      lines_.emplace_back("The keys will have no size limit, so none of them is evicted.");
    const auto moves = [this](const PrefixRule& rule) { return std::ranges::contains(move_.prefixes, rule.prefix); };
    if (std::ranges::any_of(source_.rules, moves))
      lines_.push_back(fmt::format("After SELECT {}, commands on these keys will get an error.", source_.number));
    if (!source_.rules.empty() && std::ranges::all_of(source_.rules, moves)) {
      lines_.push_back(fmt::format(
          "Keyspace {0} will have no rule left. Unless it has other keys, delete it with `cairnd keyspace delete {0}`.",
          source_name_));
    }
    if (Feed::decode(directory_.feed(move_.target)).is_on())
      lines_.push_back(fmt::format("The feed of {} will report only the later changes of the keys.", target_.name));
  }

  void add_effects_of_new_rule() {
    if (directory_.level() < kRuleUpkeepLevel) return add_effects_of_rule_before_upgrade();
    lines_.emplace_back(
        "The keys stay part of database 0, with its transactions, scripts, listings and notifications. FLUSHDB there "
        "deletes them too.");
    lines_.emplace_back(
        "In database 0, DBSIZE will have to scan these keys, and FLUSHDB cannot be queued in MULTI. TS.CREATERULE "
        "between one of them and another key will return CROSSSLOT.");
  }

  void add_effects_of_rule_before_upgrade() {
    lines_.push_back(fmt::format(
        "A command that uses these keys together with other keys of {} will return CROSSSLOT: MULTI/EXEC, WATCH, EVAL, "
        "FCALL, RENAME, COPY, LMOVE, SMOVE, MSET, BLPOP, XREAD, SUNION, ZUNIONSTORE, SORT and the like. MGET, DEL and "
        "EXISTS will still work, but not atomically across the two keyspaces.",
        source_name_));
    lines_.push_back(
        fmt::format("A script must name one of the keys in KEYS, and then cannot use other keys of {}.", source_name_));
    lines_.push_back(
        fmt::format("SCAN, KEYS, DBSIZE, RANDOMKEY and FLUSHDB will cover the keys only after SELECT {0}, "
                    "and their keyspace notifications will name database {0}.",
                    target_.number));
  }

  void add_effects_of_conversion() {
    lines_.push_back(
        fmt::format("Transactions, scripts and multi-key commands will not begin to return CROSSSLOT. The keyspace "
                    "keeps its name, the number {}, "
                    "its prefixes and its users.",
                    source_.number));
    lines_.emplace_back(is_compound(move_.source) == is_compound(move_.target)
                            ? "A SCAN that is under way at the switch may return keys twice."
                            : "A SCAN that is under way at the switch may miss keys with a hash tag.");
  }

  void add_loss_of_order() {
    const auto has_order = [](Sharding kind) { return kind == Sharding::kRange || kind == Sharding::kCompound; };
    if (has_order(source_.sharding) && source_.sharding != target_.sharding && target_.sharding != Sharding::kRange)
      lines_.emplace_back(has_order(target_.sharding) ? "CAIRN.RANGE will work only within one hash tag."
                                                      : "CAIRN.RANGE will no longer work.");
  }

  void add_users_who_lose_keys() {
    // From that level on, the users of database 0 keep the keys.
    const uint32_t also_enough = directory_.level() >= kRuleUpkeepLevel ? 0 : target_.number;
    const std::string names = names_of_users_with_only(node_, source_.number, {target_.number, also_enough});
    if (names.empty()) return;
    lines_.push_back(fmt::format("These users will lose the keys, unless you add {} to their db= rules first: {}.",
                                 target_.number, names));
  }

  void add_users_who_gain_keys() {
    if (const std::string names = names_of_users_with_only(node_, target_.number, {source_.number, 0}); !names.empty())
      lines_.push_back(fmt::format("These users will reach the keys, as far as their key patterns allow: {}.", names));
  }

  // The request may have named none of them, and then they come from the source.
  void add_settings() {
    lines_.push_back(
        fmt::format("Keyspace {} gets the number {}, the consensus {}, the durability {} and the eviction {}.",
                    target_.name, target_.number, to_string(target_.replication.protocol),
                    to_string(target_.replication.gate.value_or(AckGate()).mode), to_string(target_.limit.policy)));
  }

  void add_division_of_limit() {
    const uint64_t before = source_.limit.max_bytes, own = target_.limit.max_bytes;
    if (before == 0) return;
    if (own == 0) return lines_.push_back("The keys will have no size limit, so none of them is evicted.");
    lines_.push_back(
        fmt::format("Keyspace {0} keeps its limit of {1}, so both together may take {2}. Lower it after the job with "
                    "`cairnd keyspace set {0} --max-bytes`.",
                    source_name_, size_text(before), size_text(before + own)));
  }

  void add_weaker_guarantees() {
    if (target_.limit.max_bytes != 0) {
      lines_.push_back(
          fmt::format("If the keys take more than {}, {} right after the switch.", size_text(target_.limit.max_bytes),
                      target_.limit.policy == EvictionPolicy::kNoEviction ? "writes get OOM" : "some are evicted"));
    }
    if (target_.retention_ms != 0 && target_.retention_ms != source_.retention_ms)
      lines_.emplace_back("Samples of time series that are older than the retention are dropped.");
    const Durability durability = target_.replication.gate.value_or(AckGate()).mode;
    if (is_weak(durability)) lines_.emplace_back("With this durability, a failover can lose acknowledged writes.");
    if (durability == Durability::kQuorum && source_.replication.gate.value_or(AckGate()).mode == Durability::kAll)
      lines_.emplace_back("Writes will wait for a majority of the replicas, and no longer for all.");
  }

  void add_weaker_placement() {
    const uint32_t before = directory_.replication_factor(move_.source);
    const uint32_t after = target_.replication_factor != 0 ? target_.replication_factor : before;
    if (after < before)
      lines_.push_back(fmt::format("The keys will keep only {} of their {} replicas.", after, before));
    const TwoZones zones(directory_);
    const sharding::ZoneQuotas was = zones.quotas(move_.source);
    const sharding::ZoneQuotas is =
        zones.quotas(zones.leader_zones_of(target_), after, target_.replication.write_quorum);
    if (was.applies() && was.primary != is.primary) {
      lines_.push_back(fmt::format("Zone {} will no longer be their primary zone.", was.primary));
    } else if (was.is_synchronous && !is.is_synchronous) {
      lines_.push_back(
          fmt::format("Writes will no longer wait for zone {}, so its promotion can lose some.", is.standby));
    }
  }

  void add_downsampling_rules() {
    const bool needs_slots = (is_default(move_.source) ? directory_.whole() : source_.sharding == Sharding::kWhole) &&
                             target_.sharding != Sharding::kWhole;
    const bool ends_rules = is_ordered(move_.target) && !is_ordered(move_.source);
    if (ends_rules || needs_slots) {
      lines_.push_back(fmt::format("TS.CREATERULE will return CROSSSLOT{}, and the job fails if it finds such a rule.",
                                   ends_rules ? " for any two series" : " for series in two slots"));
    }
    if (!move_.is_conversion())
      lines_.emplace_back("The job fails if only one of the two series of a downsampling rule would move.");
  }

  void add_space() {
    uint64_t bytes = 0;
    for (const auto& span : directory_.range_map().spans(move_.source)) {
      if (const RangeFacts* facts = node_.range_facts(span.range)) bytes += facts->bytes;
    }
    lines_.push_back(fmt::format("Until the job ends, each replica of keyspace {} needs {} {} more, the size of {}.",
                                 target_.name, move_.is_conversion() ? "about" : "at most", size_text(bytes),
                                 source_name_));
  }

  void add_backups() {
    lines_.emplace_back(directory_.level() >= kRuleUpkeepLevel
                            ? "Restores cannot begin while the job runs, nor backups and exports from its switch on."
                            : "Backups, restores and exports cannot begin while the job runs.");
    if (BackupCatalog::of(directory_).good_ms() == 0) return;
    if (move_.has_live_target()) return lines_.push_back("A backup follows the job.");
    lines_.push_back(
        fmt::format("A backup follows the job. An earlier one can be restored into a new cluster, or here {}.",
                    move_.is_conversion() ? fmt::format("with --keyspace {} --replace", target_.name)
                                          : fmt::format("after keyspace {} is deleted", target_.name)));
  }

  const NodeAdmin& node_;
  const Directory& directory_;
  const KeyMove& move_;
  const KeyspaceRecord& source_;
  const std::string source_name_;
  KeyspaceRecord target_;
  std::vector<std::string> lines_;
};

}  // namespace

void begin_key_move(const AdminSources& sources, const KeyspaceRecord& wanted, KeyMoveKind kind,
                    const nlohmann::json& body, bool dry_run, const AdminDone& done) {
  NodeAdmin& node = *sources.node;
  const KeyMoveOrder order{kind == KeyMoveKind::kConversion, wanted.encode(),
                           body.value("max_pause_ms", KeyMove::kUsualPauseMs)};
  const Request request{
      .kind = kind == KeyMoveKind::kHandover ? Request::Kind::kMovePrefixes : Request::Kind::kBeginKeyMove,
      .serial = node.directory().key_moves().last_serial + 1,
      .text = order.encode()};
  // The answer describes the move, so this node plans it too.
  const Result<DirectoryChange> plan = node.plan_request_without_applying(request);
  if (!plan) return done(grant_of(plan_result_to_resp_reply(plan), "/v1/keyspaces"));
  const KeyMove move = KeyMoves::decode(plan->key_moves.value_or("")).value_or(KeyMoves()).running.value_or(KeyMove());
  nlohmann::json answer = {
      {"dry_run", dry_run}, {"effect", move.description}, {"consequences", KeyMoveConsequences(node, move).list()}};
  if (dry_run) return done(json_reply(answer));
  node.submit_operator_request(
      request, false, [answer = std::move(answer), serial = request.serial, done](const std::string& reply) {
        done(reply.starts_with('+') ? accepted_reply(answer, key_move_job_id(serial)) : grant_of(reply, "/v1/jobs"));
      });
}

void begin_handover(const AdminSources& sources, const std::string& keyspace, const nlohmann::json& body, bool dry_run,
                    const AdminDone& done) {
  KeyspaceRecord wanted{.strategy = {}, .name = keyspace};
  for (const nlohmann::json& prefix : body.at("prefixes")) wanted.rules.push_back({prefix.get<std::string>()});
  begin_key_move(sources, wanted, KeyMoveKind::kHandover, body, dry_run, done);
}

void renumber_keyspace(const AdminSources& sources, const std::string& keyspace, const nlohmann::json& body,
                       bool dry_run, const AdminDone& done) {
  change_with_consequences(*sources.node, Request::Kind::kRenumberKeyspace,
                           {.strategy = {}, .name = keyspace, .number = body.value("number", 0U)},
                           consequences_of_renumbering, dry_run, done);
}

void confirm_prefixes(const AdminSources& sources, const std::string& keyspace, bool dry_run, const AdminDone& done) {
  change_with_consequences(*sources.node, Request::Kind::kConfirmPrefixes, {.strategy = {}, .name = keyspace},
                           consequences_of_confirming, dry_run, done);
}

}  // namespace cairn::server
