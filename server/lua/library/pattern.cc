#include "server/lua/library/pattern.h"

#include <algorithm>

#include "base/codec.h"
#include "server/lua/vm/characters.h"

namespace cairn::server::lua {
namespace {
constexpr int kBacktrackingDepthMax = 1000;

// Whether `c` matches the escape "%" + `name`, such as %d.
bool escape_class_matches(char name, char c) {
  bool has = false;
  switch (to_lower(name)) {
    case 'a': has = is_letter(c); break;
    case 'c': has = static_cast<unsigned char>(c) < ' ' || c == 127; break;
    case 'd': has = is_digit(c); break;
    case 'l': has = is_lower(c); break;
    case 'p': has = c > ' ' && c < 127 && !is_letter(c) && !is_digit(c); break;
    case 's': has = is_space(c); break;
    case 'u': has = is_upper(c); break;
    case 'w': has = is_letter(c) || is_digit(c); break;
    case 'x': has = hex_digit(c) >= 0; break;
    case 'z': has = c == '\0'; break;
    default: return name == c;
  }
  return has != is_upper(name);
}

// Whether `c` is in a character set. `set` is the text between the brackets.
bool bracket_set_matches(std::string_view set, char c) {
  const bool negated = set[0] == '^';
  const auto code = [](char byte) { return static_cast<unsigned char>(byte); };
  for (size_t i = negated; i < set.size(); ++i) {
    bool has = set[i] == c;
    if (set[i] == '%') {
      has = escape_class_matches(++i < set.size() ? set[i] : ']', c);
    } else if (i + 2 < set.size() && set[i + 1] == '-') {
      has = code(set[i]) <= code(c) && code(c) <= code(set[i + 2]);
      i += 2;
    }
    if (has) return !negated;
  }
  return negated;
}
}  // namespace

std::optional<size_t> Matcher::match_at(size_t start) {
  count_ = 0;
  const size_t end = match_remaining_pattern(start, 0);
  if (end == kNoMatch) return std::nullopt;
  whole_ = subject_.substr(start, end - start);
  return end;
}

void Matcher::push_capture(size_t number) {
  if (number == 0 && count_ == 0) return push_text(state_, whole_);
  if (number >= count_) raise_pattern_error("invalid capture index");
  const auto [start, length] = captures_[number];
  if (length == kOpen) raise_pattern_error("unfinished capture");
  if (length == kPosition) return lua_pushinteger(state_, static_cast<lua_Integer>(start + 1));
  push_text(state_, subject_.substr(start, length));
}

int Matcher::push_captures() {
  const size_t count = std::max<size_t>(count_, 1);
  luaL_checkstack(state_, static_cast<int>(count), "too many captures");
  for (size_t i = 0; i < count; ++i) push_capture(i);
  return static_cast<int>(count);
}

void Matcher::raise_pattern_error(std::string_view message) const {
  spend(800 * static_cast<uint64_t>(depth_));  // Charges for unwinding the C++ stack.
  raise_error_with_location(state_, message);
}

size_t Matcher::match_remaining_pattern(size_t subject_pos, size_t pattern_pos) {
  while (subject_pos != kNoMatch && pattern_pos < pattern_.size()) {
    spend(3);
    const char first = pattern_[pattern_pos], second = pattern_at(pattern_pos + 1);
    if (first == '(') return open_capture_and_match(subject_pos, pattern_pos + 1);
    if (first == ')') return close_capture_and_match(subject_pos, pattern_pos + 1);
    if (first == '$' && pattern_pos + 1 == pattern_.size())
      return subject_pos == subject_.size() ? subject_pos : kNoMatch;
    if (first == '%' && second == 'b') {
      subject_pos = match_balanced_pair(subject_pos, pattern_pos + 2);
      pattern_pos += 4;
    } else if (first == '%' && is_digit(second)) {
      subject_pos = match_back_reference(subject_pos, second);
      pattern_pos += 2;
    } else if (first == '%' && second == 'f') {
      pattern_pos += 2;
      if (pattern_at(pattern_pos) != '[') raise_pattern_error("missing '[' after '%f' in pattern");
      const size_t end = find_character_class_end(pattern_pos);
      if (is_in_character_class(subject_pos > 0 ? subject_[subject_pos - 1] : '\0', pattern_pos, end)) return kNoMatch;
      if (!is_in_character_class(subject_pos < subject_.size() ? subject_[subject_pos] : '\0', pattern_pos, end))
        return kNoMatch;
      pattern_pos = end;
    } else {
      const size_t end = find_character_class_end(pattern_pos);
      const char repetition = pattern_at(end);
      if (repetition == '*') return match_longest(subject_pos, pattern_pos, end);
      if (repetition == '-') return match_shortest(subject_pos, pattern_pos, end);
      const bool matches = matches_one(subject_pos, pattern_pos, end);
      if (repetition == '+') return matches ? match_longest(subject_pos + 1, pattern_pos, end) : kNoMatch;
      if (repetition == '?') {
        if (const size_t with = matches ? match_with_depth_limit(subject_pos + 1, end + 1) : kNoMatch; with != kNoMatch)
          return with;
        pattern_pos = end + 1;
      } else {
        subject_pos = matches ? subject_pos + 1 : kNoMatch;
        pattern_pos = end;
      }
    }
  }
  return subject_pos;
}

size_t Matcher::match_with_depth_limit(size_t at, size_t item) {
  if (++depth_ > kBacktrackingDepthMax) raise_pattern_error("pattern too complex");
  const size_t end = match_remaining_pattern(at, item);
  --depth_;
  return end;
}

size_t Matcher::open_capture_and_match(size_t at, size_t item) {
  if (count_ == captures_.size()) raise_pattern_error("too many captures");
  const bool position = pattern_at(item) == ')';
  captures_[count_++] = {at, position ? kPosition : kOpen};
  const size_t end = match_with_depth_limit(at, item + position);
  if (end == kNoMatch) --count_;
  return end;
}

size_t Matcher::close_capture_and_match(size_t at, size_t item) {
  for (size_t i = count_; i-- > 0;) {
    if (captures_[i].length != kOpen) continue;
    captures_[i].length = at - captures_[i].start;
    const size_t end = match_with_depth_limit(at, item);
    if (end == kNoMatch) captures_[i].length = kOpen;
    return end;
  }
  raise_pattern_error("invalid pattern capture");
}

size_t Matcher::match_longest(size_t at, size_t item, size_t item_end) {
  size_t stop = at;
  while (matches_one(stop, item, item_end)) ++stop;
  for (;; --stop) {
    const size_t end = match_with_depth_limit(stop, item_end + 1);
    if (end != kNoMatch || stop == at) return end;
  }
}

size_t Matcher::match_shortest(size_t at, size_t item, size_t item_end) {
  for (;; ++at) {
    const size_t end = match_with_depth_limit(at, item_end + 1);
    if (end != kNoMatch || !matches_one(at, item, item_end)) return end;
  }
}

size_t Matcher::match_balanced_pair(size_t at, size_t item) {
  if (item + 2 > pattern_.size()) raise_pattern_error("unbalanced pattern");
  const char opener = pattern_[item], closer = pattern_[item + 1];
  if (at == subject_.size() || subject_[at] != opener) return kNoMatch;
  for (size_t open = 1; ++at < subject_.size();) {
    spend(1);
    if (subject_[at] != closer) {
      open += subject_[at] == opener;
    } else if (--open == 0) {
      return at + 1;
    }
  }
  return kNoMatch;
}

size_t Matcher::match_back_reference(size_t at, char digit) {
  const auto number = static_cast<size_t>(digit - '1');
  if (number >= count_ || captures_[number].length == kOpen) raise_pattern_error("invalid capture index");
  const auto [start, length] = captures_[number];
  if (length == kPosition) return kNoMatch;
  spend_on_copy(length);
  return subject_.substr(at).starts_with(subject_.substr(start, length)) ? at + length : kNoMatch;
}

size_t Matcher::find_character_class_end(size_t item) {
  if (pattern_[item] == '%') {
    if (item + 1 == pattern_.size()) raise_pattern_error("malformed pattern (ends with '%')");
    return item + 2;
  }
  if (pattern_[item] != '[') return item + 1;
  // The first member of a set may be ']'.
  for (size_t i = item + 1 + (pattern_at(item + 1) == '^'); i < pattern_.size();) {
    i += pattern_[i] == '%' ? 2 : 1;
    if (pattern_at(i) != ']') continue;
    spend(i - item);
    return i + 1;
  }
  raise_pattern_error("malformed pattern (missing ']')");
}

bool Matcher::is_in_character_class(char c, size_t item, size_t item_end) const {
  spend(item_end - item);
  switch (pattern_[item]) {
    case '.': return true;
    case '%': return escape_class_matches(pattern_[item + 1], c);
    case '[': return bracket_set_matches(pattern_.substr(item + 1, item_end - item - 2), c);
    default: return pattern_[item] == c;
  }
}

}  // namespace cairn::server::lua
