#include "server/lua/vm/compiler.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "server/lua/vm/characters.h"

namespace cairn::server::lua {
namespace {
// This also keeps the '=' of a long bracket far from the number at which Lua's lexer overflows (CVE-2025-46819).
constexpr uint64_t kCompileStepsMax = 50'000'000;
constexpr uint64_t kStepsPerToken = 16;
constexpr uint64_t kStepsPerChunk = 500;
constexpr size_t kBlockDepthMax = 256;  // Lua's parser gives up at 200

// Reads a text as Lua's lexer will, to learn what compiling it costs.
class Survey {
 public:
  explicit Survey(std::string_view text) : text_(text) {
    // A leading space keeps Lua from loading bytecode, which becomes a syntax error.
    if (text.starts_with(LUA_SIGNATURE[0])) rewritten_ = " ";
    while (at_ < text_.size() && steps_ <= kCompileStepsMax) read_token();
    if (!rewritten_.empty()) rewritten_.append(text_.substr(copied_));
  }

  uint64_t steps() const { return steps_; }
  std::string_view text() const { return rewritten_.empty() ? text_ : rewritten_; }

 private:
  struct Block {
    uint64_t jumps = 0;
    uint64_t functions = 0;  // The number of enclosing functions.
  };

  char peek(size_t ahead) const { return at_ + ahead < text_.size() ? text_[at_ + ahead] : '\0'; }

  void read_token() {
    const char first = text_[at_];
    if (is_space(first)) {
      ++at_;
    } else if (first == '-' && peek(1) == '-') {
      at_ += 2;
      if (read_long_bracket()) return;
      while (at_ < text_.size() && text_[at_] != '\n' && text_[at_] != '\r') ++at_;
    } else {
      steps_ += kStepsPerToken;
      if (first == '"' || first == '\'') return read_quoted(first);
      if (is_name_part(first)) return read_word();
      if (!read_long_bracket()) ++at_;
    }
  }

  void read_quoted(char quote) {
    for (++at_; at_ < text_.size() && text_[at_] != quote; ++at_) at_ += text_[at_] == '\\';
    ++at_;
  }

  void read_word() {
    const size_t start = at_;
    while (is_name_part(peek(0))) ++at_;
    const std::string_view word = text_.substr(start, at_ - start);
    Block& block = blocks_.back();
    if (word == "and" || word == "or" || word == "elseif") {
      steps_ += block.jumps++;  // the compiler walks along a list of jumps to add one
    } else if (word == "break") {
      steps_ += breaks_++;
    } else if (word == "function" || word == "do" || word == "if") {
      if (blocks_.size() < kBlockDepthMax) blocks_.push_back({.functions = block.functions + (word == "function")});
    } else if (word == "end") {
      if (blocks_.size() > 1) blocks_.pop_back();
    } else if (word == "local") {
      block.jumps = std::min(block.jumps, elseifs_);  // no expression continues across a statement
    } else if (block.functions > 3) {
      steps_ += 50 * block.functions;  // a name is looked for among the locals of every function around it
    }
    elseifs_ += word == "elseif";
  }

  bool read_long_bracket() {
    if (peek(0) != '[') return false;
    size_t level = 0;
    while (peek(1 + level) == '=') ++level;
    if (peek(1 + level) != '[') return false;
    const size_t start = at_, inside = at_ + level + 2;
    for (at_ = text_.find(']', inside); at_ != std::string_view::npos; at_ = text_.find(']', at_ + 1)) {
      size_t closing_level = 0;
      while (peek(1 + closing_level) == '=') ++closing_level;
      if (closing_level != level || peek(1 + level) != ']') continue;
      const std::string_view contents = text_.substr(inside, at_ - inside);
      at_ += level + 2;
      if (level == 0 && contents.contains("[[")) raise_level(start, contents);
      return true;
    }
    at_ = text_.size();
    return true;
  }

  // Debian's Lua refuses "[[" inside of "[[ ]]" and Redis' does not. Inside of "[=[ ]=]" both take it.
  void raise_level(size_t start, std::string_view contents) {
    size_t level = 0, run = 0;
    for (const char c : contents) level = std::max(level, run = c == '=' ? run + 1 : 0);
    rewritten_.append(text_.substr(copied_, start - copied_));
    rewritten_.append("[").append(level + 1, '=').append("[").append(contents);
    rewritten_.append("]").append(level + 1, '=').append("]");
    copied_ = at_;
  }

  std::string_view text_;
  size_t at_ = 0;
  uint64_t steps_ = 0;
  uint64_t breaks_ = 0;
  uint64_t elseifs_ = 0;
  std::vector<Block> blocks_{1};
  Text rewritten_;
  size_t copied_ = 0;  // This many bytes of `text_` have been copied into `rewritten_`.
};

bool push_too_complex_error(lua_State* state) {
  push_text(state, "the text is too long or too complex to compile");
  return false;
}
}  // namespace

bool compile_and_push_chunk(lua_State* state, std::string_view text, const char* chunk_name) {
  const uint64_t reading_steps = kStepsPerChunk + 2 * text.size();
  if (reading_steps > kCompileStepsMax) return push_too_complex_error(state);
  spend(reading_steps);
  const Survey survey(text);
  if (reading_steps + survey.steps() > kCompileStepsMax) return push_too_complex_error(state);
  spend(survey.steps());

  const uint64_t free_steps = std::exchange(meter.allocation_steps_free, UINT64_MAX);  // Compiling was charged above.
  // The parser does not keep the collector away from the name of the chunk (CVE-2025-49844).
  lua_gc(state, LUA_GCSTOP, 0);
  const int status = luaL_loadbuffer(state, survey.text().data(), survey.text().size(), chunk_name);
  lua_gc(state, LUA_GCRESTART, 0);
  meter.allocation_steps_free = free_steps;
  if (status < 0) lua_pop(state, 1);  // After a C++ exception, the top slot is a leftover and no error value.
  rethrow_halt_after_pcall(status);
  // A syntax error is also charged for unwinding the parser's stack.
  if (status != 0) spend(10 * kStepsPerChunk + std::min<uint64_t>(20 * survey.steps(), 200'000));
  return status == 0;
}

}  // namespace cairn::server::lua
