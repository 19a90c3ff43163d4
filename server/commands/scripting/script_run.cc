#include "server/commands/scripting/script_run.h"

#include <algorithm>
#include <map>
#include <memory>
#include <ranges>

#include "base/memory_budget.h"
#include "server/commands/acl/authorize.h"
#include "server/commands/databases.h"
#include "server/commands/eviction.h"
#include "server/commands/import.h"
#include "server/commands/key_access.h"
#include "server/commands/keys.h"
#include "server/commands/keyspaces/database_zero.h"
#include "server/commands/leaving.h"
#include "server/commands/messages/subscriber_counts.h"
#include "server/commands/scripting/keyless_commands.h"
#include "server/commands/scripting/script_command_stats.h"
#include "server/resp/error_texts.h"
#include "server/resp/messages.h"
#include "server/resp/script_error.h"
#include "sharding/range_descriptor.h"
#include "sharding/slot.h"

namespace cairn::server {
namespace {

constexpr uint64_t kStepsOfCommand = 150;
constexpr uint64_t kBytesInStep = 4;
constexpr size_t kNoticeBytesMax = 64u << 20;
constexpr size_t kLogLineMax = 1024;

using SharedSelectors = std::shared_ptr<const std::vector<acl::Selector>>;

// Returns the caller's ACL selectors, or null for an unrestricted user. Each thread caches the last few, because every
// call carries them as text.
SharedSelectors cached_caller_acl_selectors(const ScriptCall& call) {
  constexpr size_t kKept = 64;
  thread_local std::map<std::string, SharedSelectors, std::less<>> kept;
  if ((call.options & ScriptCall::kRestricted) == 0) return nullptr;
  if (const auto known = kept.find(call.rights.selectors); known != kept.end()) return known->second;
  if (kept.size() == kKept) kept.clear();
  return kept[std::string(call.rights.selectors)] =
             std::make_shared<const std::vector<acl::Selector>>(acl::decode_selectors(call.rights.selectors));
}

// No client can send more than this. Such a field name or stream entry would make a row that no log entry can carry.
std::string_view size_error(Argv argv) {
  constexpr size_t kScriptedCommandBytesMax = size_t{64} << 20U;
  size_t bytes = 0;
  for (const std::string_view word : argv) {
    if (word.size() > kStringBytesMax) return kStringTooLong;
    bytes += word.size();
  }
  return bytes > kScriptedCommandBytesMax ? "ERR a command in a script may have 67108864 bytes" : "";
}

auto keys_of(const Invocation& command) {
  const SubcommandSpec* sub = (command.flags() & kInRange) != 0 ? command.subcommand : nullptr;
  return sub != nullptr ? key_positions(*sub) : key_positions(*command.spec);
}

// Tells the ACL where the keys of a script in database 0 lie. A key without a route has the database `otherwise`.
class RuleContext final : public acl::AccessContext {
 public:
  RuleContext(const DatabaseZero& database, uint32_t otherwise, uint32_t selected = 0)
      : AccessContext(selected), database_(database), otherwise_(otherwise) {}

  uint32_t database_of(std::string_view key) const override {
    const DatabaseZero::Route* route = database_.route_of(key);
    return route != nullptr ? route->number : otherwise_;
  }
  bool is_also_in_database_zero(std::string_view key) const override {
    const DatabaseZero::Route* route = database_.route_of(key);
    return route != nullptr && route->is_confirmed;
  }
  acl::Words prefixes_of_rules() const override {
    return database_.routes | std::views::transform(&DatabaseZero::Route::prefix) | std::ranges::to<acl::Words>();
  }

 private:
  const DatabaseZero& database_;
  uint32_t otherwise_;
};

class ScriptRun final : private lua::Host {
 public:
  ScriptRun(EvalContext& ctx, const ScriptCall& call)
      : ctx_(ctx), call_(call), effects_start_(ctx.rows.written()), notices_counted_(ctx.rows.notices.size()) {}

