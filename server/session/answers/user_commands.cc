// The subcommands of ACL.
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <openssl/rand.h>

#include <array>

#include "base/text.h"
#include "server/commands/acl/user_table.h"
#include "server/commands/info/command_info.h"
#include "server/commands/sorted_set/sorted_set_rows.h"
#include "server/resp/double_text.h"
#include "server/resp/number.h"
#include "server/session/connection_commands.h"
#include "server/session/shared/wording.h"
#include "server/session/users/access_guard.h"

namespace cairn::server {
namespace {

const acl::UserTable& acl_user_table_of(const ConnectionCall& call) { return *call.hub.users.table(); }

void write_words_as_bulk_strings(const acl::Words& words, RespWriter& reply) {
  for (const std::string& word : words) reply.bulk(word);
}

// The ACLs of Redis 7.0 have no database rules, so that field appears only if it restricts the user.
void write_acl_selector_fields(const acl::Selector& selector, size_t other_fields, RespWriter& reply) {
  if (other_fields == 0) reply.map(selector.databases() ? 4 : 3);
  write_words_as_bulk_strings({"commands", acl::join_with_spaces(selector.commands().to_rule_strings()), "keys",
                               acl::join_with_spaces(selector.key_rule_strings()), "channels",
                               acl::join_with_spaces(selector.channel_rule_strings())},
                              reply);
  if (selector.databases()) write_words_as_bulk_strings({"databases", selector.database_rule_string()}, reply);
}

void acl_getuser(const ConnectionCall& call) {
  const auto user = acl_user_table_of(call).find(call.argv[2]);
  RespWriter& reply = call.reply;
  if (user == nullptr) return reply.null();
  const acl::Words flags = user->acl_flag_names(node_passwords(call.sink)),
                   hashes = user->all_password_hashes(node_passwords(call.sink));
  reply.map(user->selectors.front().databases() ? 7 : 6);
  reply.bulk("flags");
  reply.set(flags.size());
  write_words_as_bulk_strings(flags, reply);
  reply.bulk("passwords");
  reply.array(hashes.size());
  write_words_as_bulk_strings(hashes, reply);
  write_acl_selector_fields(user->selectors.front(), 3, reply);
  reply.bulk("selectors");
  reply.array(user->selectors.size() - 1);
  for (const acl::Selector& selector : acl::Selectors(user->selectors).subspan(1))
    write_acl_selector_fields(selector, 0, reply);
}

void acl_list(const ConnectionCall& call) {
  call.reply.array(acl_user_table_of(call).users().size());
  for (const auto& [name, user] : acl_user_table_of(call).users())
    call.reply.bulk(
        fmt::format("user {} {}", name, acl::join_with_spaces(user->to_rule_strings(node_passwords(call.sink)))));
}

void acl_users(const ConnectionCall& call) {
  call.reply.array(acl_user_table_of(call).users().size());
  for (const auto& [name, user] : acl_user_table_of(call).users()) call.reply.bulk(name);
}

void acl_dryrun(const ConnectionCall& call) {
  const auto user = acl_user_table_of(call).find(call.argv[2]);
  if (user == nullptr) return call.reply.error(quoted_error("ERR User '", call.argv[2], "' not found"));
  const Invocation asked = look_up(call.argv.subspan(3));
  if (!asked.known()) return call.reply.error(quoted_error("ERR Command '", call.argv[3], "' not found"));
  if (!asked.has_arity()) return call.reply.error(wrong_arity_text(asked));
  const auto denial = guard_of(call.client, call.sink).find_denial(*user, asked, call.client.selected);
  if (!denial || denial->reason == acl::Denial::Reason::kUnknownIndex) return call.reply.ok();
  call.reply.bulk(denial->acl_dryrun_text(user->name));
}

void acl_cat(const ConnectionCall& call) {
  if (call.argv.size() > 3) return call.reply.error(odd_arguments("ACL", call.argv[1]));
  const std::vector<std::string_view> categories = acl_categories();
  const auto names =
      call.argv.size() == 2 ? acl::Words(categories.begin(), categories.end()) : commands_of_category(call.argv[2]);
  if (!names) return call.reply.error(quoted_error("ERR Unknown category '", call.argv[2]));
  call.reply.array(names->size());
  write_words_as_bulk_strings(*names, call.reply);
}

void acl_genpass(const ConnectionCall& call) {
  constexpr int64_t kBitsMax = 4096;
  int64_t bits = 256;
  if (call.argv.size() > 3) return call.reply.error(odd_arguments("ACL", call.argv[1]));
  if (call.argv.size() == 3 && !parse_integer(call.argv[2], bits)) return call.reply.error(kNotAnInteger);
  if (bits <= 0 || bits > kBitsMax) {
    return call.reply.error(
        "ERR ACL GENPASS argument must be the number of bits for the output password, a positive number up to 4096");
  }
  std::array<unsigned char, kBitsMax / 8> bytes{};
  if (RAND_bytes(bytes.data(), bytes.size()) != 1) return call.reply.error("ERR the system gives no random bytes");
  call.reply.bulk(to_hex(bytes).substr(0, static_cast<size_t>(bits + 3) / 4));
}

void acl_log(const ConnectionCall& call) {
  DenialLog& log = call.hub.users.log;
  int64_t most = 10;
  if (call.argv.size() > 3) return call.reply.error(odd_arguments("ACL", call.argv[1]));
  if (call.argv.size() == 3 && equals_ignoring_case(call.argv[2], "RESET")) {
    log.clear();
    return call.reply.ok();
  }
  if (call.argv.size() == 3 && !parse_integer(call.argv[2], most)) return call.reply.error(kNotAnInteger);
  const auto count = static_cast<size_t>(std::clamp<int64_t>(most, 0, std::ssize(log.entries())));
  const auto write_number = [&](std::string_view name, uint64_t number) {
    call.reply.bulk(name);
    call.reply.integer(static_cast<int64_t>(number));
  };
  const Instant now = call.sink.now();
  const auto wall_ms_at = [now, wall_us = call.sink.wall_us()](Instant at) {
    return (wall_us - (now - at) / kMicrosecond) / 1000;
  };
  call.reply.array(count);
  for (size_t i = 0; i < count; ++i) {
    const DenialLog::Entry& entry = log.entries()[i];
    call.reply.map(10);
    write_number("count", entry.count);
    write_words_as_bulk_strings({"reason", entry.reason, "context", entry.context, "object", entry.object, "username",
                                 entry.user, "age-seconds"},
                                call.reply);
    const uint64_t age_ms = (now - entry.at) / kMillisecond;
    write_double(call.reply, DoubleText(static_cast<double>(age_ms) / 1000).view());
    write_words_as_bulk_strings({"client-info", entry.client}, call.reply);
    write_number("entry-id", entry.id);
    write_number("timestamp-created", wall_ms_at(entry.first_at));
    write_number("timestamp-last-updated", wall_ms_at(entry.at));
  }
}

// `reply` is what the client gets in place of +OK. `may_allow_anonymous` says that the command plainly asks to let
// people in without a login.
void edit_user_table_and_reply(const ConnectionCall& call, UserStore::Edit edit, bool may_allow_anonymous,
                               std::shared_ptr<std::string> reply = nullptr) {
  UserStore* store = call.hub.users.store;
  if (store == nullptr) return call.reply.error(kLoadingError);
  call.answer_later([store, may_allow_anonymous, edit = std::move(edit), reply = std::move(reply)](ReplyDone done) {
    const auto answer = [reply, done = std::move(done)](std::string_view text) {
      done(reply == nullptr || text.starts_with('-') ? text : *reply);
    };
    store->edit_user_table(edit, answer, {.may_open = may_allow_anonymous});
  });
}

void acl_setuser(const ConnectionCall& call) {
  const auto is_nopass = [](std::string_view rule) { return equals_ignoring_case(rule, "NOPASS"); };
  const auto edit = [words = acl::Words(call.argv.begin() + 2, call.argv.end()),
                     role = call.client.login.user->role](acl::UserTable& table) {
    const std::vector<std::string_view> rules(words.begin() + 1, words.end());
    return table.set_user(words.front(), rules, role);
  };
  edit_user_table_and_reply(call, edit,
                            call.argv[2] != acl::kDefaultName || std::ranges::any_of(call.argv.subspan(3), is_nopass));
}

void acl_deluser(const ConnectionCall& call) {
  const auto reply = std::make_shared<std::string>();
  const auto edit = [names = acl::Words(call.argv.begin() + 2, call.argv.end()), role = call.client.login.user->role,
                     reply](acl::UserTable& table) -> Result<void> {
    size_t deleted = 0;
    for (const std::string& name : names) {
      CAIRN_TRY(const bool was_there, table.delete_user(name, role));
      deleted += was_there ? 1 : 0;
    }
    *reply = fmt::format(":{}\r\n", deleted);
    return {};
  };
  edit_user_table_and_reply(call, edit, true, reply);
}

constexpr auto kUserAnswers = std::to_array<ConnectionCommand>({
    {"ACL CAT", acl_cat},
    {"ACL DELUSER", acl_deluser},
    {"ACL DRYRUN", acl_dryrun},
    {"ACL GENPASS", acl_genpass},
    {"ACL GETUSER", acl_getuser},
    {"ACL LIST", acl_list},
    {"ACL LOG", acl_log},
    {"ACL SAVE", [](const ConnectionCall& call) { call.reply.ok(); }},
    {"ACL SETUSER", acl_setuser},
    {"ACL USERS", acl_users},
    {"ACL WHOAMI", [](const ConnectionCall& call) { call.reply.bulk(call.client.login.user->name); }},
});

}  // namespace

std::span<const ConnectionCommand> acl_command_handlers() { return kUserAnswers; }

}  // namespace cairn::server
