#include "server/transfer/rdb_source.h"

#include <catch2/catch.hpp>
#include <string>

namespace cairn::server::transfer {
namespace {
using namespace std::string_literals;

struct PieceLog final : Sink {
  Result<void> take_key_piece(const Piece& piece) override {
    text += piece.key.name + ":" + std::to_string(piece.elements_so_far()) + (piece.whole.empty() ? " " : "w ");
    return {};
  }
  Result<void> skip_or_reject_unsupported(const Key* key, const std::string& what) override {
    text += (key != nullptr ? key->name : "") + "(" + what + ") ";
    return {};
  }
  std::string text;
};

// What the sink has seen, and the error. The file comes byte by byte.
std::string pieces_of(const std::string& file, size_t piece_bytes = kPieceBytesMax) {
  PieceLog log;
  size_t at = 0;
  const auto more = [&] { return std::string_view(file).substr(std::min(at++, file.size()), 1); };
  const Result<void> done = read_rdb(more, piece_bytes, log);
  return log.text + (done ? "" : done.error().message);
}

TEST_CASE("a large key of an RDB file is read in pieces of whole elements, and a small one at once") {
  const std::string file = "REDIS0004\1\1l\3\1a\1b\1c\4\1h\2\1f\1v\1g\1w\1\1e\0\xff"s;
  CHECK(pieces_of(file) == "l:3w h:2w ");
  CHECK(pieces_of(file, 2 * (kItemBytes + 1)) == "l:2 l:3 h:1 h:2 ");
  CHECK(pieces_of(file, 1) == "l:1 l:2 l:3 h:1 h:2 ");
}

TEST_CASE("a fault of an RDB file names its key and offset") {
  CHECK(pieces_of("REDIS0004\xfe\3\2\1s\2\1a\1a\xff") ==
        "key 's' of database 3 at byte 11: a member or field occurs twice");
  CHECK(pieces_of("REDIS0004\0\1k\5ab"s) == "key 'k' of database 0 at byte 9: the file is truncated at byte 15");
  CHECK(pieces_of("VALKEY081\x17\1k")
            .starts_with("key 'k' of database 0 at byte 9: Cairn does not know the value type 23 of RDB version 81"));
  CHECK(pieces_of("REDIS0009\xff"
                  "12345678") == "the file is corrupt: its checksum at byte 10 does not match");
}

TEST_CASE("the reader of RDB passes over what Cairn cannot hold") {
  const std::string notes = "\xf3\1name\2\5\0"s, module =
                                                     "\7\1m\0\5\1x\4"
                                                     "12345678\0"s;
  const std::string array =
                        "\x1c\1a\2\0\0\0\1x\1\1"
                        "12345678"s,
                    huge = "\0\1s\xc3\1\x80\x20\0\0\1x"s;
  CHECK(pieces_of("REDIS0014" + notes + module + array + huge + "\0\1k\1v\xff"s + std::string(8, '\0')) ==
        "(a module's notes on a key) m(data of the module type AAAAAAAAA) a(an array of Redis 8.8) "
        "s(a string of more than 512 MiB) k:1w ");
}

}  // namespace
}  // namespace cairn::server::transfer