  EvalStatus run() {
    const size_t start = ctx_.reply.size();
    const lua::Outcome outcome = lua::run_lua_program(call_.program, call_.keys, call_.arguments, *this, ctx_.reply);
    if (outcome == lua::Outcome::kReplied && !calls_.empty()) {
      calls_.uncount_propagated_error(std::string_view(ctx_.reply.buffer()).substr(start));
      ctx_.rows.notices.push_back({.kind = Notice::Kind::kScriptCalls, .data = calls_.encode()});
    }
    if (outcome == lua::Outcome::kStopped) return conclude_stopped();
    if (outcome == lua::Outcome::kRefused) return EvalStatus::kRefused;
    if (ctx_.reply.buffer()[start] == '-') mark_error(start);
    return EvalStatus::kDone;
  }

  // The session has counted the command and shown it to monitors, as it does with all commands of a transaction.
  EvalStatus run_single_command() {
    std::string text;
    if (!call(call_.arguments, ctx_.reply.proto(), text)) return conclude_stopped();
    ctx_.reply.raw(text);
    return EvalStatus::kDone;
  }

 private:
  // A script that passes on the refusal of a full disk reports a real failure, so that error stays unmarked.
  void mark_error(size_t start) {
    const StorageRefusal storage_refusal = ctx_.rows.cache.storage_refusal;
    std::string& buffer = ctx_.reply.buffer();
    if (storage_refusal != StorageRefusal::kNone &&
        is_error(std::string_view(buffer).substr(start), error_for(storage_refusal)))
      return;
    buffer.insert(start, kScriptErrorMark);
  }

  EvalStatus conclude_stopped() {
    if (!refusal_.empty()) {
      ctx_.reply.raw(refusal_);
      return EvalStatus::kRefused;
    }
    // Fetch the script's declared keys together with the missing row.
    if (!ctx_.rows.work.exceeded()) {
      for (const std::string_view key : call_.keys) (void)KeyAccess(ctx_, key).peek();
    }
    return EvalStatus::kNeedsRows;
  }

  bool call(Argv argv, int proto, std::string& text) override {
    if (!spend(kStepsOfCommand)) return false;
    RespWriter reply(text, proto);
    const size_t start = reply.size(), written = ctx_.rows.written().bytes;
    const Invocation command = look_up(argv);
    const CommandSpec* spec = command.spec;
    if (spanned_ != nullptr && command.known() && command.has_arity()) {
      if (const std::string_view error = spanned_->apply_settings(ctx_.rows, *spec, argv); !error.empty())
        return refuse(error);
    }
    if (const std::string error = objection(command); !error.empty()) {
      reply.error(error);
      calls_.count_command(command, false, std::string_view(text).substr(start));
      return true;
    }
    if (lists_keys(*spec) && lists_unreachable_keys(command))
      return refuse("CROSSSLOT " + std::string(spec->name) +
                    " lists keys behind prefix rules, which this transaction cannot reach; nothing was changed");
    if ((command.flags() & kDenyOom) != 0 && !check_disk_space()) return false;
    if (has_fences_or_is_confined() && can_leave_keyspace() && needs_other_keyspace(command))
      return request_cross_range_retry();
    if (lists_keys(*spec) && !sees_all_keys() && !ctx_.rows.across_ranges) return request_cross_range_retry();
    if (lists_keys(*spec) && !std::exchange(ctx_.rows.listed_keys, true) && ctx_.rows.leader != nullptr &&
        !ctx_.rows.leader->use_all_keys())
      return ctx_.rows.work.expect(WorkBudget::kUnlimited + WorkBudget::kBackground);  // No budget is so large.
    if (!has(ScriptCall::kSingleCommand)) show(argv);
    EvalContext inner{ctx_.rows, reply, ctx_.keyspace, ctx_.slot, ctx_.lookups, asks_for_keys(*spec), ctx_.database};
    inner.scripted = true;
    if (!use_keys(command, inner.slot)) return false;
    if (ctx_.rows.across_ranges) ctx_.rows.remote->await_used_keys();
    if (call_.tracked && (command.flags() & kReadOnly) != 0) note_read_keys(command);
    const EvalStatus status = evaluate(inner, *spec, argv);
    ctx_.keyspace = inner.keyspace;  // SELECT holds until the script ends
    ctx_.database = inner.database;
    if (status == EvalStatus::kDone) calls_.count_command(command, true, std::string_view(text).substr(start));
    if (status == EvalStatus::kRefused) refusal_ = text.substr(start);
    return status == EvalStatus::kDone && end_command() && within_limits() &&
           spend((reply.size() - start + ctx_.rows.written().bytes - written) / kBytesInStep);
  }

