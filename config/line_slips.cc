#include "config/line_slips.h"

#include <algorithm>

#include "config/sources.h"

namespace cairn::config {
namespace {

constexpr size_t kNowhere = std::string_view::npos;
constexpr std::string_view kKeyLetters = "abcdefghijklmnopqrstuvwxyz0123456789_.";

// `text` begins with a quote. Two single quotes in a row stand for one.
bool has_closing_quote(std::string_view text) {
  const char quote = text.front();
  for (size_t at = 1; at < text.size(); ++at) {
    if (quote == '"' ? text[at] == '\\' : text.substr(at).starts_with("''")) {
      ++at;
    } else if (text[at] == quote) {
      return true;
    }
  }
  return false;
}

std::string_view comment_of(std::string_view line) {
  const size_t sign = line.starts_with('#') ? 0 : line.find(" #");
  const size_t begin = sign == kNowhere ? kNowhere : line.find_first_not_of("# ", sign);
  return begin == kNowhere ? "" : line.substr(begin);
}

// Returns the setting name at the end of `head`, a comment up to a colon, or an empty string. After a lost newline, a
// nested key follows the comment after its indentation, and a top-level key follows without a space.
std::string setting_name_at_comment_end(std::string_view head, const std::string& group, bool opens_block) {
  const size_t begin = head.find_last_not_of(kKeyLetters) + 1;
  const std::string word(head.substr(begin));
  if (head.substr(0, begin).ends_with("  ") && find_key(group + "." + word) != nullptr) return group + "." + word;
  if (find_key(word) != nullptr && word.contains('.')) return {};
  for (size_t at = std::max<size_t>(begin, 1); at < head.size(); ++at) {
    const std::string name(head.substr(at));
    if (std::string_view(" `'\"([{").contains(head[at - 1])) continue;
    if (find_key(name) != nullptr || (opens_block && is_group(name))) return name;
  }
  return {};
}

}  // namespace

ValueEnd classify_yaml_value_end(std::string_view written, std::string_view parsed) {
  while (written.starts_with('!') || written.starts_with('&'))  // a tag or an anchor
    written.remove_prefix(std::min(written.find_first_not_of(' ', written.find(' ')), written.size()));
  if (written.empty() || written.starts_with('|') || written.starts_with('>')) return ValueEnd::kInItsLine;
  if (written.starts_with('"') || written.starts_with('\''))
    return has_closing_quote(written) ? ValueEnd::kInItsLine : ValueEnd::kOpenQuote;
  return written.contains(parsed) ? ValueEnd::kInItsLine : ValueEnd::kContinued;
}

std::vector<KeyInComment> find_keys_swallowed_by_comments(const std::vector<std::string>& lines) {
  constexpr size_t kCommentBytesMax = 1024;  // Longer comments are not searched, which bounds the time.
  std::vector<KeyInComment> found;
  std::string group;
  for (size_t i = 0; i < lines.size(); ++i) {
    const std::string& line = lines[i];
    if (!line.empty() && kKeyLetters.contains(line.front())) group = line.substr(0, line.find(':'));
    const std::string_view comment = comment_of(line);
    if (comment.size() > kCommentBytesMax) continue;
    const bool opens_block = i + 1 < lines.size() && lines[i + 1].starts_with(' ');
    for (size_t colon = comment.find(':'); colon != kNowhere; colon = comment.find(':', colon + 1)) {
      if (colon + 1 < comment.size() && comment[colon + 1] != ' ') continue;
      if (std::string name = setting_name_at_comment_end(comment.substr(0, colon), group, opens_block); !name.empty())
        found.push_back({i, std::move(name)});
    }
  }
  return found;
}

}  // namespace cairn::config
