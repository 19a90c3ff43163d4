#include "server/backup/credentials.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>

#include "base/ascii.h"
#include "base/text.h"

namespace cairn::server::backup {
namespace {

// A line ends with LF, CRLF or CR.
std::string_view take_credentials_line(std::string_view& text) {
  const std::string_view line = text.substr(0, text.find_first_of("\r\n"));
  text.remove_prefix(line.size());
  text.remove_prefix(text.starts_with("\r\n") ? 2 : std::min<size_t>(text.size(), 1));
  return line;
}

// Returns the position behind the closing quote if the line has a quoted value, and otherwise 0.
size_t end_of_quoted_value(std::string_view line) {
  const size_t delimiter = line.find_first_of("=:#;[");
  if (delimiter == std::string_view::npos || (line[delimiter] != '=' && line[delimiter] != ':')) return 0;
  const size_t open = line.find_first_not_of(" \t", delimiter + 1);
  if (open == std::string_view::npos || (line[open] != '"' && line[open] != '\'')) return 0;
  const size_t close = line.find(line[open], open + 1);
  return close == std::string_view::npos ? 0 : close + 1;
}

// People quote values as in a shell or in YAML. Kept as a part of the secret, the quotes would only give a wrong
// signature, which does not show the cause.
std::string_view without_quotes(std::string_view text) {
  const bool is_quoted =
      text.size() >= 2 && text.front() == text.back() && (text.front() == '"' || text.front() == '\'');
  return is_quoted ? text.substr(1, text.size() - 2) : text;
}

// ~/.aws/config writes [profile NAME]. If that were not understood, the store would get the keys of [default].
std::string_view section_name(std::string_view heading) {
  constexpr std::string_view kProfile = "profile ";
  heading = trimmed(heading.substr(1, heading.size() - 2));
  return without_quotes(heading.starts_with(kProfile) ? trimmed(heading.substr(kProfile.size())) : heading);
}

// A comment begins with # or ; at the start of a line, or behind a blank, a heading or a quoted value.
std::string_view without_comment(std::string_view line) {
  const size_t start = end_of_quoted_value(line);
  for (size_t at = line.find_first_of("#;", start); at != std::string_view::npos;
       at = line.find_first_of("#;", at + 1)) {
    const bool ends_heading = at > 0 && line.starts_with('[') && line[at - 1] == ']';
    if (at == start || line[at - 1] == ' ' || line[at - 1] == '\t' || ends_heading) return trimmed(line.substr(0, at));
  }
  return line;
}

void set_login_field(BucketLogin& login, std::string_view name, std::string_view value) {
  if (name == "aws_access_key_id") login.key_id = value;
  if (name == "aws_secret_access_key") login.secret = value;
  if (name == "aws_session_token") login.token = value;
  if (name == "region") login.region = value;
  if (name == "addressing_style") login.addressing_style = value;
}

}  // namespace

Result<BucketLogin> parse_bucket_login(std::string_view store, std::string_view text) {
  const auto mistake = [](std::string why) { return Error{ErrorCode::kInvalidArgument, std::move(why)}; };
  std::map<std::string_view, BucketLogin> sections;
  std::string_view section = "default";
  for (size_t number = 1; !text.empty(); ++number) {
    const std::string_view line = without_comment(trimmed(take_credentials_line(text)));
    if (line.empty()) continue;
    const size_t delimiter = line.find_first_of("=:");
    if (line.starts_with('[') && line.ends_with(']')) {
      section = section_name(line);
      sections.try_emplace(section);
    } else if (line.starts_with('[') || delimiter == std::string_view::npos) {
      return mistake(fmt::format("line {} is no [heading], no name = value and no comment", number));
    } else {
      set_login_field(sections[section], ascii_lower(trimmed(line.substr(0, delimiter))),
                      without_quotes(trimmed(line.substr(delimiter + 1))));
    }
  }
  const bool has_own = sections.contains(store);
  const BucketLogin& login = sections[has_own ? store : "default"];
  if (login.addressing_style != "path" && login.addressing_style != "virtual" && login.addressing_style != "auto")
    return mistake("addressing_style is path, virtual or auto");
  if (!login.key_id.empty() && !login.secret.empty()) return login;
  return mistake(fmt::format("it has no aws_access_key_id and aws_secret_access_key under [{}]{}", store,
                             has_own ? "" : " or [default]"));
}

}  // namespace cairn::server::backup