  // The client's node has tracked the declared keys before it sent the script.
  void note_read_keys(const Invocation& command) {
    if (declared_keys_.empty()) declared_keys_.insert(call_.keys.begin(), call_.keys.end());
    for_each_key(keys_of(command), command.argv, [&](std::string_view key) {
      if (declared_keys_.contains(key)) return;
      if (!calls_.reads) calls_.reads = {*call_.tracked};
      calls_.reads->add(key);
    });
  }

  // Only the effects of a script are replicated, so nodes with different budgets cannot come to different results.
  size_t memory_limit() const override {
    return std::clamp<uint64_t>(MemoryBudget::or_unlimited(ctx_.rows.memory).total() / 2, lua::kMemoryLimitMin,
                                lua::kMemoryLimitMax);
  }

  bool take_memory(size_t bytes) override {
    MemoryBudget& budget = MemoryBudget::or_unlimited(ctx_.rows.memory);
    if (budget.try_reserve(memory_, MemoryConsumer::kScripts, bytes)) return true;
    refusal_ = error_reply(budget.refuse(MemoryConsumer::kScripts));
    return false;
  }

  EvalStatus evaluate(EvalContext& ctx, const CommandSpec& spec, Argv argv) const {
    if (spanned_ != nullptr && lists_keys(spec)) {
      const auto allows = [this](uint32_t number) {
        const auto allows_it = [number](const acl::Selector& one) { return one.allows_database(number); };
        return selectors_ == nullptr || std::ranges::any_of(*selectors_, allows_it);
      };
      return evaluate_listing(ctx, spec, argv, spanned_->database().as_seen_by(allows));
    }
    if (spec.evaluate == nullptr || spec.place == CommandPlace::kEverywhere)
      return evaluate_keyless(ctx, spec, argv, sees_all_keys() && !in_foreign_keyspace());
    const Answered answered = admit(ctx, spec, argv);
    return answered ? *answered : spec.evaluate(ctx, argv);
  }

  bool spend(uint64_t steps) override { return ctx_.rows.work.spend_steps(steps) && ctx_.rows.script_may_go_on(); }

  void log(int level, std::string_view text) override {
    if (!within_limits()) return;
    ctx_.rows.notices.push_back({.kind = Notice::Kind::kLogLine,
                                 .data = std::string(text.substr(0, kLogLineMax)),
                                 .number = static_cast<uint64_t>(level)});
  }

  std::string check_command(Argv argv) override {
    return look_up(argv).known() ? "" : "ERR Invalid command passed to redis.acl_check_cmd()";
  }

  // redis.acl_check_cmd may be called with a command name and no arguments.
  bool may_run(Argv argv) override {
    const Invocation command = look_up(argv);
    if (selectors_ == nullptr || command.has_arity()) return !denial_of(command);
    return std::ranges::any_of(*selectors_, [&](const acl::Selector& one) { return one.commands().allows(command); });
  }

