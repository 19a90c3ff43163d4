#include "server/commands/acl/acl_file.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <map>

#include "base/ascii.h"
#include "server/resp/parser.h"

namespace cairn::server::acl {
namespace {
constexpr std::string_view kBlanks = " \t\r\n\v\f";
constexpr std::string_view kStrangeLine = "it begins neither with `user` nor with a directive of Redis";

Error line_error(size_t number, std::string_view why) { return rule_error(fmt::format("line {}: {}", number, why)); }

std::vector<std::string_view> lines_of_file(std::string_view text) {
  std::vector<std::string_view> lines;
  while (!text.empty()) {
    // Skips a byte order mark, which concatenated files may have on any line.
    if (text.starts_with("\xef\xbb\xbf")) text.remove_prefix(3);
    const size_t end = std::min(text.find_first_of("\r\n"), text.size());
    lines.push_back(text.substr(0, end));
    text.remove_prefix(std::min(text.size(), end + (text.substr(end).starts_with("\r\n") ? 2 : 1)));
  }
  return lines;
}

Words without_comment(Words words) {
  if (!words.empty() && words.front().starts_with('#')) return {};
  if (words.size() > 2) words.erase(std::find(words.begin() + 2, words.end(), "#"), words.end());
  return words;
}

// Redis reads quotes in its configuration, and takes them literally in an ACL file. But no rule begins with one.
Result<Words> split_user_line(size_t number, std::string_view line, bool in_configuration) {
  Words plain = without_comment(split_at_blanks(line));
  const auto is_quoted = [](const std::string& word) { return word.starts_with('"') || word.starts_with('\''); };
  if (!in_configuration && std::ranges::none_of(plain, is_quoted)) return plain;
  for (const std::string_view part : {line, line.substr(0, line.find(" # "))}) {  // A comment may have a lone quote.
    ParserLimits limits;
    limits.inline_bytes_max = UserTable::kBytesMax;
    RequestParser parser(limits);
    const std::string input = " " + std::string(part) + "\n";
    if (parser.next(input).status == ParseStatus::kCommand)
      return without_comment(Words(parser.argv().begin(), parser.argv().end()));
  }
  return line_error(number, "its quotes are unbalanced");
}

// A misspelt `user`, or the rest of a wrapped line, must not pass for a directive of Redis.
bool looks_like_redis_conf_directive(const Words& words) {
  const std::string name = ascii_lower(words.front());
  if (name.front() == '-' || name.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789-_.") != std::string::npos)
    return false;
  if (name.contains("pass") || name.contains("auth")) return name != "nopass" && name != "resetpass";
  constexpr auto kRuleWords = std::to_array<std::string_view>(
      {"nopass", "allkeys", "allchannels", "allcommands", "nocommands", "resetkeys", "resetchannels", "~*", "&*"});
  const auto is_rule = [&](const std::string& word) {
    const bool of_command = word.size() > 1 && (word[0] == '+' || word[0] == '-') && (word[1] == '@' || word[1] >= 'A');
    return word.starts_with('>') || of_command || std::ranges::count(kRuleWords, word) != 0;
  };
  if (name == "loadmodule" || name == "acl-pubsub-default") return words.size() > 1;
  const bool like_user = name == "usr" || name == "users" || std::ranges::is_permutation(name, std::string("user"));
  return words.size() > 1 && !like_user && name != "on" && name != "off" && std::ranges::none_of(words, is_rule);
}

// A file without any of these is an ACL file, in which every line names a user.
bool is_common_redis_conf_directive(std::string_view name) {
  constexpr auto kUsual = std::to_array<std::string_view>(
      {"acl-pubsub-default", "aclfile",     "appendonly", "bind",    "cluster-enabled", "daemonize", "databases",
       "dbfilename",         "dir",         "include",    "logfile", "loglevel",        "maxmemory", "port",
       "protected-mode",     "requirepass", "save",       "timeout", "tls-port",        "unixsocket"});
  return std::ranges::count(kUsual, name) != 0;
}

std::string_view skipped_directive_warning(std::string_view name) {
  if (name == "requirepass") return "requirepass is not imported: it is a key of each node's configuration";
  if (name == "aclfile") return "the aclfile is not read: import that file";
  return name == "include" ? "the included file is not read" : "";
}

// The text of ACL SETUSER quotes the rule, which may be a password or a part of one.
std::string redacted_rule_error(std::string message) {
  constexpr std::string_view kQuoting = "ERR Error in ACL SETUSER modifier '";
  const size_t end = message.rfind("': ");
  if (!message.starts_with(kQuoting) || end == std::string::npos || end < kQuoting.size())
    return message.starts_with("ERR ") ? message.substr(4) : message;
  const std::string rule = message.substr(kQuoting.size(), end - kQuoting.size());
  const bool secret = rule.find_first_of("><#!\"'") != std::string::npos;
  return fmt::format("{}: {}", secret ? "a rule with a password" : "the rule '" + rule + "'", message.substr(end + 3));
}
}  // namespace

Words split_at_blanks(std::string_view text) {
  Words words;
  for (size_t at = text.find_first_not_of(kBlanks); at != std::string_view::npos;) {
    const size_t end = text.find_first_of(kBlanks, at);
    words.emplace_back(text.substr(at, end - at));
    at = text.find_first_not_of(kBlanks, end);
  }
  return words;
}

Result<void> apply_acl_rules_to_user(UserTable& table, std::string_view name, const Words& rules) {
  const std::vector<std::string_view> views(rules.begin(), rules.end());
  if (const Result<void> set = table.set_user(name, views, Role::kAdmin); !set)
    return rule_error(redacted_rule_error(set.error().message));
  return {};
}

Result<AclFile> AclFile::parse(std::string_view text) {
  if (text.contains('\0')) return rule_error("the file has zero bytes: it is no text, or UTF-16. Save it as UTF-8");
  const std::vector<std::string_view> all = lines_of_file(text);
  AclFile file;
  std::vector<size_t> of_users;
  size_t first_other = 0;
  bool is_configuration = false, all_channels = false;
  for (size_t number = 1; number <= all.size(); ++number) {
    const Words words = without_comment(split_at_blanks(all[number - 1]));
    if (words.empty()) continue;
    const std::string name = ascii_lower(words.front());
    if (name == "user") {
      of_users.push_back(number);
      continue;
    }
    if (!looks_like_redis_conf_directive(words)) return line_error(number, kStrangeLine);
    is_configuration = is_configuration || is_common_redis_conf_directive(name);
    if (first_other == 0) first_other = number;
    if (name == "acl-pubsub-default") all_channels = ascii_lower(words[1]).contains("allchannels");
    if (const std::string_view note = skipped_directive_warning(name); !note.empty())
      file.notes.push_back(fmt::format("line {}: {}", number, note));
  }
  if (first_other != 0 && !is_configuration) return line_error(first_other, kStrangeLine);
  std::map<std::string, size_t> seen;
  for (const size_t number : of_users) {
    CAIRN_TRY(const Words words, split_user_line(number, all[number - 1], is_configuration));
    if (words.size() < 2 || words[1].empty()) return line_error(number, "`user` needs a name");
    if (const auto [first, is_new] = seen.emplace(words[1], number); !is_new)
      return line_error(number, fmt::format("the user '{}' is in line {} already", words[1], first->second));
    Words rules{"reset", all_channels ? "allchannels" : "resetchannels"};
    rules.insert(rules.end(), words.begin() + 2, words.end());
    file.lines.push_back({number, words[1], std::move(rules)});
  }
  if (!file.lines.empty()) return file;
  std::string why = "the file has no line that begins with `user`";
  for (const std::string& note : file.notes) why += "; " + note;
  return rule_error(why);
}

Result<void> AclFile::apply_to(UserTable& table) const {
  for (const Line& line : lines) {
    if (const Result<void> applied = apply_acl_rules_to_user(table, line.user, line.rules); !applied)
      return line_error(line.number, applied.error().message);
  }
  return {};
}

}  // namespace cairn::server::acl
