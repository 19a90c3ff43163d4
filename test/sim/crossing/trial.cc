#include "test/sim/crossing/trial.h"

#include <fmt/format.h>

#include <algorithm>
#include <functional>

#include "server/coordination/shared/message_handovers.h"
#include "server/replica/replica.h"
#include "storage/tablet/tablet.h"
#include "test/sim/crossing/feed_reader.h"
#include "test/sim/crossing/node_events.h"

namespace cairn::sim::crossing {
namespace {
constexpr uint64_t kRoundsMax = 12;
// An outage and the recovery from it cost as many events as dozens of commands, so its trial sends more rounds.
constexpr uint64_t kRoundsOfOutageMin = 8, kRoundsOfOutageMax = 30;

Command bare(const server::CommandSpec& spec) { return Command({std::string(spec.name)}); }

// It would end the transaction, or not be queued.
bool stays_outside(const Command& command) {
  const server::SessionCommand kind = command.spec().session;
  return kind >= server::SessionCommand::kMulti || kind == server::SessionCommand::kQuit ||
         kind == server::SessionCommand::kReset;
}

// An outage matters most to the commands that write to many ranges, so it often gets one more of them.
Specs specs_of(const TrialPlan& plan, Random& random) {
  Specs specs = plan.specs;
  if (meanwhiles()[plan.choices.index(kMeanwhile)].has(Meanwhile::kOutage) && random.chance(0.5))
    specs.insert(specs.begin() + 1, server::find_command(random.chance(0.5) ? "FLUSHDB" : "FLUSHALL"));
  return specs;
}

void put_on_disk(Cluster& cluster) {
  for (const auto& machine : cluster.machines()) {
    machine->cold_reads = true;
    machine->run_on_loop([node = machine->node()] {
      for (const auto& [id, replica] : node->replicas()) replica->tablet().flush();
    });
  }
  cluster.run_for(10 * kMillisecond);
}

// Whether each node sends the commands of its clients to a coordinator in its own site.
bool all_keep_to_their_site(Stage& stage) {
  Cluster& cluster = stage.subject();
  for (const auto& span : cluster.directory().range_map().spans(stage.keyspace())) {
    for (const auto& machine : cluster.machines()) {
      const SimMachine* origin =
          cluster.machine_of(machine->node()->data_plane().convergent().coordinator_of(span.range));
      if (origin == nullptr || origin->options().zone != machine->options().zone) return false;
    }
  }
  return true;
}
}  // namespace

Trial::Trial(Stage& stage, const TrialPlan& plan, Coverage& coverage)
    : stage_(stage),
      choices_(plan.choices),
      specs_(specs_of(plan, stage.random())),
      last_(plan.last),
      coverage_(coverage),
      form_(forms()[choices_.index(kForm)]),
      meanwhile_(&meanwhiles()[choices_.index(kMeanwhile)]),
      key_(stage.commands().key_for(specs_.front()->group)),
      one_key_(stage.ordered() && !stage.any_slots() && stage.random().chance(0.8)),
      // Through a rule, commands on all keys would concern `default`.
      selected_(stage.by_rule() && !has(&Command::on_all_keys) && !form_.selects ? 0 : stage.number()),
      protocol_(choices_.is(kListener, "tracking") || stage.random().chance(0.5) ? "3" : "2"),
      judge_(stage, choices_, key_, coverage) {}

bool Trial::has(bool (Command::*trait)() const) const {
  return std::ranges::any_of(specs_, [&](const server::CommandSpec* spec) { return (bare(*spec).*trait)(); });
}

bool Trial::flushes() const { return has(&Command::flushes); }

// FLUSHALL deletes the stream, and CONFIG SET may end the notifications that the feed is compared with. A swap of the
// neighbours' databases is left out where those may hold the stream.
bool Trial::allows_feed() const {
  const bool flushes_all = std::ranges::count(specs_, server::find_command("FLUSHALL")) != 0;
  return FeedReader::fits(stage_) && !flushes_all && (stage_.has_databases() || !choices_.is(kMeanwhile, "SWAPDB")) &&
         (last_ == nullptr || (last_->name != "CONFIG" && last_->name != "FLUSHALL"));
}

std::set<std::string> Trial::possible_gaps() const {
  std::set<std::string> reasons;
  if (flushes() || (stage_.has_databases() && choices_.is(kMeanwhile, "FLUSHDB"))) reasons.insert("flush");
  if (stage_.has_databases() && (flushes() || form_.watches || choices_.is(kMeanwhile, "SWAPDB")))
    reasons.insert("swap");
  const bool changes_leaders =
      meanwhile_->has(Meanwhile::kKills) || meanwhile_->has(Meanwhile::kReshapes) || choices_.is(kDoor, "loading node");
  if (changes_leaders && is_weak(static_cast<server::Durability>(choices_.index(kDurability))))
    reasons.insert("failover");
  return reasons;
}

bool Trial::may_lose_writes() const {
  return choices_.is(kLevel, "ONE") || is_weak(static_cast<server::Durability>(choices_.index(kDurability)));
}

// It follows docs/using/consistency.md and docs/using/convergent.md.
Allowance Trial::allowance() const {
  const auto level = [&](std::string_view name) { return choices_.is(kLevel, name); };
  const bool usual = level("DEFAULT") || level("SESSION"), sites = choices_.is(kProtocol, "sites");
  const bool all = level("ALL") || level("THREE") || (usual && choices_.is(kDurability, "all"));
  const bool kills = meanwhile_->has(Meanwhile::kKills), loads = choices_.is(kDoor, "loading node");
  const bool other_origin = meanwhile_->has(Meanwhile::kReshapes) || loads;
  const bool quorums_meet = !level("ONE") && !level("SESSION") && !(sites && (usual || level("LOCAL")));
  const bool stranger = choices_.is(kEnding, "foreign key");
  // On the plain node the first command in database 1 writes their map, whatever else it does.
  const bool maps_databases = choices_.is(kPlace, "database") && choices_.is(kRows, "none");
  const bool lists_feed = had_feed_ && stage_.number() == 0;  // The stream lies behind a rule of database 0.
  std::optional<GiveUp> anything;
  if (stranger && flushes()) anything = GiveUp::kFlushOfStranger;
  if (stage_.convergent() && !quorums_meet && other_origin) anything = GiveUp::kWeakQuorums;
  return {
      .doubt = kills || loads,
      .only_if_cut = meanwhile_->has(Meanwhile::kOneLoss) && !loads && !stage_.convergent(),
      .needs_all = all,
      .downtime = meanwhile_->has(Meanwhile::kOutage) ||
                  (meanwhile_->has(Meanwhile::kLacksCopy) && stage_.convergent() && (all || sites)) ||
                  (sites && other_origin && (level("LOCAL") || level("SESSION"))),
      .session_ends = choices_.is(kProtocol, "quorum") && level("SESSION") && other_origin,
      // A client that has closed does not wait for the end of a CLIENT PAUSE either.
      .withdrawal = form_.closes && (other_origin || (last_ != nullptr && last_->name == "CLIENT") ||
                                     (choices_.is(kMeanwhile, "slow but healthy") && stage_.any_slots())),
      .stale_reads = level("ONE") && (!stage_.convergent() || stranger) &&
                     (!choices_.is(kMeanwhile, "nothing") || loads || stranger || stage_.ordered() ||
                      stage_.any_slots() || form_.unit == Form::Unit::kPipeline),
      .other_keys = meanwhile_->has(Meanwhile::kAddsKeys) || stranger || lists_feed || stage_.convergent() ||
                    choices_.is(kDoor, "cluster client") || choices_.is(kDoor, "READONLY"),
      .lost_watch = other_origin || (maps_databases && choices_.is(kMeanwhile, "FLUSHDB")),
      .anything = anything,
      .no_ok = all && meanwhile_->has(Meanwhile::kLacksCopy),
      .copies = stage_.convergent() || other_origin || may_lose_writes() || maps_databases ? 0U
                : all                                                                      ? 3U
                                                                                           : 2U,
  };
}

Commands Trial::draw_round() {
  CommandDraw& draw = stage_.commands();
  Commands commands;
  for (const server::CommandSpec* spec : specs_) {
    commands.push_back(draw.draw(*spec, one_key_ ? key_ : ""));
    const Words keys = commands.back().keys();
    // The two clusters choose differently.
    if (commands.back().has_random_effect() && !keys.empty()) commands.emplace_back(Words{"DEL", keys.front()});
    // The node looks ahead in a pipeline, for the members that it will need of one collection.
    if (form_.unit == Form::Unit::kPipeline && (spec->flags & server::kEndsWithMember) != 0 && !keys.empty())
      commands.push_back(draw.draw(*spec, keys.front()));
    // A read that runs again must not see what comes behind it.
    if (form_.unit == Form::Unit::kPipeline && stage_.random().chance(0.5))
      commands.insert(commands.end(), {Command({"GET", key_ + "count"}), Command({"INCR", key_ + "count"})});
  }
  if (choices_.is(kEnding, "foreign key")) commands.push_back(draw.with_stranger(commands));
  if (!stage_.convergent()) moved_.note(commands, meanwhile_->has(Meanwhile::kMovesRows));
  return commands;
}

Manner Trial::manner_for(const Commands& unit) {
  Random& random = stage_.random();
  Manner manner{choices_.name(kLevel), stage_.number(), {}, random.chance(0.2) ? random.below(20'000) : 0};
  if (form_.once) manner.token = stage_.new_token();
  const bool all = random.chance(0.5);
  for (const Command& command : unit) {
    for (const std::string& key : command.keys()) {
      if (stage_.is_own(key) && (all || manner.declared.empty())) manner.declared.push_back(key);
    }
  }
  if (manner.declared.empty()) manner.declared = {key_};
  // A script needs no names where it finds its range without them.
  const bool finds_range = form_.selects ? stage_.whole() : selected_ == stage_.number() && !stage_.ordered();
  if (finds_range && random.chance(0.4)) manner.declared.clear();
  several_ranges_ |=
      !stage_.whole() &&
      (stage_.indexed_globally() || stage_.any_slots() || stage_.ordered() || choices_.is(kEnding, "foreign key") ||
       (manner.declared.empty() && (form_.name == "script" || form_.name == "function")));
  return manner;
}

void Trial::prepare_rows(Line& line, const Commands& first) {
  if (form_.name == "function" || std::ranges::count(specs_, "scripting", &server::CommandSpec::group) != 0)
    judge_.run(line, {Command({"FUNCTION", "LOAD", "REPLACE", kLibrary})});
  if (std::ranges::count(specs_, "scripting", &server::CommandSpec::group) != 0) judge_.load_script(line);
  if (choices_.is(kRows, "none")) return stage_.wipe();
  std::set<std::string> keys;
  for (const Command& command : first) {
    for (const std::string& key : command.keys()) {
      if (stage_.is_own(key) && keys.insert(key).second && stage_.random().chance(0.8))
        judge_.run(line, stage_.commands().fill("", key, choices_.is(kRows, "behind deletions")));
    }
  }
  if (choices_.is(kRows, "moved")) {
    // Only a hash has numbered rows within its rows.
    if (const std::string hash = stage_.commands().key("hash1"); keys.insert(hash).second)
      judge_.run(line, stage_.commands().fill("hash", hash, false));
    for (const std::string& key : keys) moved_.send_abroad(line, key);
  }
  if (choices_.is(kEnding, "foreign key")) judge_.run(line, {Command({"SET", std::string(kStranger), "7"})});
  stage_.subject().settle();
  if (choices_.is(kRows, "on disk") || (choices_.is(kRows, "behind deletions") && stage_.random().chance(0.7)))
    put_on_disk(stage_.subject());
}

SimMachine* Trial::choose_door() {
  Cluster& cluster = stage_.subject();
  const RangeId range = stage_.range_of(key_);
  SimMachine* owner = cluster.machine_of(cluster.directory().owner(range));
  if (choices_.is(kDoor, "loading node")) {
    // Any replica of a convergent range may be the origin of a rival's write.
    SimMachine* machine = dispensable_machine({stage_, key_});
    if (machine != nullptr && !(stage_.convergent() && meanwhile_->has(Meanwhile::kAddsKeys))) return machine;
    judge_.give_up(GiveUp::kNoLoadingNode);
    choices_.set(kDoor, "another node");
  }
  if (choices_.is(kDoor, "leader") || choices_.is(kDoor, "cluster client")) return owner;
  for (;;) {
    if (SimMachine& other = cluster.any_running(stage_.random()); &other != owner) return &other;
  }
}

std::vector<Words> Trial::greeting(uint32_t selected) const {
  std::vector<Words> commands{{"HELLO", protocol_}, stage_.login(), {"SELECT", std::to_string(selected)}};
  if (form_.name != "CAIRN.WITH" && !form_.selects)
    commands.push_back({"CAIRN.CONSISTENCY", std::string(choices_.name(kLevel))});
  if (choices_.is(kDoor, "READONLY")) commands.push_back({"READONLY"});
  if (choices_.is(kListener, "tracking")) commands.push_back({"CLIENT", "TRACKING", "ON", "BCAST", "NOLOOP"});
  return commands;
}

bool Trial::enter(Line& line, uint32_t selected, bool loading) {
  Cluster& cluster = stage_.subject();
  std::vector<Words> commands = greeting(selected);
  if (form_.selects) {  // the level has to fit the keyspace that is selected when it is chosen
    commands.insert(commands.end(), {{"CAIRN.CONSISTENCY", std::string(choices_.name(kLevel))}, {"SELECT", "0"}});
  }
  if (loading) {
    door_->kill(false);
    line.subject = std::make_unique<Connection>(cluster, *door_, commands);
    // What a loading node has refused is sent again, with all that follows it.
    std::vector<Words> again;
    for (const Words& command : commands) {
      if (line.subject->receive().error() || !again.empty()) again.push_back(command);
    }
    commands = std::move(again);
  } else {
    const bool by_map = choices_.is(kDoor, "cluster client") && !stage_.whole();
    line.subject =
        std::make_unique<Connection>(cluster, door_->running() ? *door_ : cluster.any_running(stage_.random()),
                                     by_map ? Connection::Port::kCluster : Connection::Port::kPlain);
  }
  commands.push_back({"ECHO", "entered"});
  const std::vector<Reply> replies = line.subject->ask_all(commands);
  for (size_t i = 0; i < replies.size(); ++i) {
    if (judge_.is_failure({Command(commands[i])}, replies[i])) return false;
    if (replies[i].error() || (replies[i].text == "entered") != (i + 1 == replies.size()))
      throw Violation(fmt::format("{} gets {}", to_text(commands[i]), to_text(replies[i])));
  }
  line.plain = stage_.connect_plain(form_.selects ? 0 : stage_.plain_number());
  line.plain->require({"HELLO", protocol_});
  line.plain->require(stage_.login());
  return true;
}

// False: EXEC was sent, and has not run.
bool Trial::watch(Line& line, const Commands& unit, const Manner& manner) {
  const Commands watch{Command({"WATCH", manner.declared.empty() ? key_ : manner.declared.front()})};
  const Reply watching = line.subject->ask(watch.front().words());
  if (judge_.is_refused(line, watch, watching, true)) {
    // A convergent keyspace refuses WATCH whatever the commands are. A redirection depends on the watched key.
    if (!stage_.convergent()) judge_.give_up(GiveUp::kUnitRefused);
    for (const Command& command : stage_.convergent() ? unit : Commands()) judge_.find(command, Verdict::kRefused);
    return false;
  }
  if (judge_.is_failure(watch, watching)) return false;
  if (watching.error()) throw Violation(fmt::format("{} gets {}", to_text(watch.front().words()), to_text(watching)));
  if (meanwhile_->has(Meanwhile::kKills) || stage_.random().chance(0.7)) return true;
  const std::string& key = watch.front().words().back();
  const Command swap({"SWAPDB", std::to_string(stage_.number()), std::to_string(Stage::kSpareDatabase)});
  const bool swaps = stage_.has_databases() && !stage_.stranger_has_rule() && !stage_.indexed() &&
                     !meanwhile_->has(Meanwhile::kAddsKeys) && stage_.random().chance(0.5) &&
                     !choices_.is(kMeanwhile, "prefix move") && !choices_.is(kMeanwhile, "prefix return");
  Line other{stage_.connect(selected_), stage_.connect_plain(stage_.plain_number())};
  const Allowance allowed = allowance();
  judge_.allow({.doubt = allowed.doubt, .anything = allowed.anything});
  const bool changed = judge_.run(other, swaps ? Commands{swap, swap} : Commands{Command({"SET", key, "9"})});
  judge_.allow(allowed);
  if (changed && !perform(*line.subject, form_, unit, manner).each.empty())
    throw Violation(fmt::format("EXEC runs after {} of its watched key", swaps ? "two SWAPDBs" : "a SET"));
  return false;
}

bool Trial::run_unit(Line& line, const Commands& unit) {
  commands_ += unit.size();
  const Manner manner = manner_for(unit);
  if (choices_.is(kLevel, "ONE") && choices_.is(kMeanwhile, "nothing"))
    stage_.subject().catch_up(stage_.range_of(key_));
  const bool runs = !form_.watches || watch(line, unit, manner);
  return !judge_.saw_failure() && (!runs || judge_.run(line, form_, unit, manner));
}

bool Trial::run_round(Line& line, Commands commands, bool first) {
  // Nothing runs behind a blocking command of a client that has closed.
  if (form_.closes) std::ranges::stable_partition(commands, std::not_fn(&Command::may_block));
  Commands afterwards;
  if (first && last_ != nullptr) {
    const Command last = stage_.commands().draw(*last_, one_key_ ? key_ : "");
    (form_.unit == Form::Unit::kAtomic && stays_outside(last) ? afterwards : commands).push_back(last);
  }
  for (auto next = commands.begin(); next != commands.end();) {
    Commands unit(next, form_.unit == Form::Unit::kCommand ? next + 1 : commands.end());
    next += std::ssize(unit);
    // A refusal says nothing about the commands beside its cause, so those are sent once more by themselves.
    for (int attempt = 0; attempt < 2 && !unit.empty(); ++attempt, unit = judge_.take_bystanders()) {
      if (!run_unit(line, unit)) return false;
    }
    if (!unit.empty()) judge_.give_up(GiveUp::kUnitRefused);
  }
  commands_ += afterwards.size();
  return judge_.run(line, form_named("pipelined"), afterwards, {});
}

void Trial::run_rounds(const Commands& first, const Happening& happening, BlockedClients& blocked) {
  Cluster& cluster = stage_.subject();
  Random& random = stage_.random();
  Line line;
  bool goes_on = enter(line, selected_, choices_.is(kDoor, "loading node") && !form_.blocks);
  const auto begun = std::make_shared<bool>(false);
  cluster.world().after(random.below(random.chance(0.5) ? 3000 : 300) * kMicrosecond, [&happening, begun] {
    happening.begin();
    *begun = true;
  });
  const auto over = [&] { return *begun && happening.over(); };
  const bool has_outage = meanwhile_->has(Meanwhile::kKills);
  const uint64_t rounds_max = has_outage ? kRoundsOfOutageMax : kRoundsMax;
  const uint64_t fed_after = random.below(4);
  for (uint64_t round = 0; goes_on; ++round) {
    goes_on = run_round(line, round == 0 ? first : draw_round(), round == 0);
    // Each command that is turned away has first waited for a leader, which takes long and shows nothing new.
    const uint64_t rounds_min = has_outage && !judge_.saw_not_applied() ? kRoundsOfOutageMin : 2;
    // Another round might do what a write that "was not applied" has done in part, and so hide it.
    const bool last = choices_.is(kMeanwhile, "nothing") || round + 1 == rounds_max ||
                      (round + 1 >= rounds_min && over()) || judge_.saw_write_not_applied();
    if (last) cluster.run_for(2 * kMillisecond);
    if (round > 0 || last_ == nullptr || last_->group != "server") line.subject->expect_silence();
    for (const Reply& push : last&& round == 0 && !form_.watches ? line.subject->take_pushes() : std::vector<Reply>()) {
      // The cluster appends to the stream of a feed, so NOLOOP does not hold for it.
      const auto is_own = [](const Reply& key) { return key.text != FeedReader::stream_name(); };
      if (std::ranges::any_of(push.items.back().items, is_own) && last_ == nullptr && !form_.blocks && !flushes() &&
          choices_.is(kMeanwhile, "nothing"))
        throw Violation("in spite of NOLOOP a writer gets " + to_text(push));
    }
    if (goes_on && form_.blocks && (last || round == fed_after)) {
      if (meanwhile_->has(Meanwhile::kKills)) cluster.poll_until([&] { return *begun; }, kSecond);  // not its greeting
      Line feeder{stage_.connect(selected_), stage_.connect_plain(stage_.plain_number())};
      feeder.subject->require({"CAIRN.CONSISTENCY", "DEFAULT", std::string(choices_.name(kLevel))});
      goes_on = blocked.feed(feeder, allowance().no_ok);
    }
    if (last || !goes_on) break;
    cluster.run_for(random.below(1 + round * std::min(round, kRoundsMax) * 200) * kMicrosecond);
    goes_on = enter(line, selected_);
  }
  if (!goes_on && form_.blocks) judge_.excuse_contents(GiveUp::kBlockedInDoubt);
  if (!cluster.poll_until(over, 60 * kSecond)) throw Violation("the event does not end");
}

Verdict Trial::compare_listeners(Listeners& listeners, bool killed) {
  const bool excused = judge_.saw_failure() || allowance().anything;
  const std::string difference =
      listeners.compare({killed || meanwhile_->has(Meanwhile::kReshapes) || judge_.saw_transfer(), several_ranges_},
                        excused ? 0 : server::MessageHandovers::kPatience + kSecond);
  if (listeners.broken()) {
    if (!killed) throw Violation("a listener loses its connection though no node has died");
    judge_.give_up(GiveUp::kListenerLost);
    // A node that reaches no leader closes its subscribers, as the manual says.
    return meanwhile_->has(Meanwhile::kOutage) ? Verdict::kRefused : Verdict::kNone;
  }
  if (difference.empty()) return excused ? Verdict::kAgreed : Verdict::kJudged;
  if (!excused) throw Violation(difference);
  judge_.give_up(GiveUp::kListenerInDoubt);
  return Verdict::kNone;
}

void Trial::write_to_moved_keys() {
  if (moved_.empty() || !judge_.knows_contents()) return;
  Line line{stage_.connect(selected_), stage_.connect_plain(stage_.plain_number())};
  judge_.allow({});
  moved_.write_again(line);
  stage_.subject().settle();
}

// A command counts only now, and for no more than what is known of the data that it has left.
void Trial::record(Verdict of_contents, Verdict of_listener) {
  uint64_t judged = 0;
  for (const Judge::Finding& finding : judge_.findings()) {
    const Verdict verdict = std::min(finding.verdict, of_contents);
    choices_.set(kCommand, finding.spec->name);
    coverage_.note(choices_, verdict, of_listener);
    judged += verdict == Verdict::kJudged ? 1 : 0;
  }
  coverage_.count_trial(commands_, judged);
}

void Trial::run(bool with_feed) {
  Cluster& cluster = stage_.subject();
  door_ = choose_door();
  stage_.avoid(choices_.is(kDoor, "loading node") ? door_ : nullptr);
  Line usual{stage_.connect(selected_), stage_.connect_plain(stage_.plain_number())};
  const auto blocking = [](const server::CommandSpec* spec) { return (spec->flags & server::kBlocking) != 0; };
  Specs waiting;
  if (form_.blocks) {
    std::ranges::copy_if(specs_, std::back_inserter(waiting), blocking);
    while (waiting.empty() || !blocking(waiting.front()))
      waiting = {&server::command_table()[stage_.random().below(server::command_table().size())]};
  }
  Commands first = draw_round();
  stage_.keep_index();
  prepare_rows(usual, first);
  if (choices_.is(kRows, "none")) stage_.keep_index();

  had_feed_ = with_feed && allows_feed();
  std::optional<FeedReader> feed;
  if (had_feed_) feed.emplace(stage_, possible_gaps());
  judge_.take_unnotified();  // Those came before the feed.
  std::optional<Listeners> listeners;
  std::optional<Happening> happening;
  {
    BlockedClients blocked(stage_, judge_);
    for (size_t i = 0; i < waiting.size(); ++i) {
      Line line;
      judge_.allow({.doubt = true});
      if (!enter(line, selected_, i == 0 && choices_.is(kDoor, "loading node"))) continue;
      cluster.settle();
      blocked.add(*waiting[i], fmt::format("{}wait{}", key_, i), usual, std::move(line));
      // XREADGROUP creates its consumer before it blocks, and a subscriber must not hear of that on only one cluster.
      if (waiting[i]->name == "XREADGROUP" && choices_.is(kListener, "subscriber")) cluster.run_for(100 * kMillisecond);
    }
    if (!choices_.is(kListener, "nobody")) listeners.emplace(stage_, choices_.is(kListener, "subscriber"));
    happening = meanwhile_->prepare(
        {stage_, key_, door_, may_lose_writes(), flushes(), last_ != nullptr && last_->group == "scripting",
         stage_.by_rule() && selected_ == 0 && !form_.selects && last_ == nullptr && choices_.is(kListener, "nobody")});
    if (!happening) {
      judge_.give_up(GiveUp::kNoEvent);
      choices_.set(kMeanwhile, "nothing");
      meanwhile_ = &meanwhiles()[choices_.index(kMeanwhile)];
      happening.emplace();
    }
    judge_.allow(allowance());
    run_rounds(first, *happening, blocked);
    commands_ += blocked.sent();
  }
  cluster.settle();
  happening->finish();
  const bool killed = meanwhile_->has(Meanwhile::kKills) || choices_.is(kDoor, "loading node");
  if (killed) cluster.run_for(200 * kMillisecond);  // the others learn who has lost its subscribers
  // A node that was refused in its own site keeps to the other one for a second.
  if (choices_.is(kProtocol, "sites") && (killed || meanwhile_->has(Meanwhile::kReshapes)))
    cluster.poll_until([&] { return all_keep_to_their_site(stage_); }, 2 * kSecond);
  cluster.settle();
  cluster.audit_files();
  const Verdict of_listener = listeners ? compare_listeners(*listeners, killed) : Verdict::kJudged;
  listeners.reset();
  if (feed) feed->finish(judge_.saw_failure() || allowance().anything, judge_.take_unnotified());
  if (!choices_.is(kListener, "nobody")) cluster.run_for(120 * kMillisecond);  // the others learn that they have gone
  for (const auto& machine : cluster.machines()) machine->cold_reads = false;
  write_to_moved_keys();
  if (flushes() && meanwhile_->has(Meanwhile::kAddsKeys)) judge_.excuse_contents(GiveUp::kFlushOfEventKeys);
  record(judge_.compare_contents(selected_, killed || flushes()), of_listener);
  if (choices_.is(kEnding, "foreign key")) {
    stage_.connect(selected_)->require({"DEL", std::string(kStranger)});
    usual.plain->require({"DEL", std::string(kStranger)});
    if (stage_.convergent()) cluster.settle();  // The next write of that key must not be concurrent.
  }
}

}  // namespace cairn::sim::crossing
