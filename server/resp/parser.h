// Incremental parser of what clients send (Redis serialization protocol specification, "Sending commands" and
// "Inline commands"; quoting rules of redis-cli).
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "config/settings/clients.h"
#include "server/resp/long_command.h"

namespace cairn::server {

// Sizes in bytes. The defaults are those of Redis 7.0 where it has them.
struct ParserLimits {
  size_t inline_bytes_max = 64 * 1024;         // also of a "*N" or "$N" line
  int64_t arguments_max = 1024 * 1024;         // above: protocol error
  int64_t bulk_bytes_max = 512 * 1024 * 1024;  // above: protocol error
  // On the wire; above: the command is skipped, the connection lives on.
  size_t command_bytes_max = config::kDefaultCommandBytesMax;
  size_t value_bytes_max = config::kDefaultValueBytesMax;  // of one argument; above: likewise
  // Arguments that have come before the end of their command: they are taken out of the input, see long_command().
  size_t long_arguments = 1024;
  int64_t unauthenticated_arguments_max = 10;          // above: protocol error
  int64_t unauthenticated_bulk_bytes_max = 16 * 1024;  // above: protocol error
};

enum class ParseStatus : uint8_t {
  kNeedMore,       // the input ends inside a command, or is empty
  kCommand,        // argv() holds a command of at least one argument
  kTooLarge,       // a command above command_bytes_max begins here; its remaining bytes are skipped by later calls
  kValueTooLarge,  // the same with an argument above value_bytes_max
  kProtocolError,  // error() says why; the parser must not be used again
};

// Keeps its place between calls as offsets from the start of the unfinished command, so the caller may move
// its buffer. The result does not depend on where the input was cut.
//
// Thread safety: none. Ownership: none of the input; argv() points into it, or into the parser for inline and long
// commands. The arguments of a long command are taken out of the input while it arrives.
class RequestParser {
 public:
  explicit RequestParser(const ParserLimits& limits);

  struct Step {
    ParseStatus status;
    size_t consumed;  // bytes at the front of `input` that the caller drops before the next call (after using
                      // argv())
  };
  // `input`: every byte received and not yet consumed.
  Step next(std::string_view input);

  // Reads a command of the usual kind, which is all there, and keeps no state. `word(index, bytes)` gets its words.
  // The result is its length, or 0: only next() can tell what the input begins with, whatever words were shown.
  template <class Word>
  static size_t read_usual(std::string_view input, Word word);

  // Whether read_usual() may be used in place of next(): no command has begun, and no limit is so low that a usual
  // command could reach it.
  bool takes_usual() const { return arguments_left_ < 0 && at_ == 0 && authenticated_ && usual_fits_; }
  // Does what next() does, for a command that read_usual() has read. Requires: takes_usual().
  void adopt(std::span<const std::string_view> words) { argv_.assign(words.begin(), words.end()); }

  // Valid after kCommand until the next call, while the input stays where it is.
  std::span<const std::string_view> argv() const { return long_ ? long_->argv() : argv_; }
  // After kCommand, if it is a long one.
  const std::shared_ptr<LongCommand>& long_command() const { return long_; }
  // The caller has used the command, and drops what was consumed. Until then next() tells the same command again.
  void done() {
    if (complete_ > 0) reset();
  }
  // After kProtocolError: "ERR Protocol error: ...".
  std::string_view error() const { return error_; }
  // Bytes of the unfinished command, as far as its announced lengths tell.
  size_t announced() const {
    if (skipping_ || complete_ > 0) return 0;
    return taken_ + at_ + (bulk_length_ < 0 ? 0 : static_cast<size_t>(bulk_length_) + 2);
  }
  size_t taken() const { return taken_; }  // bytes of the unfinished command that are not in the input any more
  // The unfinished command is not wanted: what is left of it is skipped like that of a too large one. Requires:
  // announced() > 0, and the input still begins with what is left of it.
  void skip();
  // Before authentication the smaller limits apply.
  void set_authenticated(bool authenticated) { authenticated_ = authenticated; }

 private:
  struct Argument {
    size_t offset;
    size_t length;
  };
  enum class Line : uint8_t { kDone, kNeedMore, kTooLong, kInvalid };

  static constexpr size_t kUsualWordsMax = 99, kUsualBytesMax = 9999;  // the latter of one word
  static const char* read_usual_number(const char* at, const char* end, char type, size_t& number);
  Step read_any(std::string_view input);
  // Reads the number between `at` and the next line end. On kDone `at` is behind the line end.
  Line read_number(std::string_view in, size_t& at, int64_t& value) const;
  Step parse_inline(std::string_view in, size_t base);
  bool split_inline(std::string_view line);
  // Checks one "$N" line at `at`. Sets `bulk_length_` on kDone; fills error_ on kInvalid.
  Line read_bulk_header(std::string_view in, size_t& at);
  Step fail(std::string_view reason);
  void take_arguments(std::string_view in);
  void reset();

  ParserLimits limits_;
  bool usual_fits_;
  bool authenticated_ = true;
  bool skipping_ = false;        // inside a command that is too large
  size_t skip_bytes_ = 0;        // of the argument being skipped
  int64_t arguments_left_ = -1;  // -1: the "*N" line was not read yet
  int64_t bulk_length_ = -1;     // -1: the "$N" line was not read yet
  size_t at_ = 0;                // offset from the start of the command of what is read next
  size_t taken_ = 0;             // bytes of the command that earlier calls have consumed
  size_t complete_ = 0;          // of a long command that was told: what the caller has to consume of the input
  std::shared_ptr<LongCommand> long_;
  std::vector<Argument> arguments_;
  std::vector<std::string_view> argv_;
  std::string inline_bytes_;
  std::string error_;
};

// The line of a number with up to four digits. Null: there is none.
inline const char* RequestParser::read_usual_number(const char* at, const char* end, char type, size_t& number) {
  constexpr std::ptrdiff_t kShortestRest = 7;  // of a command that has a word to come: "$1\r\nx\r\n"
  if (end - at < kShortestRest || *at != type) return nullptr;
  const auto digit = [at](size_t i) { return static_cast<size_t>(static_cast<unsigned char>(at[i])) - '0'; };
  number = digit(1);
  if (number - 1 > 8) return nullptr;
  size_t i = 2;
  for (; i < 5 && digit(i) <= 9; ++i) number = number * 10 + digit(i);
  return at[i] == '\r' ? at + i + 2 : nullptr;
}

template <class Word>
size_t RequestParser::read_usual(std::string_view input, Word word) {
  const char* const end = input.data() + input.size();
  size_t words = 0;
  const char* at = read_usual_number(input.data(), end, '*', words);
  if (at == nullptr || words > kUsualWordsMax) return 0;
  for (size_t i = 0; i < words; ++i) {
    size_t length = 0;
    at = read_usual_number(at, end, '$', length);
    if (at == nullptr || static_cast<size_t>(end - at) < length + 2) return 0;
    word(i, std::string_view(at, length));
    at += length + 2;
  }
  return static_cast<size_t>(at - input.data());
}

}  // namespace cairn::server