  std::optional<acl::Denial> denial_of(const Invocation& command) const {
    if (selectors_ == nullptr) return std::nullopt;
    const uint32_t selected = selected_database_number(ctx_);
    if (spanned_ != nullptr)
      return acl::find_command_acl_denial(*selectors_, command, RuleContext(spanned_->database(), 0));
    if ((!call_.follows_rules && !is_placed_by_rule()) || ctx_.database != 0)
      return acl::find_command_acl_denial(*selectors_, command, acl::AccessContext(selected));
    // A node that does not know the rules yet cannot tell whether they are confirmed.
    const std::shared_ptr<const DatabaseZero> rules = known_rules();
    const RuleContext context(*rules, rules->routes.empty() ? selected : 0, call_.follows_rules ? 0 : selected);
    return acl::find_command_acl_denial(*selectors_, command, context);
  }

  std::string deny(const acl::Denial& denial) {
    ScriptCommandStats::Denials& noted = calls_.denials;
    noted.user = call_.rights.user;
    noted.session = call_.rights.session;
    if (noted.each.size() < noted.kMax) noted.each.emplace_back(denial.reason_name(), denial.object);
    return denial.script_error_text(call_.rights.user);
  }

  uint64_t random() override { return ctx_.rows.random(); }

  bool has(ScriptCall::Option option) const { return (call_.options & option) != 0; }

  bool sees_all_keys() const { return has(ScriptCall::kAnySlot) || ctx_.rows.has_all_keys; }

  std::shared_ptr<const DatabaseZero> known_rules() const {
    return ctx_.rows.audience != nullptr ? ctx_.rows.audience->database_zero() : std::make_shared<DatabaseZero>();
  }

  // Whether the script can run again as a transaction across keyspaces, which knows no other database than 0.
  bool can_leave_keyspace() const {
    // The client's node may not know the rules yet. But a sharded `default` has no other database than 0.
    const bool is_in_default = is_default(ctx_.keyspace) && !has(ScriptCall::kConfined) && !has(ScriptCall::kAnySlot) &&
                               ctx_.rows.level >= kDatabaseZeroLevel;
    return (call_.follows_rules || is_in_default) && has(ScriptCall::kMayLeave) && !ctx_.rows.across_ranges &&
           ctx_.rows.databases.entered <= only_database(0);
  }

  bool has_fences_or_is_confined() const {
    return has(ScriptCall::kConfined) || (ctx_.rows.range != nullptr && !ctx_.rows.range->fenced.empty());
  }

  // Whether the command may use keys of other keyspaces than that of the range, although it does not name them.
  bool needs_other_keyspace(const Invocation& command) const {
    const CommandSpec& spec = *command.spec;
    const auto is_fenced_in_part = [this](std::string_view head) {
      const auto overlaps = [head](const std::string& prefix) {
        return prefix.starts_with(head) || head.starts_with(prefix);
      };
      return std::ranges::any_of(ctx_.rows.range->fenced, overlaps);
    };
    if (spec.session == SessionCommand::kSelect) return has(ScriptCall::kConfined);
    if (!lists_keys(spec)) return std::ranges::any_of(sort_pattern_prefixes(spec, command.argv), is_fenced_in_part);
    return has(ScriptCall::kConfined) || is_fenced_in_part(literal_head_of(pattern_of_listing(spec, command.argv)));
  }

  // Whether a prefix rule has brought the script into this keyspace. Beside a SELECT in its transaction, it does not
  // follow the rules any further, but its keys still belong to database 0.
  bool is_placed_by_rule() const {
    return has(ScriptCall::kConfined) && !call_.prefixes.empty() && ctx_.rows.level >= kDatabaseZeroLevel;
  }

  // Whether the script's transaction runs in a keyspace that has no keys of the selected database.
  bool in_foreign_keyspace() const { return has(ScriptCall::kConfined) && call_.prefixes.empty(); }

