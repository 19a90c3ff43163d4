// The input is lines: rules of ACL SETUSER, an empty line, and a command. Nothing crashes, and a user is the same one
// after printing and parsing, and after the row. The whole input is a row too.
#include <algorithm>
#include <ranges>

#include "server/commands/acl/authorize.h"
#include "server/commands/acl/user_table.h"
#include "test/fuzz/check.h"

namespace cairn::server::acl {
namespace {

using fuzz::check;

std::string verdict(const User& user, Argv command) {
  const auto denial =
      command.empty() ? std::nullopt : find_command_acl_denial(user.selectors, look_up(command), AccessContext(1));
  return denial ? denial->acl_dryrun_text("u") : "";
}

void check_input(std::string_view input) {
  UserTable damaged = UserTable::decode(input);
  if (input.empty()) damaged.next_version();  // The version 0 is never stored.
  check(UserTable::decode(damaged.encode()).encode() == damaged.encode(), "a row changes when it is stored again");
  std::vector<std::string_view> lines;
  for (const auto line : std::views::split(input, '\n')) lines.emplace_back(line.begin(), line.end());
  const auto gap = std::ranges::find(lines, "");
  const Argv rules(lines.begin(), gap), command(gap == lines.end() ? gap : gap + 1, lines.end());
  UserTable table;
  table.next_version();
  if (!table.set_user("u", rules, Role::kNone)) return check(table.find("u") == nullptr, "a refusal makes a user");
  const UserTable::Pointer user = table.find("u"), stored = UserTable::decode(table.encode()).find("u");
  const Words words = user->to_rule_strings({});
  const std::vector<std::string_view> printed(words.begin(), words.end());
  check(table.set_user("again", printed, Role::kNone).has_value(), "printed rules are refused");
  for (const UserTable::Pointer& other : {stored, table.find("again")}) {
    check(other != nullptr && other->to_rule_strings({}) == words, "a user does not come back");
    check(verdict(*other, command) == verdict(*user, command), "a user who has come back has other rights");
  }
}

}  // namespace
}  // namespace cairn::server::acl

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  cairn::server::acl::check_input({reinterpret_cast<const char*>(data), size});
  return 0;
}
