#include "test/sim/crossing/feed_reader.h"

#include <fmt/format.h>

#include "server/commands/events.h"
#include "server/commands/rows/feed.h"
#include "test/sim/crossing/meanwhile.h"

namespace cairn::sim::crossing {
namespace {
// A TS.DEL notifies also if it deletes nothing. It then writes nothing, so the feed has its event only if another
// command of its transaction writes. The event of every other TS.DEL must be there.
bool feed_has_events(const Words& got, const Words& expected, size_t empty_deletions) {
  size_t matched = 0;
  for (const std::string& event : expected) {
    if (matched < got.size() && got[matched] == event) {
      ++matched;
    } else if (event == "ts.del" && empty_deletions > 0) {
      --empty_deletions;
    } else {
      return false;
    }
  }
  return matched == got.size();
}
}  // namespace

bool FeedReader::fits(const Stage& stage) {
  return !stage.convergent() && !stage.has_retention() && (!is_default(stage.keyspace()) || stage.stranger_has_rule());
}

// The stream lies where the stranger's key does, and its name keeps the listeners from comparing its events.
std::string FeedReader::stream_name() { return fmt::format("{}{}feed", kStranger.substr(0, 2), kEventKey); }

FeedReader::FeedReader(Stage& stage) : stage_(stage), stream_(stream_name()) {
  set_feed(stream_);
  for (int looks = 0; last_id_.empty(); ++looks) {
    if (looks == 6) throw Violation("a new feed does not make its stream");
    stage_.subject().run_for(300 * kMillisecond);
    const Reply entries = stage_.connect(0)->require({"XRANGE", stream_, "-", "+"});
    if (!entries.items.empty()) last_id_ = entries.items.back().items.front().text;
  }
  plain_ = stage_.connect_plain(0);
  plain_->require({"PSUBSCRIBE", "__keyspace@*"});
}

void FeedReader::set_feed(const std::string& stream) {
  const server::Feed feed{.keep_ms = 86'400'000, .classes = *server::parse_event_classes("A"), .stream = stream};
  stage_.subject().have_granted(
      {.kind = server::Request::Kind::kSetFeed, .slot = stage_.keyspace().value, .text = feed.encode()});
}

void FeedReader::note(Events& events, const std::string& database, const std::string& key,
                      const std::string& event) const {
  if (!stage_.is_own(key) || key.contains(kEventKey)) return;
  const std::string name = (stage_.has_databases() ? database : "") + " " + key;
  Words& words = events[name];
  words.push_back(event);
  // A SET with a time in the past may write nothing, and then the feed has nothing to tell.
  const Words void_set{"set", "expire", "expired"};
  if (words.size() >= void_set.size() && std::equal(void_set.rbegin(), void_set.rend(), words.rbegin()))
    words.resize(words.size() - void_set.size());
}

std::string FeedReader::difference(const std::map<std::string, size_t>& empty_deletions) {
  for (const Reply& entry : stage_.connect(0)->require({"XRANGE", stream_, "(" + last_id_, "+"}).items) {
    last_id_ = entry.items.front().text;
    const std::vector<Reply>& fields = entry.items.back().items;
    if (fields[1].text == "gap") throw Violation("the feed has a gap: " + fields[3].text);
    note(got_, fields.size() > 4 ? fields[5].text : "0", fields[3].text, fields[1].text);
  }
  stage_.plain().run_for(kMillisecond);
  for (const Reply& push : plain_->take_pushes()) {
    const std::string& channel = push.items[2].text;
    const size_t at = channel.find('@') + 1, end = channel.find("__:");
    note(expected_, channel.substr(at, end - at), channel.substr(end + 3), push.items[3].text);
  }
  for (const auto& [key, events] : got_) expected_[key];
  for (const auto& [key, events] : expected_) {
    const auto empty = empty_deletions.find(key.substr(key.find(' ') + 1));
    if (!feed_has_events(got_[key], events, empty == empty_deletions.end() ? 0 : empty->second))
      return fmt::format("the feed has for{}: {}; on the plain path: {}", key, to_text(got_[key]), to_text(events));
  }
  return {};
}

void FeedReader::finish(bool is_excused, const std::map<std::string, size_t>& empty_deletions) {
  std::string left = "not looked at";
  for (int looks = 0; looks < (is_excused ? 1 : 20) && !left.empty(); ++looks) {
    stage_.subject().run_for(150 * kMillisecond);
    left = difference(empty_deletions);
  }
  if (!left.empty() && !is_excused) throw Violation(left);
  set_feed("");
  stage_.subject().run_for(50 * kMillisecond);
  stage_.connect(0)->require({"DEL", stream_});
}

}  // namespace cairn::sim::crossing