  std::string objection(const Invocation& command) {
    if (!command.known()) return "ERR Unknown Redis command called from script";
    if (!command.has_arity()) return "ERR Wrong number of args calling Redis command from script";
    if (const std::string_view error = size_error(command.argv); !error.empty()) return std::string(error);
    const uint64_t flags = command.flags();
    if ((flags & kNoScript) != 0) return "ERR This Redis command is not allowed from script";
    if (const std::optional<acl::Denial> denial = denial_of(command)) return deny(*denial);
    if (has(ScriptCall::kOnlyReads) && (flags & (kWrite | kSendsMessages)) != 0)
      return "ERR Write commands are not allowed from read-only scripts.";
    if (bars_writes(ctx_.rows) && (flags & kWrite) != 0) return std::string(kFollowsImport);
    // As in Redis, a script that has begun to write may finish, and one that declares flags may not even delete.
    const uint64_t refused_if_full = call_.program.text.starts_with("#!") ? kWrite : kDenyOom;
    if (ctx_.rows.cache.full && (flags & refused_if_full) != 0 && !call_.allows_oom && !has_called_write_)
      return std::string(kOutOfMemory);
    if ((flags & kDenyOom) != 0 && !has_called_write_ && !call_.allows_oom &&
        ctx_.rows.cache.storage_refusal != StorageRefusal::kNone)
      return std::string(error_for(ctx_.rows.cache.storage_refusal));
    has_called_write_ = has_called_write_ || (flags & kWrite) != 0;
    return lists_keys(*command.spec) ? objection_to_listing(command) : "";
  }

  // Whether the listing needs other keyspaces, although its transaction cannot span keyspaces.
  bool lists_unreachable_keys(const Invocation& command) const {
    // A listing of this keyspace would lack the other keys of database 0, and show some that are not part of it.
    if (is_placed_by_rule()) return spanned_ == nullptr && !can_leave_keyspace();
    const bool is_of_database_zero = call_.follows_rules || selected_database_number(ctx_) == 0;
    return is_of_database_zero && ctx_.database == 0 && !ctx_.rows.across_ranges && !can_leave_keyspace() &&
           !known_rules()->stays_in_default(pattern_of_listing(*command.spec, command.argv));
  }

  std::string objection_to_listing(const Invocation& command) const {
    const std::string_view name = command.spec->name;
    if (in_foreign_keyspace())
      return "ERR " + std::string(name) + " cannot list the selected keyspace: the transaction runs in another one";
    if (!sees_all_keys() && !has(ScriptCall::kMayLeave) && !ctx_.rows.across_ranges)
      return "ERR " + std::string(name) + " concerns all slots, and `cluster.cross_range: parts` keeps a script in one";
    return {};
  }

  void show(Argv argv) {
    if (ctx_.rows.audience == nullptr || !ctx_.rows.audience->any(Topic::kCommands)) return;
    append_words(
        ctx_.rows.notices
            .emplace_back(Notice{.kind = Notice::Kind::kCommand,
                                 .number = call_.follows_rules ? ctx_.database : selected_database_number(ctx_)})
            .data,
        argv);
  }

