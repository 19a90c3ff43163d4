#include "test/sim/crossing/judge.h"

#include <fmt/format.h>

#include <algorithm>

#include "server/call/outcome.h"
#include "server/replica/replica.h"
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

LogIndex last_index_of(Cluster& cluster, RangeId range) {
  SimMachine* leader = cluster.leader_of(range);
  return leader != nullptr ? cluster.replica(*leader, range)->core().last_index() : LogIndex{};
}
}  // namespace

bool Judge::is_refused(const Commands& unit, const Reply& reply, bool atomic) const {
  return is_documented_refusal({stage_, trial_, unit, atomic}, reply);
}

bool Judge::is_failure(const Commands& unit, const Reply& reply) {
  const bool down = reply.error() && reply.text.starts_with("CLUSTERDOWN");
  if (!down && !reply.in_doubt()) return false;
  // docs/operating/ranges.md lets a merge break a flush.
  if (trial_.is(kMeanwhile, "merge") && reply.text.contains("ranges have split or merged")) return failed_ = true;
  // FLUSHALL also writes to the keyspace that is being deleted.
  const auto flushes_all = [](const Command& command) { return command.spec().name == "FLUSHALL"; };
  if (trial_.is(kMeanwhile, "keyspace deletion") && !down && std::ranges::any_of(unit, flushes_all))
    return failed_ = true;
  // A transaction across ranges knows that it was not applied.
  if (allowance_.needs_all && allowance_.doubt && reply.text.contains("did not reach its durability"))
    return failed_ = true;
  // The next leader waits for the copy of the dead one, which may lead again before it has it.
  const bool lacks_copies = reply.text.starts_with(server::kShortOfDurability.substr(1)) ||
                            (allowance_.needs_all && reply.text.contains("before it was confirmed"));
  if (allowance_.only_if_cut && reply.type != Reply::kLost && !lacks_copies)
    throw Violation(fmt::format("{} gets {} after the death of one other node", text_of(unit), to_text(reply)));
  const bool overtaken = reply.text.contains("later writes of the connection");  // their outcome is unknown
  if (down && !overtaken ? !allowance_.downtime : !allowance_.doubt)
    throw Violation(fmt::format("{} gets {}", text_of(unit), to_text(reply)));
  return failed_ = true;
}

void Judge::compare(const Command& command, const Reply& got, const Reply& plain, bool wrote) const {
  const Words keys = command.keys();
  const bool in_range = std::ranges::any_of(
      keys, [&](const std::string& key) { return key != kStranger && stage_.range_of(key) == stage_.range_of(key_); });
  if (wrote && in_range && command.writes() && !std::ranges::count(keys, kStranger) && !got.error()) {
    if (allowance_.no_ok)
      throw Violation(
          fmt::format("{} gets {} while a replica is down that it needs", to_text(command.words()), to_text(got)));
    if (copies_ < allowance_.copies)
      throw Violation(fmt::format("{} is answered with {} copies", to_text(command.words()), copies_));
  }
  const bool message = command.spec().place == server::CommandPlace::kHome;  // its receivers die with their node
  if (allowance_.anything || (allowance_.stale_reads && !command.writes()) || (allowance_.doubt && message) ||
      (allowance_.other_keys && command.on_all_keys() && !command.writes()) || command.agree(got, plain))
    return;
  throw Violation(
      fmt::format("{} answers {}; on the plain path: {}", to_text(command.words()), to_text(got), to_text(plain)));
}

// The leader counts as one.
size_t Judge::copies_beyond(LogIndex index) {
  const RangeId range = stage_.range_of(key_);
  SimMachine* leader = stage_.subject().leader_of(range);
  if (leader == nullptr || last_index_of(stage_.subject(), range) == index) return allowance_.copies;
  const auto peers = stage_.subject().replica(*leader, range)->core().status().peers;
  return 1 + static_cast<size_t>(std::ranges::count_if(peers, [&](const auto& peer) { return peer.match > index; }));
}

