#include "server/transfer/rdb_source.h"

#include <lz4frame.h>
#include <zstd.h>

#include <catch2/catch.hpp>
#include <string>
#include <utility>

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

TEST_CASE("a file with the unfinished keys of arriving slots is refused") {
  const auto with_task = [](const std::string& task) {
    return pieces_of("REDIS0004\xfa\20cluster-asm-task"s + static_cast<char>(task.size()) + task + "\0\1k\1v\xff"s);
  };
  CHECK(with_task("") == "k:1w ");
  CHECK(with_task("1:2:3:migrate:send-stream:0-8000") == "k:1w ");
  CHECK(with_task("1:2:3:import:accumulate-buffer:0-8000").contains("while slots were arriving"));
  CHECK(with_task("a later form").contains("while slots were arriving"));
}

// Returns the file with the envelope of Valkey 9.2, in a frame that has a checksum.
std::string compressed_as_by_valkey(const std::string& file, bool uses_zstd) {
  std::string frame(2 * file.size() + 100, '\0');
  if (uses_zstd) {
    ZSTD_CCtx* context = ZSTD_createCCtx();
    ZSTD_CCtx_setParameter(context, ZSTD_c_checksumFlag, 1);
    frame.resize(ZSTD_compress2(context, frame.data(), frame.size(), file.data(), file.size()));
    ZSTD_freeCCtx(context);
    return "VCS\1\2\0\1"s + frame;
  }
  LZ4F_preferences_t choices{};
  choices.frameInfo.contentChecksumFlag = LZ4F_contentChecksumEnabled;
  frame.resize(LZ4F_compressFrame(frame.data(), frame.size(), file.data(), file.size(), &choices));
  return "VCS\1\1\0\1"s + frame;
}

TEST_CASE("a file that Valkey has compressed is read, unless it is cut or damaged") {
  const bool uses_zstd = GENERATE(false, true);
  const std::string plain =
      "VALKEY081\0\1l\x80\0\x10\0\0"s + std::string(size_t{1} << 20U, 'x') + "\0\1k\1v\xff"s + std::string(8, '\0');
  const std::string file = compressed_as_by_valkey(plain, uses_zstd);
  CHECK(pieces_of(file) == "l:1 k:1w ");
  PieceLog log;
  std::string_view rest = file;
  CHECK(read_rdb([&] { return std::exchange(rest, {}); }, kPieceBytesMax, log).has_value());
  CHECK(log.text == "l:1 k:1w ");
  for (const size_t size : {size_t{7}, file.size() / 2, file.size() - 1})
    CHECK(pieces_of(file.substr(0, size)).ends_with("the compressed file is truncated"));
  std::string damaged = file;
  damaged.back() = static_cast<char>(~damaged.back());
  CHECK(pieces_of(damaged).contains("the compressed file is corrupt"));
  CHECK(pieces_of("VCS\1\3\0\1"s + plain).contains("compressed it in a way that Cairn does not know"));
}

}  // namespace
}  // namespace cairn::server::transfer