  // `slot` becomes that of the command's first key. False: the run ends.
  bool use_keys(const Invocation& command, uint16_t& slot) {
    const CommandSpec& spec = *command.spec;
    const Argv argv = command.argv;
    if (spec.place == CommandPlace::kHome) return true;  // channels are no keys
    const auto is_allowed = [this](std::string_view key) {
      return spanned_ != nullptr || call_.is_key_in_allowed_prefixes(key);
    };
    bool first = true, free = true, elsewhere = false, foreign = false;
    const bool ordered = is_ordered(ctx_.keyspace), any_slot = sees_all_keys() || ctx_.rows.across_ranges;
    for_each_key(keys_of(command), argv, [&](std::string_view key) {
      const uint16_t own = sharding::key_slot(key);
      if (std::exchange(first, false)) slot = own;
      foreign = foreign || !is_allowed(key) || is_key_routed_to_other_keyspace(ctx_, key);
      elsewhere = elsewhere || (ordered ? call_.keys.empty() || key != call_.keys[0] : own != ctx_.slot);
      if (!first_slot_) first_slot_ = own;
      if (own != first_slot_) ctx_.rows.crossed_slots = true;
      if (any_slot || !elsewhere) free = ctx_.rows.use_key(key) && free;
    });
    for (const std::string_view head : sort_pattern_prefixes(spec, argv)) foreign = foreign || !is_allowed(head);
    if (foreign && can_leave_keyspace()) return request_cross_range_retry();
    if (foreign && spanned_ != nullptr) return refuse(kKeysWithoutLeader);
    if (foreign) return refuse("ERR the script uses a key of another keyspace than its own; nothing was changed");
    elsewhere =
        elsewhere || (reads_by_pattern(spec) && !sort_patterns_stay_in_slot(spec, argv, {ctx_.keyspace, ctx_.slot}));
    if (any_slot || !elsewhere) {
      placed_ = placed_ || !first;
      return free;
    }
    if (has(ScriptCall::kMayLeave) && (placed_ || !has(ScriptCall::kUnplaced))) return request_cross_range_retry();
    if (ordered) return refuse("ERR in an ordered keyspace a script has one key, and names it; nothing was changed");
    if (has(ScriptCall::kUnplaced) && !placed_) {
      refusal_ = std::string(kRunsInSlot) + std::to_string(slot) + "\r\n";
      return false;
    }
    return refuse(
        "ERR Script attempted to access keys that do not hash to the same slot: give them one {tag}; nothing was "
        "changed");
  }

  // The script may have written already, so a refusal takes back all of it.
  bool check_disk_space() {
    CacheState& state = ctx_.rows.cache;
    state.took_room = true;
    return state.storage_refusal == StorageRefusal::kNone || state.may_finish ||
           refuse(error_for(state.storage_refusal));
  }

  bool request_cross_range_retry() {
    refusal_.clear();
    write_leaving(refusal_, call_.program_identity_hash());
    return false;
  }

  bool within_limits() {
    const Notices& notices = ctx_.rows.notices;
    for (; notices_counted_ < notices.size(); ++notices_counted_) notice_bytes_ += notices[notices_counted_].bytes();
    if (notice_bytes_ > kNoticeBytesMax)
      return refuse("ERR the script sends more than 67108864 bytes of messages; nothing was changed");
    return true;
  }

  bool end_command() {
    const std::string excess = end_inner_command(ctx_.rows, effects_start_);
    return excess.empty() || refuse("ERR the script would write " + excess + "; nothing was changed");
  }

  bool refuse(std::string_view error) {
    refusal_ = error_reply(error);
    return false;
  }

  EvalContext& ctx_;
  const ScriptCall& call_;
  const SharedSelectors selectors_ = cached_caller_acl_selectors(call_);
  // Not null: the script can use all keys of database 0. One that was queued after a SELECT stays confined.
  const SpannedKeyspaces* const spanned_ =
      call_.follows_rules || !has(ScriptCall::kConfined) ? ctx_.rows.spanned : nullptr;
  const RowView::Effects effects_start_;
  bool has_called_write_ = false;
  size_t notices_counted_;
  size_t notice_bytes_ = 0;
  ScriptCommandStats calls_;
  std::set<std::string_view> declared_keys_;  // Filled only for a tracking client.
  std::optional<uint16_t> first_slot_;        // The first key that the script has used has this slot.
  bool placed_ = false;                       // The script has used a key, which fixes its slot.
  MemoryReservation memory_;
  std::string refusal_;  // The complete reply with which the script is aborted.
};

}  // namespace

EvalStatus run_script(EvalContext& ctx, const ScriptCall& call) {
  ScriptRun script(ctx, call);
  return (call.options & ScriptCall::kSingleCommand) != 0 ? script.run_single_command() : script.run();
}

}  // namespace cairn::server
