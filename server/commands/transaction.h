// WATCH and EXEC as they travel to the leader of their range (docs/design/transactions.md#watch).
#pragma once

#include <algorithm>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/codec.h"
#include "server/commands/command.h"

namespace cairn::server {

// The effects of one command, EXEC or script become one log entry. On the loop they share it with those of others.
inline constexpr RowView::Effects kSharedEntryMax{40u << 20, 500'000};
inline constexpr RowView::Effects kOwnEntryMax{64u << 20, 1'000'000};
inline constexpr size_t kHeldBytesMax = size_t{1} << 30;  // of elements, and of rows

// The limits of an entry that hold for `rows`.
inline RowView::Effects shared_entry_max(const RowView& rows) {
  return {kSharedEntryMax.bytes, std::min<size_t>(kSharedEntryMax.count, rows.entry_rows_max)};
}
inline RowView::Effects own_entry_max(const RowView& rows) {
  return {kOwnEntryMax.bytes, std::min<size_t>(kOwnEntryMax.count, size_t{2} * rows.entry_rows_max)};
}

// Ends a command of a transaction or script that began at `start`. Returns the limit that their effects exceed, such as
// "more than 1073741824 bytes", or nothing. Where the background has more room, the work budget ends instead.
std::string end_inner_command(RowView& rows, RowView::Effects start);

// What one connection may watch. A leader remembers as much (WatchTable), so that EXEC can succeed.
inline constexpr size_t kWatchedKeysMax = 100'000;
inline constexpr size_t kWatchedBytesMax = 16u << 20;  // of keys and marks
inline constexpr std::string_view kTooManyWatched =
    "ERR too many watched keys: a connection may watch 100000 keys of 16777216 bytes together";

// What the leader says of a key when it is watched. The node of the connection keeps it as it is encoded.
struct WatchMark {
  RowView::Moment moment;
  uint64_t expire_ms = 0;  // 0: never
  uint8_t database = 0;
  KeyspaceId rows = {};  // the id that the database had then; 0 where there are no databases
  std::string encode() const;
  static std::optional<WatchMark> decode(std::string_view bytes);
};

// Arguments: the keys. Reply: array of bulk strings, an encoded WatchMark for each.
extern const CommandSpec kWatchCommand;

// EXEC by the strongest of its commands: one that may take memory, one that only deletes, none that writes. Arguments:
// the watched keys with their marks, then the commands, each one argument. Reply: array of their replies, or null.
extern const CommandSpec kExecCommand;
extern const CommandSpec kExecDeletingCommand;
extern const CommandSpec kExecReadingCommand;
extern const CommandSpec kExecScriptingCommand;  // with scripts or messages
inline constexpr std::array kExecCommands{&kWatchCommand, &kExecCommand, &kExecDeletingCommand, &kExecReadingCommand,
                                          &kExecScriptingCommand};
const CommandSpec& exec_command(uint64_t flags);  // `flags`: those of all its commands, or-ed

// In a transaction only the first call of each script needs to carry its text. This records that text in `texts`, and
// puts it into the words of later calls.
using ScriptTextsBySha = std::map<std::string_view, std::string_view>;
void fill_in_script_text(std::vector<std::string_view>& words, ScriptTextsBySha& texts);

// For one argument: key and mark of each, or the words of a command.
inline void append_words(std::string& out, Argv words) {
  for (const std::string_view word : words) put_bytes(out, word);
}
// False: malformed. The views point into `bytes`.
inline bool read_words(std::string_view bytes, std::vector<std::string_view>& words) {
  words.clear();
  Decoder in(bytes);
  while (!in.at_end() && in.ok()) words.push_back(in.bytes());
  return in.ok();
}
// These two encode a list with its length in front, so that other fields may follow.
inline void put_strings(std::string& out, const std::vector<std::string>& strings) {
  put_varint(out, strings.size());
  for (const std::string& string : strings) put_bytes(out, string);
}
inline std::vector<std::string> take_strings(Decoder& in) {
  std::vector<std::string> strings;
  for (uint64_t left = in.varint(); left > 0 && in.ok(); --left) strings.emplace_back(in.bytes());
  return strings;
}

}  // namespace cairn::server
