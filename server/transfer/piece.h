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

inline constexpr size_t kPieceBytesMax = size_t{1} << 20;  // but for a single element
// Each item counts so much besides its own bytes, and half its key: what the commands for it may take.
inline constexpr size_t kItemBytes = 64;

struct Key {
  uint64_t database = 0;
  std::string name = {};
  uint64_t expire_ms = 0;  // 0: never
  uint64_t offset = 0;     // in the source; no other key has it

  std::string text() const;  // for messages
};

// The pieces of a key follow each other.
struct Piece {
  const Key& key;
  const rdb::Value& value;
  uint64_t before = 0;          // elements, fields or entries in earlier pieces
  bool last = true;             // It has the ids and groups of a stream.
  std::string_view whole = {};  // If the key is small: its type and value as RESTORE takes them, without a footer.
  uint16_t version = 0;         // of `whole`

  bool first() const { return before == 0; }
  uint64_t through() const;  // `before`, and those of this piece
};

// Of an append-only file or a running source. Commands come behind all keys.
struct Command {
  uint64_t database = 0;
  std::vector<std::string> words = {};  // at least one
  uint64_t offset = 0;                  // in its file

  std::string text() const;  // for messages
};

enum class Code : uint8_t { kLibrary, kScript };

// An error ends the reading.
class Sink {
 public:
  virtual ~Sink() = default;
  virtual Result<void> take(const Piece& piece) = 0;
  virtual Result<void> take_command(const Command& /*command*/) { return {}; }
  virtual void take_selected(uint64_t /*database*/) {}  // A replica's commands begin there.
  virtual Result<void> take_code(Code /*kind*/, std::string_view /*text*/) { return {}; }
  // The source has passed over something that Cairn cannot hold. Pieces of `key` may have come; null: it is no key.
  virtual Result<void> unsupported(const Key* /*key*/, const std::string& /*what*/) { return {}; }
  virtual void warn(std::string_view /*text*/) {}
};

std::string shown(std::string_view name);  // in quotes, and shortened

}  // namespace cairn::server::transfer
