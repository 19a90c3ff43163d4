#include "test/sim/crossing/judge.h"

#include <fmt/format.h>

#include <algorithm>

#include "server/call/command_sink.h"
#include "server/call/outcome.h"
#include "server/replica/replica.h"
#include "server/session/connection/pipeline_failure.h"
#include "test/sim/crossing/contents.h"
#include "test/sim/crossing/refusals.h"

namespace cairn::sim::crossing {
namespace {
std::string text_of(const Commands& unit) {
  std::string out;
  for (const Command& command : unit) out += (out.empty() ? "" : "; ") + to_text(command.words());
  return out;
}

// Some of its parts may have been done.
bool has_parts(const Command& command) {
  return command.writes() && (command.spec().place == server::CommandPlace::kScatter || command.on_all_keys());
}

bool has_failed(const Reply& reply) { return reply.not_applied() || reply.in_doubt(); }

LogIndex last_index_of(Cluster& cluster, RangeId range) {
  SimMachine* leader = cluster.leader_of(range);
  return leader != nullptr ? cluster.replica(*leader, range)->core().last_index() : LogIndex{};
}

// Each sample of a TS.MADD is a write of its own, and one that gets an error needs no copies.
Words accepted_keys(const Command& command, const Reply& reply) {
  if ((command.spec().flags & server::kTakesSamples) == 0 || reply.items.empty()) return command.keys();
  Words keys;
  for (size_t sample = 0; sample < reply.items.size(); ++sample) {
    if (!reply.items[sample].error()) keys.push_back(command.words().at(1 + 3 * sample));
  }
  return keys;
}
}  // namespace

void Judge::load_script(Line& line) {
  script_loaded_ = stage_.subject().world().now();
  line.subject->require({"SCRIPT", "LOAD", kScript});
  line.plain->require({"SCRIPT", "LOAD", kScript});
}

void Judge::note_script_flush(const Command& command, const Reply& reply) {
  scripts_flushed_ = scripts_flushed_ || (command.is("SCRIPT", "FLUSH") && !reply.error());
}

bool Judge::is_refused(const Line& line, const Commands& unit, const Reply& reply, bool atomic) const {
  const bool script_lost =
      scripts_flushed_ || stage_.subject().has_ended_since(line.subject->machine(), script_loaded_);
  return is_documented_refusal({stage_, trial_, unit, atomic, script_lost, kill_follows_, has_token_}, reply);
}

bool Judge::is_failure(const Commands& unit, const Reply& reply) {
  if (!has_failed(reply)) return false;
  check_allowed(unit, reply);
  if (!std::exchange(failed_, true)) give_up(GiveUp::kFailure);
  return true;
}

// The plain node does not get such a unit. So the comparison of the data shows whether the error has told the truth.
bool Judge::is_not_applied(const Commands& unit, const Reply& reply) {
  if (!reply.not_applied() || chance_has_chosen_) return false;
  check_allowed(unit, reply);
  ++not_applied_;
  if (std::ranges::any_of(unit, &Command::writes))
    last_not_applied_ = fmt::format("{} has got {}", text_of(unit), to_text(reply));
  return true;
}

void Judge::check_allowed(const Commands& unit, const Reply& failure) {
  // A command of which a part is done names the error of another part, without its promise.
  constexpr std::string_view kBeforeCause = "because a part has failed: ";
  if (const size_t at = failure.text.find(kBeforeCause);
      at != std::string::npos && std::ranges::any_of(unit, has_parts))
    return check_allowed(unit,
                         {'-', 0, failure.text.substr(at + kBeforeCause.size()) + "; the command was not applied"});
  const bool down = failure.text.starts_with("CLUSTERDOWN");
  // docs/using/clients.md: a closed client's command that has queued at a leader does not go on to the next one.
  const auto has_changed_leader = [&](const Command& command) {
    return std::ranges::any_of(command.keys(), [&](const std::string& key) {
      return stage_.subject().has_transferred_since(began_, stage_.range_of(key));
    });
  };
  if (failure.text == server::kClientClosed && (allowance_.withdrawal || std::ranges::any_of(unit, has_changed_leader)))
    return;
  if (allowance_.session_ends && failure.text.contains("has served this session is gone")) return;
  if (failure.not_applied() && !down) throw Violation(fmt::format("{} gets {}", text_of(unit), to_text(failure)));
  // docs/operating/placement.md lets a merge break the flush of a node that has not learned of it in time.
  if (trial_.is(kMeanwhile, "merge") && trial_.is(kDoor, "loading node") &&
      failure.text.contains("ranges have split or merged") && std::ranges::any_of(unit, &Command::flushes))
    return;
  // FLUSHALL also writes to the keyspace that is being deleted.
  const auto flushes_all = [](const Command& command) { return command.spec().name == "FLUSHALL"; };
  if (trial_.is(kMeanwhile, "keyspace deletion") && !down && std::ranges::any_of(unit, flushes_all)) return;
  // A transaction across ranges knows that it was not applied.
  if (allowance_.needs_all && allowance_.doubt && failure.text.contains("did not reach its durability")) {
    has_missed_durability_ = true;
    return;
  }
  // docs/using/clients.md: the rest of its pipeline is refused.
  if (has_missed_durability_ && failure.text == server::kBehindFailure) return;
  // The next leader waits for the copy of the dead one, which may lead again before it has it.
  const bool lacks_copies = failure.text.starts_with(server::kShortOfDurability.substr(1)) ||
                            (allowance_.needs_all && failure.text.contains("before it was confirmed"));
  // The system range keeps no receipts, and a message leaves none.
  const auto leaves_no_receipt = [](const Command& one) {
    if (!one.writes()) return (one.spec().flags & server::kSendsMessages) != 0;
    return one.spec().group == "search" || one.spec().name == "FUNCTION";
  };
  if (allowance_.only_if_cut && failure.type != Reply::kLost && !lacks_copies &&
      std::ranges::none_of(unit, leaves_no_receipt))
    throw Violation(fmt::format("{} gets {} after the death of one other node", text_of(unit), to_text(failure)));
  const bool overtaken = failure.text.contains("later commands of the connection");  // their outcome is unknown
  if (down && !overtaken ? !allowance_.downtime : !allowance_.doubt)
    throw Violation(fmt::format("{} gets {}", text_of(unit), to_text(failure)));
}

std::optional<GiveUp> Judge::excuse_for_reply(const Command& command) const {
  if (allowance_.anything) return allowance_.anything;
  if (allowance_.stale_reads && !command.writes()) return GiveUp::kStaleRead;
  // The receivers of a message die with their node.
  if (allowance_.doubt && command.spec().place == server::CommandPlace::kHome) return GiveUp::kLostReceivers;
  if (allowance_.other_keys && command.on_all_keys() && !command.writes()) return GiveUp::kOtherKeys;
  return std::nullopt;
}

void Judge::compare(const Command& command, const Reply& got, const Reply& plain, bool wrote) {
  const Words keys = command.keys();
  const bool in_range = std::ranges::any_of(accepted_keys(command, got), [&](const std::string& key) {
    return key != kStranger && stage_.range_of(key) == stage_.range_of(key_);
  });
  if (wrote && in_range && command.writes() && !std::ranges::count(keys, kStranger) && !got.error()) {
    if (allowance_.no_ok)
      throw Violation(
          fmt::format("{} gets {} while a replica is down that it needs", to_text(command.words()), to_text(got)));
    if (copies_ < allowance_.copies)
      throw Violation(fmt::format("{} is answered with {} copies", to_text(command.words()), copies_));
  }
  if (!command.is_comparable()) return find(command, Verdict::kAnswered);
  const std::optional<GiveUp> excuse = excuse_for_reply(command);
  if (command.agree(got, plain)) return find(command, excuse ? Verdict::kAgreed : Verdict::kJudged);
  if (excuse) return give_up(*excuse);
  throw differs(
      fmt::format("{} answers {}; on the plain path: {}", to_text(command.words()), to_text(got), to_text(plain)));
}

Violation Judge::differs(const std::string& difference) const {
  return Violation{last_not_applied_.empty() ? difference : difference + "; before that, " + last_not_applied_};
}

// The leader counts as one.
size_t Judge::copies_beyond(LogIndex index) {
  const RangeId range = stage_.range_of(key_);
  SimMachine* leader = stage_.subject().leader_of(range);
  if (leader == nullptr || saw_transfer() || last_index_of(stage_.subject(), range) == index) return allowance_.copies;
  const auto peers = stage_.subject().replica(*leader, range)->core().status().peers;
  return 1 + static_cast<size_t>(std::ranges::count_if(peers, [&](const auto& peer) { return peer.match > index; }));
}

Outcome Judge::repeat(Connection& plain, const Form& form, const Commands& unit, Manner manner, bool& wrote) {
  // The first write of a database stores the row that maps databases, also if it changes no key. The subject may have
  // that row from a write in doubt, so it must not count as the effect of this unit.
  if (allowance_.no_ok || allowance_.copies != 0) plain.require({"DEL", stage_.commands().key("absent")});
  const Counter& writes = stage_.plain().machines().front()->node()->data_plane().counters().replica.writes_acked;
  const uint64_t before = writes.get();
  manner.level = {};
  manner.token = {};
  manner.number = stage_.plain_number();
  Outcome outcome = perform(plain, form, unit, manner);
  wrote = writes.get() != before;
  for (size_t i = 0; i < outcome.each.size(); ++i) {
    const Reply& reply = outcome.each[i];
    const std::string_view name = unit[i].spec().name;
    const Words& words = unit[i].words();
    if (name == "BITFIELD" && std::ranges::any_of(reply.items, &Reply::nil)) ++unnotified_.refused_bitfields[words[1]];
    const bool swaps = name == "SWAPDB" && stage_.has_databases() && words.size() == 3 && words[1] != words[2];
    unnotified_.needs_gap = unnotified_.needs_gap || (reply.text == "OK" && (swaps || name == "FLUSHDB"));
  }
  return outcome;
}

// A repetition with the same token gets the stored reply. After a failure it tells the outcome of both tries.
Outcome Judge::send_again(Line& line, const Form& form, const Commands& unit, const Manner& manner, Outcome first) {
  // A flush deletes the token, and SWAPDB takes it along. A command of the node may have changed the connection.
  const auto spoils = [](const Command& command) { return command.flushes() || command.of_node(); };
  if (line.subject->broken() || std::ranges::any_of(unit, spoils)) return first;
  Outcome second = perform(*line.subject, form, unit, manner);
  for (const Outcome* outcome : {&first, &second}) {
    if (has_failed(outcome->sent.back())) check_allowed(unit, outcome->sent.back());
  }
  const auto was_turned_away = [&](const Outcome& outcome) {
    return std::ranges::any_of(outcome.sent, [&](const Reply& reply) {
      return reply.not_applied() || is_refused(line, unit, reply, form.unit == Form::Unit::kAtomic);
    });
  };
  if (first.sent.back().in_doubt()) return second.each.empty() || second.sent.back().error() ? first : second;
  if (was_turned_away(first)) return second;
  if (was_turned_away(second) || second.sent.back().in_doubt() || second.sent.back() == first.sent.back()) return first;
  throw Violation(fmt::format("{} gets {}, and {} when it is repeated with its token", text_of(unit),
                              to_text(first.sent.back()), to_text(second.sent.back())));
}

bool Judge::run(Line& line, const Form& form, const Commands& unit, const Manner& manner) {
  for (const Command& command : unit) {
    for (std::string& key : command.keys()) used_.insert(std::move(key));
  }
  const LogIndex before = allowance_.copies != 0 ? last_index_of(stage_.subject(), stage_.range_of(key_)) : LogIndex{};
  Outcome got = perform(*line.subject, form, unit, manner);
  if (allowance_.copies != 0) copies_ = copies_beyond(before);
  has_token_ = form.once;
  if (form.once) got = send_again(line, form, unit, manner, std::move(got));
  kill_follows_ = form.unit == Form::Unit::kPipeline && std::ranges::any_of(unit, [](const Command& command) {
                    return command.is("SCRIPT", "KILL") || command.is("FUNCTION", "KILL");
                  });
  return form.unit == Form::Unit::kAtomic ? run_atomic(line, form, unit, manner, got) : run_each(line, form, unit, got);
}

bool Judge::run(Line& line, const Commands& commands) {
  const size_t found = findings_.size();
  const uint64_t not_applied = not_applied_;
  const bool goes_on = run(line, form_named("pipelined"), commands, {});
  findings_.resize(found);
  return goes_on && not_applied_ == not_applied;
}

// docs/using/time-series.md: the samples of a TS.MADD whose range fails get that error, and the others are added. This
// returns the command and the reply of those others. One error stands for the whole command if none is left, or if a
// sample is in doubt.
std::pair<Command, Reply> Judge::without_failed_samples(const Command& command, const Reply& reply) {
  constexpr ptrdiff_t kWordsOfSample = 3;
  if ((command.spec().flags & server::kTakesSamples) == 0) return {command, reply};
  if (const auto doubted = std::ranges::find_if(reply.items, &Reply::in_doubt); doubted != reply.items.end())
    return {command, *doubted};
  if (std::ranges::none_of(reply.items, &Reply::not_applied)) return {command, reply};
  Words words{command.words().front()};
  Reply others{reply.type};
  auto sample = command.words().begin() + 1;
  for (const Reply& item : reply.items) {
    if (!is_not_applied({command}, item)) {
      words.insert(words.end(), sample, sample + kWordsOfSample);
      others.items.push_back(item);
    }
    sample += kWordsOfSample;
  }
  if (others.items.empty()) return {command, reply.items.front()};
  return {Command(std::move(words)), others};
}

bool Judge::run_each(Line& line, const Form& form, const Commands& unit, const Outcome& got) {
  bool refused_in_part = false;
  for (size_t i = 0; i < unit.size(); ++i) {
    const auto [command, reply] = without_failed_samples(unit[i], got.each[i]);
    if (command.of_node() && reply.type != Reply::kLost && !command.writes()) {
      note_script_flush(command, reply);
      find(command, Verdict::kAnswered);
      continue;
    }
    if (is_refused(line, {command}, reply, false)) {
      find(command, Verdict::kRefused);
      // Only INDETERMINATE admits a part. A refused DEL may have been meant to undo what chance has chosen.
      if (has_parts(command) && (reply.in_doubt() || chance_has_chosen_)) {
        excuse_contents(GiveUp::kRefusedInPart);
        refused_in_part = true;
      }
      continue;
    }
    // docs/using/data-types.md: a client that has closed takes nothing more, and its later commands do not run.
    if (form.closes && command.may_block() && reply.text.starts_with(server::kClientClosed)) {
      if (reply.text.ends_with(server::kConsumerMayExist)) copy_created_consumer(*line.plain, command);
      find(command, Verdict::kRefused);
      for (size_t later = i + 1; later < unit.size(); ++later) {
        if (got.each[later].type != Reply::kLost)
          throw Violation(to_text(unit[later].words()) + " runs behind a blocking command of a closed connection");
      }
      break;
    }
    if (is_not_applied({command}, reply)) {
      find(command, Verdict::kRefused);
      continue;
    }
    if (is_failure({command}, reply)) {
      if (unit.size() == 1 && !has_parts(command) && !command.has_random_effect()) doubt_ = {&form, unit, {}};
      if (!doubt_) excuse_contents(GiveUp::kUnknownEffect);
      return false;
    }
    bool wrote = false;
    const Outcome plain = repeat(*line.plain, form_named("alone"), {command}, {}, wrote);
    compare(command, reply, plain.each.front(), wrote);
    chance_has_chosen_ = command.has_random_effect();
  }
  if (refused_in_part) give_up(GiveUp::kPartsRefused);
  return !unsure_;
}

// The atomic unit has not run, or nobody knows whether it has.
bool Judge::judge_unit_without_replies(Line& line, const Form& form, const Commands& unit, const Manner& manner,
                                       const Outcome& got) {
  const auto is_refusal_of = [&](const Commands& commands) {
    return std::ranges::any_of(got.sent, [&](const Reply& reply) { return is_refused(line, commands, reply, true); });
  };
  if (is_refusal_of(unit)) {
    for (const Command& command : unit)
      is_refusal_of({command}) ? find(command, Verdict::kRefused) : bystanders_.push_back(command);
    return true;
  }
  const Reply& last = got.sent.back();
  if (last.nil() && form.watches && (allowance_.lost_watch || saw_transfer())) {
    give_up(GiveUp::kLostWatch);
    return true;
  }
  if (std::ranges::none_of(got.sent, &Reply::in_doubt) &&
      std::ranges::any_of(got.sent, [&](const Reply& reply) { return is_not_applied(unit, reply); })) {
    for (const Command& command : unit) find(command, Verdict::kRefused);
    return true;
  }
  if (std::ranges::any_of(got.sent, [&](const Reply& reply) { return is_failure(unit, reply); })) {
    // The plain cluster would also run those that the subject refuses one by one.
    const auto unsure = [](const Command& command) {
      return command.on_all_keys() || command.has_random_effect() || command.spec().name == "MOVE" ||
             command.spec().name == "COPY" || command.spec().name == "TS.CREATERULE";
    };
    std::ranges::any_of(unit, unsure) ? excuse_contents(GiveUp::kUnknownEffect) : void(doubt_ = {&form, unit, manner});
    return false;
  }
  bool wrote = false;
  const Reply plain = repeat(*line.plain, form, unit, manner, wrote).sent.back();
  if (plain.type != last.type || plain.text != last.text)
    throw Violation(fmt::format("{} gets {}; on the plain path: {}", text_of(unit), to_text(last), to_text(plain)));
  for (const Command& command : unit) {
    if ((command.spec().flags & server::kNoMulti) != 0 && last.text.starts_with("EXECABORT"))
      find(command, Verdict::kRefused);
  }
  give_up(GiveUp::kUnitFailed);
  return true;
}

bool Judge::run_atomic(Line& line, const Form& form, const Commands& unit, const Manner& manner, const Outcome& got) {
  if (got.each.empty()) return judge_unit_without_replies(line, form, unit, manner, got);
  const Reply& last = got.sent.back();
  bool wrote = false;
  Commands ran;
  std::vector<Reply> replies;
  for (size_t i = 0; i < unit.size(); ++i) {
    if (is_refused(line, {unit[i]}, got.each[i], true)) {
      find(unit[i], Verdict::kRefused);
      continue;
    }
    note_script_flush(unit[i], got.each[i]);
    ran.push_back(unit[i]);
    replies.push_back(got.each[i]);
  }
  if (ran.empty()) return true;
  const Outcome plain = repeat(*line.plain, form, ran, manner, wrote);
  if (plain.each.empty())
    throw Violation(
        fmt::format("{} gets {}; on the plain path: {}", text_of(ran), to_text(last), to_text(plain.sent.back())));
  for (size_t i = 0; i < ran.size(); ++i) compare(ran[i], replies[i], plain.each[i], wrote);
  return true;
}

// The blocked XREADGROUP of a closed client may have created its consumer. If it has, the plain node gets that consumer
// too, so that any other effect remains a difference.
void Judge::copy_created_consumer(Connection& plain, const Command& read) {
  const auto option = std::ranges::find(read.words(), "GROUP");
  if (read.words().end() - option < 3) return;  // The command is malformed, and creates nothing.
  const auto subject = stage_.connect(stage_.number());
  const std::string &group = option[1], &name = option[2];
  const auto has_name = [&](const Reply& consumer) { return consumer.items.at(1).text == name; };
  for (const std::string& key : read.keys()) {
    const Reply consumers = subject->ask({"XINFO", "CONSUMERS", key, group});
    if (is_failure({read}, consumers)) return excuse_contents(GiveUp::kUnknownEffect);
    if (std::ranges::any_of(consumers.items, has_name)) plain.ask({"XGROUP", "CREATECONSUMER", key, group, name});
  }
}

Verdict Judge::compare_contents(uint32_t selected, bool all_keys) {
  const std::optional<GiveUp> excuse = allowance_.anything ? allowance_.anything : unsure_;
  const std::set<std::string>* keys = all_keys ? nullptr : &used_;
  std::string difference = difference_of_contents(stage_, selected, keys);
  if (!difference.empty() && doubt_) {
    bool wrote = false;
    const auto plain = stage_.connect_plain(stage_.plain_number());
    plain->require(stage_.login());
    repeat(*plain, *doubt_->form, doubt_->unit, doubt_->manner, wrote);
    const std::string otherwise = difference_of_contents(stage_, selected, keys);
    difference = otherwise.empty() ? "" : difference + "; or, if the command in doubt has run, " + otherwise;
  }
  if (!difference.empty() && !excuse) throw differs(difference);
  // Not all that a command changes can be read.
  if (doubt_ || excuse) stage_.wipe();
  if (difference.empty()) return excuse ? Verdict::kAgreed : Verdict::kJudged;
  give_up(*excuse);
  return Verdict::kNone;
}

}  // namespace cairn::sim::crossing
