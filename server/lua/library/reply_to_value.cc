#include <algorithm>
#include <charconv>

#include "server/lua/library/libraries.h"
#include "server/lua/library/replies.h"
#include "server/resp/reply_parser.h"

namespace cairn::server::lua {
namespace {
// Replaces the value at the top by {name = value}.
void wrap_top_in_table_field(lua_State* state, const char* name) {
  lua_createtable(state, 0, 1);
  lua_insert(state, -2);
  lua_setfield(state, -2, name);
}

void push_next_reply(lua_State* state, std::string_view& rest, int depth);

void push_resp_aggregate_as_table(lua_State* state, const ReplyHead& head, std::string_view& rest, int depth) {
  const auto count = static_cast<int>(std::min(static_cast<size_t>(head.number), rest.size()));
  const bool keyed = head.type == '%' || head.type == '~';
  lua_createtable(state, keyed ? 0 : count, 0);
  for (int i = 1; i <= count; ++i) {
    push_next_reply(state, rest, depth + 1);
    if (head.type == '%') push_next_reply(state, rest, depth + 1);
    if (head.type == '~') lua_pushboolean(state, 1);
    keyed ? lua_rawset(state, -3) : lua_rawseti(state, -2, i);
  }
  if (keyed) wrap_top_in_table_field(state, head.type == '%' ? "map" : "set");
}

void push_next_reply(lua_State* state, std::string_view& rest, int depth) {
  spend(kStepsPerElement);
  ReplyHead head;
  if (read_reply_head(rest, head) != ReplyState::kComplete || depth > kNestingMax || !lua_checkstack(state, 4)) {
    raise_redis_error(state, "the reply of the command cannot be read");
  }
  rest.remove_prefix(head.bytes);
  if (head.type == '_') return lua_pushnil(state);
  if (head.type == ':') return lua_pushnumber(state, static_cast<double>(head.number));
  if (head.number < 0) return lua_pushboolean(state, 0);
  switch (head.type) {
    case '$': return push_text(state, head.text);
    case '#': return lua_pushboolean(state, head.text == "t");
    case '+':
    case '(':
      push_text(state, head.text);
      return wrap_top_in_table_field(state, head.type == '+' ? "ok" : "big_number");
    case '-':
    case '!':
      push_error_table(state, head.text);
      lua_pushboolean(state, 1);
      return lua_setfield(state, -2, "ignore_error_stats_update");  // scripts can see this field of Redis
    case ',': {
      double number = 0;
      std::from_chars(head.text.data(), head.text.data() + head.text.size(), number);
      lua_pushnumber(state, number);
      return wrap_top_in_table_field(state, "double");
    }
    case '=':
      lua_newtable(state);
      set_text_field(state, "string", head.text.substr(std::min<size_t>(4, head.text.size())));
      set_text_field(state, "format", head.text.substr(0, 3));
      return wrap_top_in_table_field(state, "verbatim_string");
    case '|':  // scripts do not see attributes
      for (uint64_t i = 1; i < head.children; ++i) {
        push_next_reply(state, rest, depth + 1);
        lua_pop(state, 1);
      }
      return push_next_reply(state, rest, depth + 1);
    default: return push_resp_aggregate_as_table(state, head, rest, depth);
  }
}
}  // namespace

void push_reply(lua_State* state, std::string_view reply) { push_next_reply(state, reply, 0); }

void push_error_table(lua_State* state, std::string_view line) {
  spend(line.size());
  line = until_nul(line);
  const size_t blank = line.find(' ');
  const bool has_code = blank != std::string_view::npos;
  std::string_view message = has_code ? line.substr(blank + 1) : line;
  message.remove_prefix(std::min(message.find_first_not_of("\r\n"), message.size()));
  message = message.substr(0, message.find_last_not_of("\r\n") + 1);
  push_text(state, Text(has_code ? line.substr(0, blank) : "ERR").append(" ").append(message));
  wrap_top_in_table_field(state, "err");
}

}  // namespace cairn::server::lua
