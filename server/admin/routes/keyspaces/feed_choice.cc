#include "server/admin/routes/keyspaces/feed_choice.h"

#include <fmt/format.h>

#include "base/units.h"
#include "server/admin/replica_calls.h"
#include "server/call/outcome.h"
#include "server/cluster/planner/cluster_health.h"
#include "server/cluster/planner/feed_grants.h"
#include "server/cluster/planner/keyspace_grants.h"
#include "server/commands/events.h"
#include "server/commands/rows/feed.h"
#include "server/coordination/clients/admin_command_runner.h"
#include "server/node/node_admin.h"

namespace cairn::server {
namespace {
using nlohmann::json;

std::string name_of_keyspace(const Directory& directory, KeyspaceId id) {
  return is_default(id) ? "default" : directory.keyspace(id).name;
}

HealthReport::Feed feed_health(const NodeAdmin& node, KeyspaceId keyspace) {
  const std::vector<HealthReport::Feed>& all = node.health().feeds;
  const auto found =
      std::ranges::find(all, name_of_keyspace(node.directory(), keyspace), &HealthReport::Feed::keyspace);
  return found != all.end() ? *found : HealthReport::Feed();
}

// Applies a JSON patch to the feed: absent fields are kept, and null restores the default. Returns the encoded Feed, or
// a validation error.
std::variant<std::string, Problem> apply_json_patch_to_feed(const Feed& before, const json& wanted) {
  if (wanted.is_null()) return std::string();
  const auto text = [&](const char* field, std::string_view present, std::string_view usual) {
    if (!wanted.contains(field)) return std::string(before.is_on() ? present : usual);
    return wanted.at(field).is_null() ? std::string(usual) : wanted.at(field).get<std::string>();
  };
  const auto mistake = [](const char* field, std::string detail, std::string hint) {
    return Problem{.status = 400, .detail = std::move(detail), .hint = std::move(hint), .field = field};
  };
  const std::string stream = text("stream", before.stream, ""), prefix = text("prefix", before.prefix, "");
  const auto classes = parse_event_classes(text("events", event_classes_text(before.classes), "A"));
  const auto keep_ms = parse_duration_ms(text("keep", format_duration_ms(before.keep_ms), "1d"));
  if (stream.empty())
    return mistake("feed.stream", "the feed has no stream", "Name a key of another keyspace, such as feed:main.");
  if (!classes)
    return mistake("feed.events", "a letter is no class of events", "Use some of g$lshzxetd, or A for all.");
  if (!keep_ms) {
    return mistake("feed.keep", "feed.keep is no length of time",
                   "Write a whole number and one of the units s, m, h, d, w and y, such as 15d or 90m.");
  }
  const Feed feed{.keep_ms = *keep_ms, .classes = *classes, .stream = stream, .prefix = prefix};
  if (const auto wrong = check_feed_settings(feed)) return mistake(wrong->field.c_str(), wrong->text, "");
  return feed.encode();
}

// Guesses from a stream's first and last entries whether an application has written to it. A feed's stream begins with
// a gap entry, and ends with an event or a gap. The first entry alone proves nothing, because an application may reuse
// the stream of a former feed.
bool is_application_stream(std::string_view first_and_last) {
  constexpr std::string_view kOneEntry = "*1\r\n*2\r\n", kEventField = "\r\n$5\r\nevent\r\n";
  constexpr std::string_view kGapFields = "*4\r\n$5\r\nevent\r\n$3\r\ngap\r\n$6\r\nreason\r\n";
  if (!first_and_last.starts_with(kOneEntry)) return false;
  const std::string_view last = first_and_last.substr(first_and_last.rfind(kOneEntry));
  const bool ends_with_event = last.contains(kEventField) && last.contains("\r\n$3\r\nkey\r\n");
  return !last.contains(kGapFields) && !(ends_with_event && first_and_last.contains(kGapFields));
}

// `done` gets what is lost if a feed takes over this stream, or nothing. A feed leaves a key of another type alone.
void describe_stream_takeover_loss(NodeAdmin& node, const Feed& feed, const std::function<void(std::string)>& done) {
  constexpr size_t kReplyBytesMax = 64U << 10U;
  const std::string stream(feed.stream);
  const std::string effect = fmt::format("the feed deletes the entries of {} that are older than {}",
                                         sharding::quoted(stream), format_duration_ms(feed.keep_ms));
  const auto judge = [=](const Result<std::string>& replies) {
    if (!replies || (replies->starts_with('-') && !replies->starts_with("-WRONGTYPE")))
      return done(effect + ", and that key cannot be read now to see whether it has any");
    done(is_application_stream(*replies) ? "the stream has entries that no feed has written, and " + effect : "");
  };
  node.admin_commands().run_authorized_pipeline(
      0, {{"XRANGE", stream, "-", "+", "COUNT", "1"}, {"XREVRANGE", stream, "+", "-", "COUNT", "1"}}, kReplyBytesMax,
      judge);
}

void append_data_loss_warning(json& grant_json, const std::string& loss) {
  const json before = grant_json.value("loss", json());
  grant_json["loss"] = loss.empty() ? before : json(before.is_null() ? loss : before.get<std::string>() + "; " + loss);
}
}  // namespace

json feed_json(const NodeAdmin& node, KeyspaceId keyspace) {
  const Feed feed = Feed::decode(node.directory().feed(keyspace));
  if (!feed.is_on()) return nullptr;
  const HealthReport::Feed health = feed_health(node, keyspace);
  return {{"stream", feed.stream},
          {"keyspace", name_of_keyspace(node.directory(), feed.keyspace)},
          {"events", event_classes_text(feed.classes)},
          {"prefix", feed.prefix},
          {"keep", format_duration_ms(feed.keep_ms)},
          {"lag_ms", health.lag_ms},
          {"queue_bytes", health.bytes}};
}

void update_feed_settings(const AdminSources& sources, KeyspaceId keyspace, const json& wanted, bool dry_run,
                          const std::function<void(AdminDone)>& change_other_settings,
                          const std::function<AdminReply()>& answer, const AdminDone& done) {
  NodeAdmin& node = *sources.node;
  const Feed before = Feed::decode(node.directory().feed(keyspace));
  const auto chosen = apply_json_patch_to_feed(before, wanted);
  if (const auto* mistake = std::get_if<Problem>(&chosen)) return done(mistake->reply());
  const Request request{.kind = Request::Kind::kSetFeed, .slot = keyspace.value, .text = std::get<std::string>(chosen)};
  const Result<DirectoryChange> change = node.plan_request_without_applying(request);
  if (!change) {
    return done(
        Problem{.status = 409, .detail = change.error().message, .hint = "Nothing was changed.", .field = "feed"}
            .reply());
  }
  const bool has_other_stream = before.stream != Feed::decode(request.text).stream;
  const bool drops = before.is_on() && has_other_stream && feed_health(node, keyspace).lags;
  const AdminDone go_on = [=, &node, effect = change->events.front()](AdminReply rest) {
    if (rest.status != 200) return done(std::move(rest));
    if (dry_run) {
      json granted =
          json::parse(change_other_settings ? rest.body : grant_of("+" + effect + "\r\n", "/v1/keyspaces").body);
      append_data_loss_warning(granted, drops ? "the changes that wait for the stream are dropped" : "");
      const Feed feed = Feed::decode(request.text);
      if (!has_other_stream || feed.stream.empty()) return done(json_reply(granted));
      return describe_stream_takeover_loss(node, feed, [granted, done](const std::string& loss) mutable {
        append_data_loss_warning(granted, loss);
        done(json_reply(granted));
      });
    }
    node.submit_operator_request(request, false, [=, &node](const std::string& reply) {
      if (!reply.starts_with('+')) return done(grant_of(reply, "/v1/keyspaces"));
      node.await_prefix_rules([=, &node] {
        done(are_rules_applied_to_all_ranges(node.directory(), keyspace)
                 ? answer()
                 : refusal_of("-it is granted, but some ranges of the keyspace do not follow it yet", "/v1/jobs"));
      });
    });
  };
  change_other_settings ? change_other_settings(go_on) : go_on(json_reply(json::object()));
}

}  // namespace cairn::server
