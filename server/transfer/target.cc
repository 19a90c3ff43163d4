#include "server/transfer/target.h"

#include <algorithm>
#include <array>
#include <cstdio>
#include <ranges>

#include "base/assert.h"
#include "base/units.h"
#include "config/node_config.h"
#include "server/client/retry.h"
#include "server/commands/rows/level.h"
#include "server/resp/messages.h"
#include "server/resp/reply_parser.h"
#include "server/transfer/piece.h"

namespace cairn::server::transfer {

Request& Request::add_command(std::initializer_list<std::string_view> words, std::span<const std::string> more) {
  append_command(bytes, words, more);
  ++commands;
  return *this;
}

std::string_view Request::bytes_of_next_try() const {
  if (!runs_at_most_once || !repeated) return bytes;
  CAIRN_ASSERT(commands == 1);
  return "*1\r\n$4\r\nPING\r\n";
}

bool Request::record_reply_and_check_retry(std::string_view reply) {
  repeated = repeated || may_have_run(reply);
  return is_passing(reply) && !(accepts_loading && reply.starts_with("-LOADING"));
}

Result<std::string> Target::send_and_await_reply(uint64_t database, Request request) {
  std::string answer;
  request.done = [&](std::string_view reply, bool /*repeated*/) {
    answer = reply;
    return Result<void>();
  };
  CAIRN_TRY_VOID(wait_for_all_replies());
  CAIRN_TRY_VOID(send(database, std::move(request)));
  CAIRN_TRY_VOID(wait_for_all_replies());
  return answer;
}

Result<std::string> Target::send_and_await_reply(uint64_t database, std::initializer_list<std::string_view> words) {
  return send_and_await_reply(database, std::move(Request().add_command(words)));
}

Result<std::vector<std::string>> flatten_reply(std::string_view reply) {
  std::vector<std::string> leaves;
  for (ReplyHead head; read_reply_head(reply, head) == ReplyState::kComplete; reply.remove_prefix(head.bytes)) {
    if (head.type == '-') return Error{ErrorCode::kUnsupported, "the cluster answers: " + std::string(head.text)};
    if (head.type != '*') leaves.push_back(head.type == ':' ? std::to_string(head.number) : std::string(head.text));
  }
  return leaves;
}

std::optional<std::string_view> first_error_in(std::string_view reply) {
  for (ReplyHead head; read_reply_head(reply, head) == ReplyState::kComplete; reply.remove_prefix(head.bytes)) {
    if (head.type == '-') return head.text;
  }
  return std::nullopt;
}

Result<TargetFacts> TargetFacts::fetch_from_target(Target& target) {
  TargetFacts facts;
  for (auto [name, limit] :
       {std::pair{"limits.value_max", &facts.argument_bytes}, {"limits.command_bytes", &facts.command_bytes}}) {
    CAIRN_TRY(const std::string reply, target.send_and_await_reply(0, {"CONFIG", "GET", name}));
    const auto pair = flatten_reply(reply);
    if (pair && pair->size() == 2) *limit = parse_bytes(pair->back()).value_or(*limit);
  }
  CAIRN_TRY(const std::string info, target.send_and_await_reply(0, {"INFO", "consensus"}));
  facts.is_upgraded = false;  // No key is left out for good on a guess, so an unknown level counts as too low.
  for (const auto part : std::views::split(info, '\n')) {
    const std::string line(part.begin(), part.end());
    unsigned number = 0;
    std::array<char, 65> name{};
    if (std::sscanf(line.c_str(), "keyspace_%5u:name=%64[^,]", &number, name.data()) == 2)
      facts.keyspaces[number] = {name.data(), line.contains("consensus=quorum") || line.contains("consensus=sites")};
    if (std::sscanf(line.c_str(), "cluster_level:%5u", &number) == 1) facts.is_upgraded = number >= kBuildLevel;
    if (!line.starts_with("whole_keyspaces:")) continue;
    for (const auto digits : std::views::split(line.substr(line.find(':') + 1), ',')) {
      if (std::sscanf(std::string(digits.begin(), digits.end()).c_str(), "%5u", &number) == 1)
        facts.whole.insert(number);
    }
  }
  return facts;
}

size_t TargetFacts::max_piece_bytes() const {
  return std::min({kPieceBytesMax, argument_bytes / 2, command_bytes / 4});
}

}  // namespace cairn::server::transfer
