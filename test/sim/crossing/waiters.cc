#include "test/sim/crossing/waiters.h"

namespace cairn::sim::crossing {

void BlockedClients::add(const server::CommandSpec& spec, const std::string& key, Line& feeder, Line line) {
  Commands preparation{Command({"DEL", key})};
  if (spec.group == "stream") preparation.emplace_back(Words{"XGROUP", "CREATE", key, "g", "0", "MKSTREAM"});
  judge_.run(feeder, preparation);
  const Command command = stage_.commands().waiter(spec, key);
  line.subject->send({command.words()});
  ++sent_;
  stage_.subject().run_for(10 * kMillisecond);
  if (line.subject->has_reply()) {  // its arguments are wrong, or it is refused
    const Reply got = line.subject->receive();
    if (judge_.is_refused(line, {command}, got, false)) return judge_.find(command, Verdict::kRefused);
    return judge_.compare(command, got, line.plain->ask(command.words()), false);
  }
  line.plain->send({command.words()});
  stage_.plain().run_for(kMillisecond);
  waiters_.push_back({command, key, std::move(line)});
}

bool BlockedClients::feed(Line& feeder, bool no_ok) {
  bool goes_on = true;
  for (Waiter& waiter : std::exchange(waiters_, {})) goes_on = goes_on && feed(waiter, feeder, no_ok);
  return goes_on;
}

bool BlockedClients::feed(Waiter& waiter, Line& feeder, bool no_ok) {
  const std::string_view group = waiter.command.spec().group;
  const Words food = group == "stream" ? Words{"XADD", waiter.key, "7", "field", "value"}
                     : group == "list" ? Words{"RPUSH", waiter.key, "a", "b"}
                                       : Words{"ZADD", waiter.key, "1", "a", "2", "b"};
  Connection& blocked = *waiter.line.subject;
  // A SWAPDB may have brought a key of another type, which wakes nobody and takes no food.
  const std::string type = feeder.plain->ask({"TYPE", waiter.key}).text;
  const bool fits = type == "none" || type == (group == "sorted-set" ? "zset" : group);
  if (!fits && !judge_.run(feeder, {Command({"DEL", waiter.key})})) return false;
  if (!judge_.run(feeder, {Command(food)})) {
    if (!no_ok || !blocked.has_reply()) return false;
    if (const Reply got = blocked.receive(); !got.error() && !got.in_doubt() && waiter.command.writes())
      throw Violation(to_text(waiter.command.words()) + " is served while a replica is down that it needs");
    return false;
  }
  const Reply got = blocked.receive();
  if (judge_.is_failure({waiter.command}, got)) return false;
  const Reply plain = waiter.line.plain->receive();
  // A consumer whose stream was flushed meanwhile gets one of two errors.
  const auto lost_stream = [](const Reply& reply) { return reply.error() && reply.text.starts_with("NOGROUP"); };
  if (lost_stream(got) && lost_stream(plain) && got.text != plain.text) {
    judge_.give_up(GiveUp::kLostStream);
  } else {
    judge_.compare(waiter.command, got, plain, true);
  }
  return true;
}

}  // namespace cairn::sim::crossing
