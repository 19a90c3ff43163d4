// What a source of keys hands to a sink.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"

namespace cairn::server::rdb {
struct Value;
}

namespace cairn::server::transfer {

// Only a piece with a single element may be larger than this.
inline constexpr size_t kPieceBytesMax = size_t{1} << 20;
// In the size of a piece, each item counts with its own bytes, half the length of its key, and this overhead of a
// command.
inline constexpr size_t kItemBytes = 64;

struct Key {
  uint64_t database = 0;
  std::string name = {};
  uint64_t expire_ms = 0;  // The Unix time at which the key expires, or 0 for never.
  uint64_t offset = 0;     // The position of the key in the source. It identifies the key.

  std::string describe_with_location() const;  // Describes the key for an error message.
};

// A part of one key's value. A small key is one piece. The pieces of a large key follow each other without a gap.
struct Piece {
  const Key& key;
  const rdb::Value& value;
  uint64_t before = 0;          // The number of elements, fields, entries or blocks in the key's earlier pieces.
  bool last = true;             // Only the last piece of a stream has the stream's ids and consumer groups.
  std::string_view whole = {};  // If the key is small: its type and value as RESTORE takes them, without a footer.
  uint16_t version = 0;         // The RDB version in which `whole` is encoded.

  bool first() const { return before == 0; }
  uint64_t elements_so_far() const;  // Returns the number of elements in this piece and all earlier ones.
};

// A command from an append-only file or a running source. A source hands over its commands after all its keys.
struct Command {
  uint64_t database = 0;
  std::vector<std::string> words = {};  // The command's name and its arguments; never empty.
  uint64_t offset = 0;                  // The position of the command in its file.

  std::string describe_with_location() const;  // Describes the command for an error message.
};

enum class Code : uint8_t { kLibrary, kScript };

// Takes what a source reads. Each pass over a source (survey, writing, comparison) is a Sink. If a function returns an
// error, the source stops reading.
class Sink {
 public:
  virtual ~Sink() = default;
  virtual Result<void> take_key_piece(const Piece& piece) = 0;
  virtual Result<void> take_command(const Command& /*command*/) { return {}; }
  // A larger command comes in parts if it can be divided. Part N has the command's offset plus N.
  virtual size_t command_bytes_max() const { return SIZE_MAX; }
  // Gets an index, an alias or a rule of a time series that an RDB file defines, as the command that makes it. Indexes
  // come before the keys, and rules behind them.
  virtual Result<void> take_definition(const Command& /*definition*/) { return {}; }
  // Names the database in which the commands that a master sends after this file begin.
  virtual void take_selected(uint64_t /*database*/) {}
  // Names the version of Redis that the source states.
  virtual void take_version(std::string_view /*version*/) {}
  virtual Result<void> take_script_or_library(Code /*kind*/, std::string_view /*text*/) { return {}; }
  // The source has passed over something that Cairn cannot hold. `key` is null if that was no key. Otherwise some
  // pieces of the key may have come already.
  virtual Result<void> skip_or_reject_unsupported(const Key* /*key*/, const std::string& /*what*/) { return {}; }
  virtual void warn(std::string_view /*text*/) {}
};

// Returns a name in quotes for an error message, cut to 200 bytes.
std::string quote_and_truncate_name(std::string_view name);

}  // namespace cairn::server::transfer
