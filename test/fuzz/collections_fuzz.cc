// Commands on collections: no crash, no broken reply or row, and the same replies whether rows are in memory or not.
//
// A line is a command, with blanks between its words. Behind an empty line stands the value of a DUMP, which is
// restored first. collections_seeds.py makes the first inputs from the grammar of the comparison with Redis.
#include <ranges>

#include "server/commands/dump/rdb.h"
#include "server/resp/reply_parser.h"
#include "test/fuzz/check.h"
#include "test/support/session_harness.h"

namespace {
using namespace cairn;
using Words = std::vector<std::string>;
constexpr size_t kBytesMax = 1u << 20;  // of a reply or of effects; each command can double them

std::vector<Words> commands_of(std::string_view input) {
  std::vector<Words> commands;
  Words last;
  const size_t gap = input.find("\n\n");
  if (gap != std::string_view::npos) {
    std::string payload(input.substr(gap + 2));
    put_u16(payload, 10);
    put_u64(payload, server::rdb::compute_crc64(payload));
    commands.push_back({"RESTORE", "{c}a", "0", payload});
    // These payloads build on what the key holds, so they also follow the other commands.
    const auto first = static_cast<uint8_t>(payload[0]);
    if (first == server::rdb::kAddition || first == server::rdb::kDocumentEnd)
      last = {"RESTORE", "{c}a", "0", payload, "REPLACE"};
  }
  for (const auto line : std::views::split(input.substr(0, gap), '\n')) {
    Words words;
    for (const auto word : std::views::split(line, ' ')) words.emplace_back(word.begin(), word.end());
    const server::CommandSpec* spec = words.empty() ? nullptr : server::find_command(words[0]);
    // These two answer up to a million random members, which takes too long here.
    const bool slow = spec != nullptr && spec->name.ends_with("RANDMEMBER") && words.size() > 2 && words[2].size() > 4;
    constexpr std::string_view kGroups[] = {"list",        "set",  "sorted-set", "stream", "geo",
                                            "hyperloglog", "hash", "timeseries", "json",   "bf"};
    constexpr std::string_view kOthers[] = {"SET", "COPY", "DUMP", "RESTORE", "SORT", "SORT_RO"};
    const bool wanted =
        spec != nullptr && std::ranges::count(kGroups, spec->group) + std::ranges::count(kOthers, spec->name) != 0;
    if (wanted && !slow) commands.push_back(std::move(words));
  }
  if (!last.empty()) commands.insert(commands.end(), {last, {"DUMP", "{c}a"}});
  return commands;
}
}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  test::SessionHarness warm, cold;
  warm.sink.is_whole = cold.sink.is_whole = cold.sink.rows.cold = true;
  for (const Words& command : commands_of({reinterpret_cast<const char*>(data), size})) {
    const std::string reply = warm(command);
    size_t length = 0;
    fuzz::check(server::reply_length(reply, length) == server::ReplyState::kComplete && length == reply.size(),
                "a reply is malformed");
    fuzz::check(!reply.starts_with("-ERR the stored row"), "rows do not fit together");
    if (std::max(reply.size(), warm.sink.rows.effect_bytes) > kBytesMax) break;
    cold.sink.rows.cool();
    fuzz::check(cold(command) == reply, "a reply depends on which rows are in memory");
  }
  return 0;
}
