#include "server/transfer/aof_source.h"

#include <fmt/format.h>

#include "server/commands/command.h"
#include "server/resp/number.h"
#include "server/transfer/large_commands.h"
#include "server/transfer/propagated_forms.h"

namespace cairn::server::transfer {
namespace {
constexpr int64_t kBulkBytesMax = int64_t{512} << 20;  // as in Redis

// Reads a RESP header such as "*3\r\n" or "$5\r\n". Truncated input sets no error message.
int64_t read_resp_length_header(rdb::Input& in, char kind, int64_t min_count) {
  std::string line;
  while (in.ok() && !line.ends_with("\r\n") && in.fail_unless(line.size() < 24 && (line.empty() || line[0] == kind)))
    line += in.read_bytes(1);
  int64_t count = 0;
  const bool good = line.size() > 3 && parse_integer(std::string_view(line).substr(1, line.size() - 3), count);
  return in.fail_unless(good && count >= min_count && count <= kBulkBytesMax) ? count : 0;
}

std::vector<std::string> read_command_words(rdb::Input& in) {
  std::vector<std::string> words;
  for (int64_t left = read_resp_length_header(in, '*', 1); left > 0 && in.ok(); --left) {
    const auto bytes = static_cast<size_t>(read_resp_length_header(in, '$', 0));
    if (in.ok()) words.emplace_back(in.read_bytes(bytes));
    if (in.ok()) in.fail_unless(in.read_bytes(2) == "\r\n");
  }
  return words;
}

// A command has more bytes than parts, so the offsets of the parts stay below that of the next command.
void append_whole_or_in_parts(std::vector<Command>& commands, Command command, size_t bytes_max) {
  std::vector<std::vector<std::string>> parts = split_large_command(command.words, bytes_max);
  for (size_t i = 0; i < parts.size(); ++i)
    commands.push_back({command.database, std::move(parts[i]), command.offset + i});
  if (parts.empty()) commands.push_back(std::move(command));
}
}  // namespace

Result<void> read_aof_commands_into_sink(rdb::Input& in, CommandsRead& at, uint64_t until, Sink& sink) {
  const uint64_t shift = at.offset - in.offset();
  uint64_t database = at.database;
  std::vector<Command> held;
  bool in_transaction = false;
  while (at.offset <= until && !in.at_end()) {
    Command command{database, {}, shift + in.offset()};
    const bool remark = in.peek() == '#';
    while (remark && in.ok() && in.u8() != '\n') continue;
    if (!remark) command.words = read_command_words(in);
    const auto is = [&](std::string_view name) { return !remark && equals_ignoring_case(command.words[0], name); };
    int64_t number = 0;
    if (in.ok() && is("SELECT"))
      in.fail_unless(command.words.size() == 2 && parse_integer(command.words[1], number) && number >= 0);
    if (!in.fault().empty())
      return Error{ErrorCode::kCorruption, fmt::format("the command at byte {} is malformed", command.offset)};
    if (!in.ok()) break;
    if (is("SELECT")) {
      database = static_cast<uint64_t>(number);
    } else if (is("MULTI") || is("EXEC")) {
      in_transaction = is("MULTI");
    } else if (!remark) {
      if (const std::string_view warning = rewrite_replicated_command(command.words); !warning.empty())
        sink.warn(warning);
      if (!command.words.empty()) append_whole_or_in_parts(held, std::move(command), sink.command_bytes_max());
    }
    if (in_transaction) continue;
    for (const Command& whole : held) CAIRN_TRY_VOID(sink.take_command(whole));
    held.clear();
    at = {shift + in.offset(), database};
  }
  return {};
}

}  // namespace cairn::server::transfer
