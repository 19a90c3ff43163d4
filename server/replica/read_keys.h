// The request and the answer of kReadKeysCommand, which reads keys of all ranges that one node leads, without locks
// (docs/internals/formats/transactions.md). Pure.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/types.h"
#include "server/commands/command.h"

namespace cairn::server {

// Reads beyond these limits take locks. The first two apply to a whole read, and the third to the part of each node.
inline constexpr size_t kUnlockedKeysMax = 16'384, kUnlockedKeyBytesMax = 1U << 20U, kUnlockedValueBytesMax = 8U << 20U;

// The command that asks for a key. The numbers are part of the peer protocol.
enum class KeyCommand : uint8_t { kMget, kExists, kTouch, kGet };
inline bool returns_value(KeyCommand command) { return command == KeyCommand::kMget || command == KeyCommand::kGet; }
std::optional<KeyCommand> key_command_of(const CommandSpec& spec);
const CommandSpec& spec_of(KeyCommand command);

// The moment at which the leader of a range has read its keys. Only that leader interprets it.
struct ReadMark {
  RangeId range;
  uint64_t term = 0, leadership = 0;
  uint64_t run = 0;             // See RecentWrites.
  uint64_t seen_batch = 0;      // The newest batch whose writes were read. It may not be committed yet.
  uint64_t alive_until_ms = 0;  // None of the keys expires before this time.

  bool operator==(const ReadMark&) const = default;
};

struct ReadKeysRequest {
  // The numbers are part of the peer protocol.
  enum class Step : uint8_t {
    kRead,         // Reads the keys, and answers once the values are committed and the leaderships are confirmed.
    kReadAndMark,  // Reads the keys, and answers at once with a mark for each range. The values are provisional.
    kValidate,     // Confirms as kRead does, provided that no key has changed since the marks.
  };

  Step step = Step::kRead;
  uint64_t time_ms = 0;  // Keys expire by this time or a later one.
  std::vector<std::string_view> keys = {};
  std::vector<KeyCommand> commands = {};  // One for each key.
  std::vector<ReadMark> marks = {};       // Only kValidate has marks.

  // Returns the words of the command. They point into `header`, which this fills, and into the keys. Requires a key.
  std::vector<std::string_view> encode(std::string& header) const;
  static std::optional<ReadKeysRequest> decode(Argv argv);
};

struct ReadKeysAnswer {
  // The numbers are part of the peer protocol.
  enum class Status : uint8_t {
    kDone,
    kChanged,     // The validation has failed because of `changed_key`.
    kNeedsLocks,  // The node cannot read these keys without locks, or does not lead all their ranges.
  };

  Status status = Status::kNeedsLocks;
  uint64_t changed_key = 0;  // An index into the keys of the request.
  uint64_t time_ms = 0;      // The time by which the keys have expired or not.
  KeyLookups lookups = {};
  std::vector<ReadMark> marks = {};
  // Each key has a u32. For MGET and GET that is the size of its RESP element, which follows. Otherwise it is 1 if the
  // key exists, and 0 if not.
  std::string values = {};

  std::string encode() const;
  static ReadKeysAnswer decode(std::string_view reply);  // An error or a malformed reply becomes kNeedsLocks.
};

// Turns the reply of a command with one key, which `values` has from `start` on, into its form in
// ReadKeysAnswer::values. False: the reply is an error.
bool convert_reply_to_value(KeyCommand command, std::string& values, size_t start);

// Takes the first value out of `values`. It appends the element of an MGET or GET to `elements`, and otherwise adds to
// `found`. False: `values` is malformed.
bool take_value(KeyCommand command, std::string_view& values, std::string& elements, int64_t& found);

}  // namespace cairn::server
