// Any bytes as an RDB file or an append-only file. The size of the reads and of the pieces changes nothing, and
// RESTORE's reader takes every payload that an import would send.
#include <fmt/format.h>

#include <cstdint>

#include "server/commands/dump/rdb_value.h"
#include "server/commands/json/text_parser.h"
#include "server/commands/series/codec/block.h"
#include "server/transfer/rdb_source.h"
#include "test/fuzz/check.h"

using namespace cairn;
using namespace cairn::server;
using fuzz::check;

namespace {
struct Collector final : transfer::Sink {
  Result<void> take_key_piece(const transfer::Piece& piece) override {
    const auto restores = [](std::string_view bytes, uint16_t version) {
      return rdb::parse_dump_payload_value(bytes, version, [](size_t) { return true; }).has_value();
    };
    check(piece.last || piece.elements_so_far() > piece.before, "an empty piece");
    const ValueType type = piece.value.type;
    check(piece.whole.empty() || type == ValueType::kSeries || restores(piece.whole, piece.version),
          "RESTORE refuses a small key");
    if (type == ValueType::kBloom) {
      const std::string addition = rdb::payload_for_appending_blocks(piece.value);
      check(restores(rdb::verify_and_strip_dump_footer(addition)->body.substr(1), 9),
            "RESTORE refuses blocks of a filter");
    }
    for (Decoder in(piece.value.series.blocks); !in.at_end();) {
      series::Samples samples;
      check(series::decode_block(in.bytes(), samples), "a block of a series is damaged");
    }
    const std::string groups = rdb::empty_stream_with_groups_payload(piece.value.groups);
    check(restores(rdb::verify_and_strip_dump_footer(groups)->body, 11), "RESTORE refuses the groups of a stream");
    // The pieces of a document end anywhere in its text.
    if (piece.first()) key_seen.clear();
    key_seen += piece.value.series.blocks;
    if (type == ValueType::kString) return take_string_piece(piece);
    for (const std::string& item : piece.value.items)
      key_seen += type == ValueType::kJson ? item : fmt::format("{}:{}", item.size(), item);
    if (!piece.last) return {};
    check(type != ValueType::kJson || json::parse_json_text(key_seen).has_value(),
          "the parts of a document are no JSON");
    seen += fmt::format("{} has {} {}\n", piece.key.describe_with_location(),
                        type == ValueType::kJson ? 1 : piece.elements_so_far(), key_seen);
    return {};
  }
  // A sparse string comes whole or in blocks, so only its length and the bytes that are not zero count.
  Result<void> take_string_piece(const transfer::Piece& piece) {
    const rdb::Value& value = piece.value;
    for (size_t i = 0; i < value.items.size(); ++i) {
      uint64_t offset = value.bitmap_bytes != 0 ? value.offsets[i] : 0;
      for (const char byte : value.items[i]) {
        if (byte != '\0') key_seen += fmt::format("{}:{}", offset, byte);
        ++offset;
      }
    }
    if (piece.last)
      seen += fmt::format("{} has {} {}\n", piece.key.describe_with_location(),
                          value.bitmap_bytes != 0 ? value.bitmap_bytes : value.items[0].size(), key_seen);
    return {};
  }
  Result<void> take_command(const transfer::Command& command) override {
    for (const std::string& word : command.words) seen += fmt::format("{}:{}", word.size(), word);
    seen += command.describe_with_location();
    return {};
  }
  Result<void> take_definition(const transfer::Command& definition) override { return take_command(definition); }
  std::string seen, key_seen;  // A key counts only if its last piece has come.
};

std::optional<std::string> read_in_steps(std::string_view file, size_t read_bytes, size_t piece_bytes) {
  Collector sink;
  const auto more = [&] {
    return std::exchange(file, file.substr(std::min(read_bytes, file.size()))).substr(0, read_bytes);
  };
  return transfer::read_rdb(more, piece_bytes, sink) ? std::optional(sink.seen) : std::nullopt;
}
}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string_view file(reinterpret_cast<const char*>(data), size);
  const auto large = read_in_steps(file, SIZE_MAX, SIZE_MAX), small = read_in_steps(file, 7, 300);
  // Only a large piece shows that a member occurs twice.
  check(!large || large == small, "small reads and pieces give other keys");
  return 0;
}
