#include "test/sim/harness/reply.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/assert.h"
#include "server/resp/reply_parser.h"

namespace cairn::sim {
namespace {
constexpr size_t kShownBytes = 40, kShownItems = 12;

std::string shown(std::string_view text, size_t most) {
  std::string out(text.substr(0, most));
  std::ranges::replace_if(
      out, [](char c) { return c < ' ' || c > '~'; }, '?');
  return text.size() > most ? fmt::format("{}...({})", out, text.size()) : out;
}
}  // namespace

std::string to_text(const Words& words) {
  std::string out;
  for (size_t i = 0; i < std::min(words.size(), 3 * kShownItems); ++i)
    out += (i == 0 ? "" : " ") + shown(words[i], kShownBytes);
  return words.size() > 3 * kShownItems ? fmt::format("{} ...({} words)", out, words.size()) : out;
}

Reply Reply::read(std::string_view& bytes) {
  server::ReplyHead head;
  CAIRN_ASSERT(server::read_reply_head(bytes, head) == server::ReplyState::kComplete);
  bytes.remove_prefix(head.bytes);
  if (head.type == '_' || (head.type != ':' && head.number < 0)) return {'_'};
  Reply reply{head.type, head.type == ':' ? head.number : 0, std::string(head.type == ':' ? "" : head.text)};
  for (uint64_t i = 0; i < head.children; ++i) reply.items.push_back(read(bytes));
  return reply;
}

std::string to_text(const Reply& reply) {
  if (reply.type == Reply::kLost) return "(the connection broke)";
  if (reply.nil()) return "nil";
  if (reply.type == ':') return std::to_string(reply.number);
  if (reply.error()) return "-" + shown(reply.text, 4 * kShownBytes);
  if (!std::string_view("*%~>").contains(reply.type)) return '"' + shown(reply.text, kShownBytes) + '"';
  std::string out = "[";
  for (size_t i = 0; i < std::min(reply.items.size(), kShownItems); ++i)
    out += (i == 0 ? "" : " ") + to_text(reply.items[i]);
  return out + (reply.items.size() > kShownItems ? fmt::format(" ...({})]", reply.items.size()) : "]");
}

}  // namespace cairn::sim
