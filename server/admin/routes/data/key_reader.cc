#include "server/admin/routes/data/key_reader.h"

#include <algorithm>
#include <array>

#include "base/text.h"
#include "server/admin/data_routes.h"
#include "server/admin/replica_calls.h"
#include "server/call/keyspace_choices.h"
#include "server/commands/generic/scan.h"
#include "server/coordination/clients/admin_command_runner.h"
#include "server/node/node_admin.h"
#include "server/resp/reply_limit.h"
#include "server/resp/reply_parser.h"
#include "sharding/slot.h"

namespace cairn::server {
namespace {

using nlohmann::json;

constexpr std::string_view kSeriesTypeName = "TSDB-TYPE", kDocumentTypeName = "ReJSON-RL",
                           kFilterTypeName = "MBbloom--";

std::string_view api_type_name_for(std::string_view type) {
  return type == kSeriesTypeName     ? "series"
         : type == kDocumentTypeName ? "json"
         : type == kFilterTypeName   ? "bloom"
                                     : type;
}

// Returns the command that gives the value's length. There is none for a deleted key, a JSON document or an unknown
// type.
std::optional<KeyReader::Command> length_command_of(const KeyDescription& key) {
  constexpr std::array<std::pair<std::string_view, std::string_view>, 8> kCommands{{{"string", "STRLEN"},
                                                                                    {"hash", "HLEN"},
                                                                                    {"list", "LLEN"},
                                                                                    {"set", "SCARD"},
                                                                                    {"zset", "ZCARD"},
                                                                                    {"stream", "XLEN"},
                                                                                    {kSeriesTypeName, "TS.INFO"},
                                                                                    {kFilterTypeName, "BF.CARD"}}};
  for (const auto& [type, command] : kCommands) {
    if (type == key.type) return KeyReader::Command{std::string(command), key.key};
  }
  return std::nullopt;
}

std::optional<uint64_t> nonnegative_integer_in_reply(const PartialReply& reply) {
  return reply.type == ':' && reply.number >= 0 ? std::optional(static_cast<uint64_t>(reply.number)) : std::nullopt;
}

json count_or_null(const std::optional<uint64_t>& count) { return count ? json(*count) : json(nullptr); }

}  // namespace

// The recursion is shallow, because the replies are those of the browser's own commands.
PartialReply PartialReply::consume_reply(std::string_view& bytes) {
  ReplyHead head;
  PartialReply reply;
  if (read_reply_head(bytes, head) != ReplyState::kComplete) {
    const size_t line_end = bytes.starts_with('$') ? bytes.find("\r\n") : std::string_view::npos;
    if (line_end != std::string_view::npos && parse_whole_text(bytes.substr(1, line_end - 1), reply.number)) {
      reply.type = '$';
      reply.text = bytes.substr(line_end + 2, static_cast<size_t>(reply.number));
    }
    reply.cut = true;
    bytes = {};
    return reply;
  }
  bytes.remove_prefix(head.bytes);
  reply.type = head.type;
  reply.number = head.number;
  reply.text = head.text;
  while (reply.items.size() < head.children && !reply.cut) {
    PartialReply item = consume_reply(bytes);
    reply.cut = item.cut;
    if (item.type != 0) reply.items.push_back(std::move(item));
  }
  return reply;
}

const PartialReply& PartialReply::operator[](size_t index) const {
  static const PartialReply kMissing;
  return index < items.size() ? items[index] : kMissing;
}

std::expected<std::shared_ptr<KeyReader>, Problem> KeyReader::open(const AdminSources& sources, CallPointer call,
                                                                   AdminDone done, std::string_view key) {
  if (auto refused = problem_if_token_required(sources, *call)) return std::unexpected(std::move(*refused));
  const Directory& directory = sources.node->directory();
  const auto named = directory.keyspace_named(call->body.at("keyspace").get<std::string>());
  if (!named || (!is_default(*named) && directory.keyspace(*named).number == 0))
    return std::unexpected(no_keyspace("keyspace"));
  return std::make_shared<KeyReader>(sources, std::move(call), std::move(done),
                                     sources.node->keyspace_choices().keyspace_of({.keyspace = *named}, key));
}

KeyReader::KeyReader(const AdminSources& sources, CallPointer call, AdminDone done, KeyspaceId keyspace)
    : sources_(sources),
      call_(std::move(call)),
      done_(std::move(done)),
      keyspace_(keyspace),
      name_(is_default(keyspace) ? "default" : sources.node->directory().keyspace(keyspace).name),
      database_(sources.node->directory().keyspace(keyspace).number) {}

Instant KeyReader::now() const { return sources_.node->now(); }

bool KeyReader::is_allowed_by_acl(const Command& command) const {
  return acl_rules_allow(sources_, *call_, keyspace_, {command});
}

bool KeyReader::check_acl_or_reply_forbidden(const Command& command) const {
  const auto refused = problem_if_acl_denies(sources_, *call_, keyspace_, {command});
  if (refused) fail(*refused);
  return !refused;
}

void KeyReader::run_commands(const std::vector<Command>& commands, std::function<void(const Replies&)> use) {
  if (commands.empty()) return use({});
  sources_.node->admin_commands().run_authorized_pipeline(
      database_, commands, kReplyBytesKept,
      [self = shared_from_this(), count = commands.size(), use = std::move(use)](const Result<std::string>& bytes) {
        // The number of a deleted keyspace may belong to another one by now.
        if (self->sources_.node->directory().keyspace_named(self->name_) != self->keyspace_)
          return self->fail(no_keyspace("keyspace"));
        if (!bytes) return self->fail({.status = 503, .detail = bytes.error().message});
        Replies replies;
        for (std::string_view rest = *bytes; replies.size() < count;) {
          PartialReply& reply = replies.emplace_back(PartialReply::consume_reply(rest));
          if (reply.type != '-' || reply.text.starts_with("WRONGTYPE")) continue;
          if (reply.text != kReplyTooLong && reply.text != kListingTooLong)
            return self->fail({.status = 503, .detail = std::string(reply.text)});
          reply.cut = true;
        }
        use(replies);
      });
}

void KeyReader::fetch_key_metadata(std::vector<std::string> keys,
                                   std::function<void(std::vector<KeyDescription>)> use) {
  std::vector<Command> commands;
  for (const std::string& key : keys)
    commands.insert(commands.end(), {{"TYPE", key}, {"PTTL", key}, {"MEMORY", "USAGE", key}});
  run_commands(commands,
               [self = shared_from_this(), keys = std::move(keys), use = std::move(use)](const Replies& replies) {
                 std::vector<KeyDescription> described;
                 for (size_t i = 0; i < keys.size(); ++i) {
                   described.push_back({.key = keys[i],
                                        .type = std::string(replies[3 * i].text),
                                        .ttl_ms = nonnegative_integer_in_reply(replies[3 * i + 1]),
                                        .bytes = nonnegative_integer_in_reply(replies[3 * i + 2]),
                                        .length = std::nullopt});
                 }
                 self->fetch_value_lengths(std::move(described), use);
               });
}

void KeyReader::fetch_value_lengths(std::vector<KeyDescription> keys,
                                    std::function<void(std::vector<KeyDescription>)> use) {
  std::vector<Command> commands;
  std::vector<size_t> asked;
  for (size_t i = 0; i < keys.size(); ++i) {
    auto command = length_command_of(keys[i]);
    if (!command) continue;
    commands.push_back(std::move(*command));
    asked.push_back(i);
  }
  run_commands(commands, [keys = std::move(keys), asked, use = std::move(use)](const Replies& replies) mutable {
    for (size_t i = 0; i < asked.size(); ++i) {
      const PartialReply& reply = replies[i];
      keys[asked[i]].length = nonnegative_integer_in_reply(reply[0].text == "totalSamples" ? reply[1] : reply);
    }
    use(std::move(keys));
  });
}

json KeyReader::key_metadata_json(const KeyDescription& key) const {
  const auto length_command = length_command_of(key);
  const auto range = sources_.node->directory().range_map().locate({keyspace_, sharding::key_slot(key.key)}, key.key);
  json out = {
      {"type", api_type_name_for(key.type)},
      {"ttl_ms", count_or_null(key.ttl_ms)},
      {"bytes", count_or_null(is_allowed_by_acl({"MEMORY", "USAGE", key.key}) ? key.bytes : std::nullopt)},
      {"length", count_or_null(length_command && is_allowed_by_acl(*length_command) ? key.length : std::nullopt)},
      {"range", range ? json(range->value) : json(nullptr)}};
  set_json_text_or_escaped(out, "key", key.key);
  return out;
}

void KeyReader::send_json_reply(json body) const {
  body["keyspace"] = name_;
  done_(json_reply(body));
}

std::expected<std::string, Problem> percent_decode_body_field(const RouteCall& call, const std::string& name) {
  std::string bytes;
  if (percent_decode(call.body.value(name, ""), false, bytes)) return bytes;
  return std::unexpected(Problem{.status = 400,
                                 .detail = name + " has a % without two hexadecimal digits behind it",
                                 .hint = "It is percent-encoded: write %25 for a percent sign.",
                                 .field = name});
}

std::expected<WantedKeys, Problem> WantedKeys::from_request_body(const RouteCall& call) {
  const auto prefix = percent_decode_body_field(call, "prefix"), pattern = percent_decode_body_field(call, "pattern");
  if (!prefix || !pattern) return std::unexpected((prefix ? pattern : prefix).error());
  if (!pattern->empty() && !prefix->empty())
    return std::unexpected(
        Problem{.status = 400, .detail = "give a prefix or a pattern, not both", .field = "pattern"});
  return WantedKeys{.prefix = pattern->empty() ? *prefix : pattern->substr(0, pattern->find_first_of("*?[\\")),
                    .pattern = *pattern,
                    .type = call.body.value("type", "")};
}

std::string WantedKeys::scan_pattern() const {
  if (!pattern.empty()) return pattern;
  std::string text;
  for (const char c : prefix) {
    if (std::string_view("*?[]\\").contains(c)) text += '\\';
    text += c;
  }
  return text + '*';
}

json scan_progress_fraction(const std::string& cursor) {
  uint64_t position = 0;
  if (!parse_whole_text(cursor, position) || position >= kScanCursorEnd) return nullptr;
  return static_cast<double>(position) / static_cast<double>(kScanCursorEnd);
}

std::string_view redis_type_name_for(std::string_view shown) {
  for (const std::string_view type : {kSeriesTypeName, kDocumentTypeName, kFilterTypeName}) {
    if (api_type_name_for(type) == shown) return type;
  }
  return shown;
}

Problem invalid_cursor_problem() {
  return {.status = 400,
          .detail = "no page of this request has such a cursor",
          .hint = "Send `next` of the page before, or no cursor for the first page.",
          .field = "cursor"};
}

}  // namespace cairn::server
