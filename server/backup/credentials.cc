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

// A comment begins with # or ; at the start of a line, or behind a blank or a heading.
std::string_view without_comment(std::string_view line) {
  for (size_t at = line.find_first_of("#;"); at != std::string_view::npos; at = line.find_first_of("#;", at + 1)) {
    const bool ends_heading = at > 0 && line.starts_with('[') && line[at - 1] == ']';
    if (at == 0 || line[at - 1] == ' ' || line[at - 1] == '\t' || ends_heading) return trimmed(line.substr(0, at));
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
      section = trimmed(line.substr(1, line.size() - 2));
      sections.try_emplace(section);
    } else if (line.starts_with('[') || delimiter == std::string_view::npos) {
      return mistake(fmt::format("line {} is no [heading], no name = value and no comment", number));
    } else {
      set_login_field(sections[section], ascii_lower(trimmed(line.substr(0, delimiter))),
                      trimmed(line.substr(delimiter + 1)));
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
