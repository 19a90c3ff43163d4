// The patterns of Lua 5.1 (reference manual, 5.4.1), by backtracking that spends steps and has a bounded depth.
#pragma once

#include <array>
#include <cstddef>
#include <optional>
#include <string_view>

#include "server/lua/vm/stack.h"

namespace cairn::server::lua {

// Owns neither text. A malformed pattern raises an error of Lua when the matching reaches the fault.
class Matcher {
 public:
  // `pattern` comes without its anchor '^'.
  Matcher(lua_State* state, std::string_view subject, std::string_view pattern)
      : state_(state), subject_(subject), pattern_(pattern) {}

  // Where the match that begins at `start` ends.
  std::optional<size_t> match_at(size_t start);

  // Whether the last match has explicit captures. Without any, the whole match counts as the first capture.
  bool has_captures() const { return count_ > 0; }
  void push_capture(size_t number);
  int push_captures();

 private:
  static constexpr size_t kNoMatch = ~size_t{0};
  static constexpr size_t kOpen = ~size_t{0}, kPosition = kOpen - 1;  // Special values of a capture's length.
  struct Capture {
    size_t start;
    size_t length;
  };

  [[noreturn]] void raise_pattern_error(std::string_view message) const;

  // `subject_pos` is a place in the subject, `pattern_pos` one in the pattern. They return the end of the match, or
  // kNoMatch.
  size_t match_remaining_pattern(size_t subject_pos, size_t pattern_pos);
  size_t match_with_depth_limit(size_t at, size_t item);
  size_t open_capture_and_match(size_t at, size_t item);
  size_t close_capture_and_match(size_t at, size_t item);
  size_t match_longest(size_t at, size_t item, size_t item_end);
  size_t match_shortest(size_t at, size_t item, size_t item_end);
  // Each of these matches one pattern item, and returns where that match ends in the subject.
  size_t match_balanced_pair(size_t at, size_t item);
  size_t match_back_reference(size_t at, char digit);

  char pattern_at(size_t item) const { return item < pattern_.size() ? pattern_[item] : '\0'; }
  size_t find_character_class_end(size_t item);
  bool is_in_character_class(char c, size_t item, size_t item_end) const;
  bool matches_one(size_t at, size_t item, size_t item_end) const {
    return at < subject_.size() && is_in_character_class(subject_[at], item, item_end);
  }

  lua_State* state_;
  std::string_view subject_;
  std::string_view pattern_;
  std::string_view whole_;
  int depth_ = 0;
  size_t count_ = 0;
  std::array<Capture, LUA_MAXCAPTURES> captures_;
};

}  // namespace cairn::server::lua
