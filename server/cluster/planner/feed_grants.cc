#include "server/cluster/planner/feed_grants.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/checksum.h"
#include "server/cluster/state/retention_rules.h"
#include "server/commands/events.h"
#include "server/commands/rows/feed.h"

namespace cairn::server {
namespace {
constexpr size_t kEndedFeedsMax = 4;

std::string keyspace_name(const Directory& directory, KeyspaceId id) {
  return is_default(id) ? "default" : directory.keyspace(id).name;
}

bool has_eviction(const SizeLimit& limit) {
  return limit.max_bytes != 0 && limit.policy != EvictionPolicy::kNoEviction;
}

// Returns the name of a keyspace whose change feed writes to a stream in `keyspace` and passes `test`, or an empty
// string.
std::string name_of_keyspace_feeding_into(
    const Directory& directory, KeyspaceId keyspace,
    const std::function<bool(KeyspaceId source, std::string_view stream)>& test = {}) {
  for (const auto& [source, bytes] : directory.feeds()) {
    const Feed feed = Feed::decode(bytes);
    if (feed.is_on() && feed.keyspace == keyspace && (!test || test(source, feed.stream)))
      return keyspace_name(directory, source);
  }
  return {};
}

uint64_t cluster_history_id(const ClusterRecord& cluster) { return hash64(cluster.uuid, cluster.given_up.size()); }

// Versions are based on the wall clock, so they keep rising even if a recovery has rolled the system range back.
uint64_t next_feed_version(const PlannerFacts& facts) {
  uint64_t version = facts.wall_ms;
  for (const auto& [id, bytes] : facts.directory->feeds()) version = std::max(version, Feed::decode(bytes).version);
  return version + 1;
}

// Returns the keyspace in which a client without SELECT finds the stream's key, or nothing while a matching prefix rule
// is not active yet.
std::optional<KeyspaceId> keyspace_of_stream(const Directory& directory, std::string_view stream) {
  KeyspaceId found;
  size_t longest = 0;
  for (const auto& [id, record] : directory.keyspaces()) {
    for (const PrefixRule& rule : record.rules) {
      if (!stream.starts_with(rule.prefix)) continue;
      if (!rule.active()) return std::nullopt;
      if (rule.prefix.size() <= longest) continue;
      longest = rule.prefix.size();
      found = id;
    }
  }
  return found;
}

// Returns the list Feed::ended with the feed `before` appended. A few earlier feeds stay in the list, because their end
// may not have been written to their streams yet.
std::string append_to_ended_feeds(const Feed& before) {
  if (!before.is_on()) return std::string(before.ended);
  std::vector<EndedFeed> all = EndedFeed::decode_all(before.ended);
  if (all.size() == kEndedFeedsMax) all.erase(all.begin());
  all.push_back({before.id, before.keyspace, before.stream});
  std::string bytes;
  for (const EndedFeed& feed : all) feed.encode(bytes);
  return bytes;
}

// If a restore asks for the feed, `restore` is the number of its fence. Otherwise it is 0.
std::string check_feed_allowed(const Directory& directory, KeyspaceId source, const Feed& feed, uint64_t restore) {
  if (const auto mistake = check_feed_settings(feed)) return mistake->text;
  if (consensus::is_convergent(source)) return "a feed needs one leader: the consensus quorum and sites have no events";
  if (has_retention(source)) return "a keyspace with a retention has no feed, because its samples go without an event";
  if (const uint64_t fence = directory.import_of(source); fence != 0 && fence != restore)
    return "a keyspace that follows an import or a restore cannot get a feed";
  if (const std::string other = name_of_keyspace_feeding_into(directory, source); !other.empty())
    return fmt::format("this keyspace has the stream of the feed of {}, so it cannot have a feed", other);
  const std::string place = fmt::format("the stream {} would lie in keyspace {}", sharding::quoted(feed.stream),
                                        keyspace_name(directory, feed.keyspace));
  if (feed.keyspace == source) return place + " itself; create another keyspace with a prefix of the stream";
  if (consensus::is_convergent(feed.keyspace)) return place + ", which is eventually consistent";
  if (has_eviction(directory.keyspace(feed.keyspace).limit)) return place + ", which evicts";
  if (Feed::decode(directory.feed(feed.keyspace)).is_on()) return place + ", which has a feed";
  const auto is_taken = [&](KeyspaceId other, std::string_view key) { return other != source && key == feed.stream; };
  const std::string rival = name_of_keyspace_feeding_into(directory, feed.keyspace, is_taken);
  return rival.empty() ? "" : fmt::format("the feed of {} has the stream {}", rival, sharding::quoted(feed.stream));
}
}  // namespace

std::optional<KeyspaceMistake> check_feed_settings(const Feed& feed) {
  constexpr uint32_t kNoChanges = kOnKeyspaceChannel | kOnEventChannel | kNewKeyEvent | kKeyMissEvent;
  if (std::max(feed.stream.size(), feed.prefix.size()) > kFeedNameBytesMax) {
    return KeyspaceMistake{feed.stream.size() > kFeedNameBytesMax ? "feed.stream" : "feed.prefix",
                           fmt::format("the stream and the prefix of a feed have at most {} bytes", kFeedNameBytesMax)};
  }
  if (feed.classes == 0 || (feed.classes & kNoChanges) != 0) {
    return KeyspaceMistake{
        "feed.events", "the events of a feed are some of the classes g$lshzxetd, or A for all; K, E, m and n are none"};
  }
  if (feed.keep_ms < kKeptMsMin || feed.keep_ms > kKeptMsMax)
    return KeyspaceMistake{"feed.keep", "a feed keeps its entries for 1s to 100y"};
  return std::nullopt;
}

Result<DirectoryChange> plan_feed_request(const Request& request, const PlannerFacts& facts) {
  const auto refuse = [](std::string why) { return Error{ErrorCode::kInvalidArgument, std::move(why)}; };
  const Directory& directory = *facts.directory;
  const KeyspaceId id{static_cast<uint32_t>(request.slot)};
  if (!directory.keyspaces().contains(id)) return Error{ErrorCode::kNotFound, "the keyspace was deleted"};
  const Feed before = Feed::decode(directory.feed(id));
  Feed feed = Feed::decode(request.text);
  const std::string ended = append_to_ended_feeds(before);
  DirectoryChange change;
  if (feed.stream.empty()) {
    change.events = {fmt::format("keyspace {} has no feed", keyspace_name(directory, id))};
    if (before.is_on()) change.feeds[id] = Feed{.version = next_feed_version(facts), .ended = ended}.encode();
    return change;
  }
  if (id == kCursorKeyspace) return refuse("this keyspace holds no keys of clients");
  const auto keyspace = keyspace_of_stream(directory, feed.stream);
  if (!keyspace) return refuse("a rule for the prefix of the stream is not active yet");
  feed.keyspace = *keyspace;
  if (std::string why = check_feed_allowed(directory, id, feed, request.serial); !why.empty())
    return refuse(std::move(why));
  const bool goes_on = before.is_on() && before.stream == feed.stream;
  feed.version = next_feed_version(facts);
  feed.id = goes_on ? before.id : feed.version;
  feed.history = goes_on ? before.history : cluster_history_id(*directory.cluster());
  feed.ended = goes_on ? before.ended : ended;
  change.feeds[id] = feed.encode();
  change.events = {fmt::format("the changes of keyspace {} go to the stream {} in keyspace {}",
                               keyspace_name(directory, id), sharding::quoted(feed.stream),
                               keyspace_name(directory, feed.keyspace))};
  return change;
}

void restart_feeds_after_data_loss(const PlannerFacts& facts, DirectoryChange& change) {
  const uint64_t history = cluster_history_id(*facts.directory->cluster());
  for (const auto& [id, bytes] : facts.directory->feeds()) {
    Feed feed = Feed::decode(bytes);
    if (!feed.is_on() || std::exchange(feed.history, history) == history) continue;
    feed.id = feed.version = next_feed_version(facts);
    change.feeds[id] = feed.encode();
    change.events.push_back(fmt::format("the feed of keyspace {} restarts, because writes may have been lost",
                                        keyspace_name(*facts.directory, id)));
  }
}

bool all_ranges_use_feed(const Directory& directory, KeyspaceId keyspace, uint64_t feed) {
  const sharding::RangeMap& map = directory.range_map();
  return map.covers(keyspace) && std::ranges::all_of(map.spans(keyspace), [&](const auto& span) {
           const sharding::RangeDescriptor& row = *directory.find_range(span.range);
           return Feed::decode(row.feed).id == feed && !row.order.fences;
         });
}

std::string check_feeds_allow_deletion(const Directory& directory, KeyspaceId keyspace) {
  const bool has_feed = Feed::decode(directory.feed(keyspace)).is_on();
  const std::string source =
      has_feed ? keyspace_name(directory, keyspace) : name_of_keyspace_feeding_into(directory, keyspace);
  if (source.empty()) return {};
  return fmt::format("it has {}; `cairnd keyspace set {} --feed off` ends that",
                     has_feed ? "a feed" : "the stream of a feed", source);
}

std::string check_feeds_allow_size_limit(const Directory& directory, KeyspaceId keyspace, const SizeLimit& limit) {
  const std::string source = has_eviction(limit) ? name_of_keyspace_feeding_into(directory, keyspace) : "";
  return source.empty() ? "" : fmt::format("it has the stream of the feed of {}, so it cannot evict", source);
}

std::string check_feeds_allow_prefix_rule(const Directory& directory, KeyspaceId current_keyspace,
                                          std::string_view prefix) {
  const auto is_taken = [&](KeyspaceId /*source*/, std::string_view key) { return key.starts_with(prefix); };
  const std::string source = name_of_keyspace_feeding_into(directory, current_keyspace, is_taken);
  return source.empty() ? "" : fmt::format("the prefix would take the stream of the feed of {}", source);
}

}  // namespace cairn::server
