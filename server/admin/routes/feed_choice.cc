#include "server/admin/routes/feed_choice.h"

#include "server/admin/long_durations.h"
#include "server/admin/replica_calls.h"
#include "server/cluster/planner/cluster_health.h"
#include "server/cluster/planner/keyspace_grants.h"
#include "server/commands/events.h"
#include "server/commands/rows/feed.h"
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

// What `wanted` leaves out stays as it is, and null gives the default. The result is the encoded Feed, or the mistake.
std::variant<std::string, Problem> wanted_feed(const Feed& before, const json& wanted) {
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
  const auto keep_ms = parse_long_duration(text("keep", long_duration_text(before.keep_ms), "1d"));
  if (stream.empty())
    return mistake("feed.stream", "the feed has no stream", "Name a key of another keyspace, such as feed:main.");
  if (!classes)
    return mistake("feed.events", "a letter is no class of events", "Use some of g$lshzxetd, or A for all.");
  if (!keep_ms) {
    return mistake("feed.keep", "feed.keep is no length of time",
                   "Write a whole number and one of the units s, m, h, d, w and y, such as 15d or 90m.");
  }
  return Feed{.keep_ms = *keep_ms, .classes = *classes, .stream = stream, .prefix = prefix}.encode();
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
          {"keep", long_duration_text(feed.keep_ms)},
          {"lag_ms", health.lag_ms},
          {"queue_bytes", health.bytes}};
}

void change_feed(const AdminSources& sources, KeyspaceId keyspace, const json& wanted, bool dry_run,
                 const std::function<void(AdminDone)>& change_rest, const std::function<AdminReply()>& answer,
                 const AdminDone& done) {
  NodeAdmin& node = *sources.node;
  const Feed before = Feed::decode(node.directory().feed(keyspace));
  const auto chosen = wanted_feed(before, wanted);
  if (const auto* mistake = std::get_if<Problem>(&chosen)) return done(mistake->reply());
  const Request request{.kind = Request::Kind::kSetFeed, .slot = keyspace.value, .text = std::get<std::string>(chosen)};
  const Result<DirectoryChange> change = node.preview(request);
  if (!change) {
    return done(
        Problem{.status = 409, .detail = change.error().message, .hint = "Nothing was changed.", .field = "feed"}
            .reply());
  }
  const bool drops =
      before.is_on() && before.stream != Feed::decode(request.text).stream && feed_health(node, keyspace).lags;
  // The leader of an older build could not read the request, and below the level there is no feed to end.
  const bool sends = node.directory().level() >= kFeedsLevel;
  const AdminDone go_on = [=, &node, effect = change->events.front()](AdminReply rest) {
    if (rest.status != 200) return done(std::move(rest));
    if (dry_run) {
      json granted = json::parse(change_rest ? rest.body : grant_of("+" + effect + "\r\n", true, "/v1/keyspaces").body);
      std::string loss = granted.value("loss", json()).is_null() ? "" : granted.at("loss").get<std::string>();
      if (drops) loss += std::string(loss.empty() ? "" : "; ") + "the changes that wait for the stream are dropped";
      granted["loss"] = loss.empty() ? json() : json(loss);
      return done(json_reply(granted));
    }
    if (!sends) return done(answer());
    node.request(request, false, [=, &node](const std::string& reply) {
      if (!reply.starts_with('+')) return done(grant_of(reply, true, "/v1/keyspaces"));
      node.await_rules([=, &node] {
        done(fences_stand(node.directory(), keyspace)
                 ? answer()
                 : refusal_of("-it is granted, but some ranges of the keyspace do not follow it yet", "/v1/jobs"));
      });
    });
  };
  change_rest ? change_rest(go_on) : go_on(json_reply(json::object()));
}

}  // namespace cairn::server