Outcome Judge::repeat(Connection& plain, const Form& form, const Commands& unit, Manner manner, bool& wrote) {
  // The first write of a database stores the row that maps databases, also if it changes no key. The subject may have
  // that row from a write in doubt, so it must not count as the effect of this unit.
  if (allowance_.no_ok || allowance_.copies != 0) plain.require({"DEL", stage_.commands().key("absent")});
  const Counter& writes = stage_.plain().machines().front()->node()->shard(0).counters().replica.writes_acked;
  const uint64_t before = writes.get();
  manner.level = {};
  manner.number = stage_.plain_number();
  Outcome outcome = perform(plain, form, unit, manner);
  wrote = writes.get() != before;
  return outcome;
}

bool Judge::run(Line& line, const Form& form, const Commands& unit, const Manner& manner) {
  for (const Command& command : unit) {
    for (std::string& key : command.keys()) used_.insert(std::move(key));
  }
  const LogIndex before = allowance_.copies != 0 ? last_index_of(stage_.subject(), stage_.range_of(key_)) : LogIndex{};
  const Outcome got = perform(*line.subject, form, unit, manner);
  if (allowance_.copies != 0) copies_ = copies_beyond(before);
  return form.unit == Form::Unit::kAtomic ? run_atomic(line, form, unit, manner, got) : run_each(line, form, unit, got);
}

bool Judge::run_each(Line& line, const Form& form, const Commands& unit, const Outcome& got) {
  for (size_t i = 0; i < unit.size(); ++i) {
    const Command& command = unit[i];
    const Reply& reply = got.each[i];
    if (command.of_node() && reply.type != Reply::kLost && !command.writes()) continue;
    if (is_refused({command}, reply, false)) {
      // A refused DEL may have been meant to undo what chance has chosen.
      if (has_parts(command) && (command.keys().size() > 1 || reply.text.starts_with("MOVED"))) give_up();
      continue;
    }
    if (is_failure({command}, reply)) {
      if (unit.size() == 1 && !has_parts(command) && !command.has_random_effect()) doubt_ = {&form, unit, {}};
      if (!doubt_) give_up();
      return false;
    }
    bool wrote = false;
    const Outcome plain = repeat(*line.plain, form_named("alone"), {command}, {}, wrote);
    compare(command, reply, plain.each.front(), wrote);
  }
  return sure_;
}

bool Judge::run_atomic(Line& line, const Form& form, const Commands& unit, const Manner& manner, const Outcome& got) {
  const Reply& last = got.sent.back();
  bool wrote = false;
  if (got.each.empty()) {
    if (std::ranges::any_of(got.sent, [&](const Reply& reply) { return is_refused(unit, reply, true); })) return true;
    if (last.nil() && allowance_.lost_watch) return true;
    if (std::ranges::any_of(got.sent, [&](const Reply& reply) { return is_failure(unit, reply); })) {
      // The plain cluster would also run those that the subject refuses one by one.
      const auto unsure = [](const Command& command) {
        return command.on_all_keys() || command.has_random_effect() || command.spec().name == "MOVE" ||
               command.spec().name == "COPY";
      };
      std::ranges::any_of(unit, unsure) ? give_up() : void(doubt_ = {&form, unit, manner});
      return false;
    }
    const Reply plain = repeat(*line.plain, form, unit, manner, wrote).sent.back();
    if (plain.type != last.type || plain.text != last.text)
      throw Violation(fmt::format("{} gets {}; on the plain path: {}", text_of(unit), to_text(last), to_text(plain)));
    return true;
  }
  Commands ran;
  std::vector<Reply> replies;
  for (size_t i = 0; i < unit.size(); ++i) {
    if (is_refused({unit[i]}, got.each[i], true)) continue;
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

void Judge::compare_contents(uint32_t selected, bool all_keys) {
  if (!sure_ || allowance_.anything) return stage_.wipe();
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
  if (!difference.empty()) throw Violation(difference);
  // Not all that a command changes can be read.
  if (doubt_) stage_.wipe();
}

}  // namespace cairn::sim::crossing
