// string.find, match, gmatch and gsub.
#include <algorithm>

#include "server/lua/library/libraries.h"
#include "server/lua/library/pattern.h"
#include "server/lua/vm/characters.h"

namespace cairn::server::lua {
namespace {
// In Lua 5.1 a pattern ends at its first NUL.
std::string_view charge_and_cut_pattern_at_nul(std::string_view text) {
  spend(2 * kStepsPerCall + text.size() / 2);
  return until_nul(text);
}

bool strip_caret_anchor(std::string_view& pattern) {
  const bool anchored = pattern.starts_with('^');
  pattern.remove_prefix(anchored);
  return anchored;
}

size_t find_literal_substring(std::string_view subject, std::string_view wanted, size_t from) {
  if (wanted.empty()) return from;
  while (subject.size() - from >= wanted.size()) {
    const size_t at = std::min(subject.find(wanted[0], from), subject.size());
    spend(4 + (at - from + wanted.size()) / (4 * kCopiedBytesPerStep));
    if (at == subject.size()) break;
    if (subject.substr(at).starts_with(wanted)) return at;
    from = at + 1;
  }
  return std::string_view::npos;
}

int push_match_start_and_end(lua_State* state, size_t start, size_t end) {
  lua_pushinteger(state, static_cast<lua_Integer>(start + 1));
  lua_pushinteger(state, static_cast<lua_Integer>(end));
  return 2;
}

int find_or_match_pattern(lua_State* state, bool with_range) {
  const std::string_view subject = string_argument_or_raise(state, 1), wanted = string_argument_or_raise(state, 2);
  const auto length = static_cast<lua_Integer>(subject.size());
  const lua_Integer position = luaL_optinteger(state, 3, 1);
  auto start = static_cast<size_t>(std::clamp<lua_Integer>(position < 0 ? position + length : position - 1, 0, length));
  std::string_view pattern = charge_and_cut_pattern_at_nul(wanted);
  if (with_range && (lua_toboolean(state, 4) || pattern.find_first_of("^$*+?.([%-") == std::string_view::npos)) {
    const size_t at = find_literal_substring(subject, wanted, start);
    if (at != std::string_view::npos) return push_match_start_and_end(state, at, at + wanted.size());
  } else {
    const size_t last_start = strip_caret_anchor(pattern) ? start : subject.size();
    for (Matcher matcher(state, subject, pattern); start <= last_start; ++start) {
      const auto end = matcher.match_at(start);
      if (!end) continue;
      if (!with_range) return matcher.push_captures();
      push_match_start_and_end(state, start, *end);
      return 2 + (matcher.has_captures() ? matcher.push_captures() : 0);
    }
  }
  lua_pushnil(state);
  return 1;
}

int string_find(lua_State* state) { return find_or_match_pattern(state, true); }
int string_match(lua_State* state) { return find_or_match_pattern(state, false); }

// The upvalues are the subject, the pattern and where to continue.
int gmatch_iterator(lua_State* state) {
  const std::string_view subject = string_at_stack_index(state, lua_upvalueindex(1));
  Matcher matcher(state, subject, charge_and_cut_pattern_at_nul(string_at_stack_index(state, lua_upvalueindex(2))));
  for (auto start = static_cast<size_t>(lua_tointeger(state, lua_upvalueindex(3))); start <= subject.size(); ++start) {
    const auto end = matcher.match_at(start);
    if (!end) continue;
    lua_pushinteger(state, static_cast<lua_Integer>(std::max(*end, start + 1)));
    lua_replace(state, lua_upvalueindex(3));
    return matcher.push_captures();
  }
  return 0;
}

int string_gmatch(lua_State* state) {
  spend(kStepsPerCall);
  string_argument_or_raise(state, 1);
  string_argument_or_raise(state, 2);
  lua_settop(state, 2);
  lua_pushinteger(state, 0);
  lua_pushcclosure(state, gmatch_iterator, 3);
  return 1;
}

void expand_gsub_replacement(lua_State* state, Matcher& matcher, std::string_view matched, Text& out) {
  const std::string_view text = string_at_stack_index(state, 3);
  for (size_t i = 0; i < text.size(); ++i) {
    spend(2);
    const bool escaped = text[i] == '%';
    i += escaped;
    const char c = i < text.size() ? text[i] : '\0';
    if (!escaped || !is_digit(c)) {
      out += c;
    } else if (c == '0') {
      out.append(matched);
    } else {
      matcher.push_capture(static_cast<size_t>(c - '1'));
      out.append(string_at_stack_index(state, -1));
      lua_pop(state, 1);
    }
  }
}

void append_replacement(lua_State* state, Matcher& matcher, std::string_view matched, Text& out) {
  spend(kStepsPerElement);
  if (lua_isstring(state, 3)) return expand_gsub_replacement(state, matcher, matched, out);
  spend(2 * kStepsPerCall);
  if (lua_istable(state, 3)) {
    matcher.push_capture(0);
    lua_gettable(state, 3);
  } else {
    lua_pushvalue(state, 3);
    lua_call(state, matcher.push_captures(), 1);
  }
  const bool replaces = lua_toboolean(state, -1);
  if (replaces && !lua_isstring(state, -1)) {
    luaL_error(state, "invalid replacement value (a %s)", luaL_typename(state, -1));
  }
  out.append(replaces ? string_at_stack_index(state, -1) : matched);
  lua_pop(state, 1);
}

int string_gsub(lua_State* state) {
  const std::string_view subject = string_argument_or_raise(state, 1);
  std::string_view pattern = charge_and_cut_pattern_at_nul(string_argument_or_raise(state, 2));
  const int count_max = luaL_optint(state, 4, subject.size() + 1);
  if (!lua_isstring(state, 3) && !lua_istable(state, 3) && !lua_isfunction(state, 3)) {
    raise_bad_argument(state, 3, "string/function/table expected");
  }
  const bool anchored = strip_caret_anchor(pattern);
  Matcher matcher(state, subject, pattern);
  Text out;
  size_t copied = 0;
  int count = 0;
  for (size_t at = 0; at <= subject.size() && count < count_max;) {
    const auto end = matcher.match_at(at);
    if (end) {
      ++count;
      out.append(subject.substr(copied, at - copied));
      append_replacement(state, matcher, subject.substr(at, *end - at), out);
      copied = *end;
    }
    if (anchored) break;
    at = std::max(at + 1, end.value_or(0));
  }
  push_text(state, out.append(subject.substr(copied)));
  lua_pushinteger(state, count);
  return 2;
}
}  // namespace

void add_pattern_functions(lua_State* state) {
  add_functions_to_top_table(state, {{"find", string_find},
                                     {"gfind", string_gmatch},
                                     {"gmatch", string_gmatch},
                                     {"gsub", string_gsub},
                                     {"match", string_match}});
}

}  // namespace cairn::server::lua
