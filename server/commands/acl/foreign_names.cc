#include "server/commands/acl/foreign_names.h"

#include <algorithm>
#include <ranges>

#include "server/commands/info/refusals.h"

namespace cairn::server::acl {
namespace {

// The commands that find_refusal() knows are not repeated here.
constexpr std::string_view kForeignNames =
    // Redis 8.8 and Valkey 9.1. HOTKEYS stays, because stored rules may name any subcommand of it.
    "@array arcount ardel ardelrange arget argetrange argrep arinfo arinsert arlastitems arlen armget armset arnext "
    "arop arring arscan arseek arset client|capa client|import-source cluster|cancelslotmigrations cluster|flushslot "
    "cluster|getslotmigrations cluster|migrateslots cluster|migration cluster|slot-stats cluster|syncslots commandlog "
    "hotkeys increx script|show trimslots vadd vcard vdim vemb vgetattr vinfo vismember vlinks vrandmember vrange vrem "
    "vsetattr vsim xcfgset xidmprecord "
    // The modules that come with them.
    "@cms @cuckoo @tdigest @topk bf.debug ft._aliasaddifnx ft._aliasdelifx ft._alterifnx ft._createifnx ft._debug "
    "ft._dropifx ft._dropindexifx ft.add ft.del ft.get ft.mget ft.synadd";

// Cairn has no command of these modules, so a slip in such a name cannot leave a real command allowed.
constexpr std::string_view kForeignPrefixes = "_ft. cf. cms. search. tdigest. timeseries. topk.";

template <class Predicate>
bool any_word_satisfies(std::string_view list, Predicate predicate) {
  return std::ranges::any_of(std::views::split(list, ' '),
                             [&](const auto word) { return predicate(std::string_view(word.begin(), word.end())); });
}

}  // namespace

bool is_unimplemented_command_name(std::string_view name) {
  const size_t bar = name.find('|');
  const std::string_view command = name.substr(0, bar);
  const std::string_view subcommand = bar == std::string_view::npos ? "" : name.substr(bar + 1);
  // A selector is stored as words with blanks between them, and is printed in parentheses.
  const auto is_plain = [](char c) { return c > ' ' && c != '(' && c != ')'; };
  if (!std::ranges::all_of(name, is_plain) || (bar != std::string_view::npos && subcommand.empty())) return false;
  return find_refusal(command) || find_refusal(command, subcommand) ||
         any_word_satisfies(kForeignNames, [&](std::string_view known) { return known == name || known == command; }) ||
         any_word_satisfies(kForeignPrefixes, [&](std::string_view prefix) { return command.starts_with(prefix); });
}

}  // namespace cairn::server::acl
