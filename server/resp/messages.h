// Whole commands and error replies as strings, for code that has no RespWriter at hand.
#pragma once

#include <initializer_list>
#include <span>
#include <string>
#include <string_view>

#include "server/resp/writer.h"

namespace cairn::server {

// Appends one command as a client sends it. Its arguments are `words`, followed by `more`.
inline void append_command(std::string& out, std::initializer_list<std::string_view> words,
                           std::span<const std::string> more = {}) {
  RespWriter writer(out, 2);
  writer.array(words.size() + more.size());
  for (const std::string_view word : words) writer.bulk(word);
  for (const std::string& word : more) writer.bulk(word);
}

// `text` begins with the error's code, as in "ERR no such key". Line breaks in it become spaces.
inline std::string error_reply(std::string_view text) {
  std::string reply;
  RespWriter(reply, 2).error(text);
  return reply;
}

// Returns the text of an error or a status reply, without its type byte and line end. Requires: `reply` is not empty.
inline std::string_view first_line_of(std::string_view reply) { return reply.substr(1, reply.find('\r') - 1); }

}  // namespace cairn::server
