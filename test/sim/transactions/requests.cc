#include "test/sim/transactions/requests.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <array>
#include <cstdio>

#include "server/call/outcome.h"
#include "test/sim/transactions/history.h"

namespace cairn::sim::transactions {
namespace {
constexpr size_t kProblemsMax = 6, kRequestsShown = 14, kWordShown = 28, kReplyShown = 200;
// Clients do not know what the others have done.
constexpr auto kErrorsOfRaces =
    std::to_array<std::string_view>({"ERR no such key", "Index already exists", "Unknown index name",
                                     "Unknown Index name", "ABORTED ", "ERR unique index global: the value of u "});
// What a fault may cause. Any other error is a violation, as CROSSSLOT is, or one that tells of a conflict.
constexpr auto kErrorsOfFaults =
    std::to_array<std::string_view>({"INDETERMINATE ", "CLUSTERDOWN ", "BUSY ", "MISCONF ",
                                     "ERR reading the key from disk failed", "ERR counting keys failed"});

// As docs/using/clients.md tells users to read a reply.
Outcome outcome_for_client(std::string_view reply, Requests::Kind kind) {
  if (reply.empty() || reply.starts_with("-INDETERMINATE")) return Outcome::kUnknown;
  const bool outrun = kind == Requests::Kind::kWatchedWrite && reply.starts_with("*-1");
  return reply.starts_with('-') || outrun || reply.contains("\n-READONLY ") ? Outcome::kNotApplied : Outcome::kOk;
}

std::string printable(std::string_view text, size_t most) {
  std::string shown(text.substr(0, most));
  std::erase(shown, '\r');
  std::ranges::replace(shown, '\n', ' ');
  return text.size() > most ? shown + "..." : shown;
}
}  // namespace

bool has_connection(SimClient& client) {
  return client.connected() || client.ask({"PING"}, [](std::string_view) {});
}

std::string_view first_line(std::string_view reply) { return reply.substr(0, reply.find('\r')); }

Words texts_in(std::string_view reply) {
  Words texts;
  for (auto head = server::take_head(reply); head.type != 0; head = server::take_head(reply)) {
    if (head.type == '$' && head.number >= 0) texts.emplace_back(head.text);
  }
  return texts;
}

int64_t number_in(std::string_view reply) { return server::take_head(reply).number; }

Words joined(Words first, const Words& second) {
  first.insert(first.end(), second.begin(), second.end());
  return first;
}

Words shuffled(Words words, Random& random) {
  for (size_t left = words.size(); left > 1; --left) std::swap(words[left - 1], words[random.below(left)]);
  return words;
}

void Requests::send(SimClient& client, const Words& command, Kind kind, Done done) {
  send_noted(client, command, command, kind, std::move(done));
}

void Requests::send_exec(SimClient& client, const std::vector<Words>& commands, Kind kind, Done done,
                         const std::string& token) {
  const size_t request = journal_.size();
  const auto queued = [this, request](std::string_view reply) { check_errors(request, reply); };
  Words noted{"MULTI;"};
  client.ask({"MULTI"}, queued);
  for (const Words& command : commands) {
    client.ask(command, queued);
    noted = joined(std::move(noted), command);
    noted.emplace_back(";");
  }
  const Words exec = token.empty() ? Words{"EXEC"} : Words{"CAIRN.ONCE", token, "EXEC"};
  send_noted(client, exec, joined(std::move(noted), exec), kind,
             [this, request, done = std::move(done)](Outcome outcome, std::string_view reply) {
               if (outcome != Outcome::kOk || !reply.starts_with("*-1")) return done(outcome, reply);
               complain("an EXEC without WATCH answers nil\n    " + describe(request));
               done(Outcome::kNotApplied, reply);
             });
}

void Requests::send_noted(SimClient& client, const Words& command, Words noted, Kind kind, Done done) {
  const size_t request = journal_.size();
  journal_.push_back({client.node_address(), std::move(noted), world_.now()});
  client.ask(command, [this, request, kind, must_succeed = healthy_, done = std::move(done)](std::string_view reply) {
    journal_[request].returned = world_.now();
    journal_[request].reply = reply.empty() ? "the connection broke" : printable(reply, kReplyShown);
    const Outcome outcome = outcome_for_client(reply, kind);
    if (outcome == Outcome::kOk) ++answered_;
    if (kind != Kind::kRead && reply.empty()) ++write_errors_["no reply"];
    if (kind != Kind::kRead && reply.starts_with('-'))
      ++write_errors_[std::string(reply.substr(1, reply.find_first_of(reply.starts_with("-ERR") ? ":\r" : "\r") - 1))];
    if (must_succeed && outcome != Outcome::kOk) {
      complain("a request fails after healing\n    " + describe(request));
    } else {
      check_errors(request, reply);
    }
    done(outcome, reply);
  });
}

// Within an array no error is right: the others of its commands have run.
void Requests::check_errors(size_t request, std::string_view reply) {
  const bool alone = reply.starts_with('-');
  for (auto head = server::take_head(reply); head.type != 0; head = server::take_head(reply)) {
    const auto begins = [&](std::string_view start) { return head.text.starts_with(start); };
    if (head.type != '-' || std::ranges::any_of(kErrorsOfRaces, begins) || (keys_move_ && begins("READONLY ")) ||
        (alone && (std::ranges::any_of(kErrorsOfFaults, begins) || (keys_move_ && begins("TRYAGAIN ")))))
      continue;
    return complain(fmt::format("no fault explains the error '{}'\n    {}", head.text, describe(request)));
  }
}

std::string Requests::describe(size_t request) const {
  const Entry& entry = journal_[request];
  Words words;
  for (const std::string& word : entry.words) words.push_back(printable(word, kWordShown));
  return fmt::format("{}..{} at {}: {} -> {}", seconds_of(entry.invoked),
                     entry.returned == 0 ? "" : seconds_of(entry.returned), entry.node, fmt::join(words, " "),
                     entry.returned == 0 ? "no reply yet" : entry.reply);
}

void Requests::complain(const std::string& problem, const Words& keys) {
  if (problems_.size() == kProblemsMax) return;
  std::string latest;
  for (size_t request = journal_.size(), shown = 0; request-- > 0 && shown < kRequestsShown;) {
    const Words& words = journal_[request].words;
    if (std::ranges::find_first_of(words, keys) == words.end()) continue;
    latest.insert(0, "\n    " + describe(request));
    ++shown;
  }
  problems_.push_back(fmt::format("at {}: {}{}", seconds_of(world_.now()), problem, latest));
}

void Requests::complain_of_unanswered(const std::string& problem) {
  std::string text = problem;
  for (size_t request = 0, shown = 0; request < journal_.size() && shown < kRequestsShown; ++request) {
    if (journal_[request].returned != 0) continue;
    text += "\n    " + describe(request);
    ++shown;
  }
  complain(text);
}

void Requests::print_all() const {
  for (size_t request = 0; request < journal_.size(); ++request) std::printf("request %s\n", describe(request).c_str());
}

}  // namespace cairn::sim::transactions
