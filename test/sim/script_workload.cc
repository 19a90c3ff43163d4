#include "test/sim/script_workload.h"

#include <fmt/format.h>

namespace cairn::sim {
namespace {

// Arguments: the token, rounds of idling, the keys.
const std::string kAppendScript = R"(
for i = 3, #ARGV do
  local before = redis.call('GET', ARGV[i]) or ''
  for _ = 1, tonumber(ARGV[2]) do end
  redis.call('SET', ARGV[i], before .. ARGV[1])
end
return redis.call('PUBLISH', 'tokens', ARGV[1]))";
constexpr uint64_t kTokenStrings = 4;

std::vector<std::string> tokens_in(std::string_view text) {
  std::vector<std::string> tokens;
  for (size_t at = text.find('<'); at != std::string_view::npos; at = text.find('<', at + 1))
    tokens.emplace_back(text.substr(at, text.find('>', at) + 1 - at));
  return tokens;
}

}  // namespace

void ScriptWorkload::drive(SimClient& client) {
  world_.after(world_.exponential(250 * kMillisecond), [this, &client] {
    if (!stopping_) act(client);
  });
}

void ScriptWorkload::act(SimClient& client) {
  const std::string token = fmt::format("<{}>", writes_.size());
  const auto key = [&] { return fmt::format("{{s}}{}", world_.random.below(kTokenStrings)); };
  const uint64_t dice = world_.random.below(10);
  std::vector<std::string> argv{"PUBLISH", "tokens", token};
  Write& write = writes_[token];
  if (dice < 3) {
    argv = {"APPEND", key(), token};
    write.copies = 1;
  } else if (dice < 9) {
    argv = {"EVAL", kAppendScript, "0"};
    if (dice < 6) argv = {"EVAL", kAppendScript, "1", key()};
    argv.insert(argv.end(), {token, world_.random.chance(0.3) ? "3000" : "0", key(), key()});
    write.copies = 2;
  }
  const auto done = [this, &client, &write](std::string_view reply) {
    write.reply = reply;
    if (reply.starts_with("-ERR") && !reply.contains("from disk")) problems_.emplace_back(reply);
    drive(client);
  };
  if (!client.ask(argv, done)) done("-not sent");
}

void ScriptWorkload::listen(SimClient& client) {
  if (stopping_) return;
  client.on_push = [this, &client](std::string_view message) {
    for (const std::string& token : tokens_in(message)) {
      writes_.at(token).heard = true;
      if (!heard_.emplace(&client, token).second) problems_.push_back("a subscriber has got " + token + " twice");
    }
  };
  // Another node does not know what this client has got.
  if (!client.connected() && client.ask({"SUBSCRIBE", "tokens"}, [](std::string_view) {}))
    std::erase_if(heard_, [&](const auto& heard) { return heard.first == &client; });
  world_.after(500 * kMillisecond, [this, &client] { listen(client); });
}

void ScriptWorkload::read_back(SimClient& client) {
  if (writes_.empty()) return;
  std::vector<std::string> argv{"MGET"};
  for (uint64_t i = 0; i < kTokenStrings; ++i) argv.push_back(fmt::format("{{s}}{}", i));
  if (!client.ask(argv, [this](std::string_view reply) { check(reply); })) check({});
}

void ScriptWorkload::check(std::string_view strings) {
  if (!strings.starts_with('*')) return problems_.push_back(fmt::format("MGET fails after healing: {}", strings));
  std::map<std::string, size_t> found;
  for (const std::string& token : tokens_in(strings)) ++found[token];
  for (const auto& [token, write] : writes_) {
    const bool unknown = write.reply.empty() || write.reply.starts_with("-INDETERMINATE");
    const bool done = write.reply.starts_with(':') || write.heard;  // no message comes before its commit
    if (found[token] == (done ? write.copies : 0) || (unknown && found[token] == write.copies)) continue;
    problems_.push_back(
        fmt::format("{} is there {} of {} times after the reply {}", token, found[token], write.copies, write.reply));
  }
}

}  // namespace cairn::sim
