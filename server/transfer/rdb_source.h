// An RDB file as a source of keys: any version of Redis or Valkey whose types are known. An append-only file has
// commands after such an RDB part, or only commands.
#pragma once

#include "server/commands/dump/rdb_input.h"
#include "server/transfer/piece.h"

namespace cairn::server::transfer {

// Whether a file stands alone, or where it stands among the files that an AOF manifest lists.
enum class FilePlace : uint8_t { kAlone, kInner, kLast };

// A file that Cairn writes itself may have a note with this name in place of a key whose type it does not know. The
// text has the type as a byte, the RDB version as a length, and the key as a string.
inline constexpr std::string_view kUnknownKeyNote = "cairn-unknown-key";
// Such a file has a note with this name for each rule of a time series, because DUMP leaves rules out. The text has the
// words of TS.CREATERULE as strings.
inline constexpr std::string_view kRuleNote = "cairn-rule";

// Hands the file's content to the sink. The input may be any bytes, also compressed by Valkey; an error names the key
// and the offset. The checksum is verified only after the last key. A key with an element above `text_bytes_max` is
// reported as unsupported.
Result<void> read_rdb(rdb::Input::More bytes, size_t piece_bytes, Sink& sink, FilePlace place = FilePlace::kAlone,
                      size_t text_bytes_max = kStringBytesMax);

}  // namespace cairn::server::transfer
