#include "test/sim/crossing/feed_reader.h"

#include <fmt/format.h>

#include "server/commands/events.h"
#include "server/commands/rows/feed.h"
#include "test/sim/crossing/meanwhile.h"

namespace cairn::sim::crossing {
namespace {
// `further_setbits` may be there without a notification. A flush deletes the events that still wait.
bool feed_has_events(const Words& got, const Words& expected, size_t further_setbits, bool was_flushed) {
  const auto setbits_in = [](const Words& events) { return static_cast<size_t>(std::ranges::count(events, "setbit")); };
  if (setbits_in(got) > setbits_in(expected) + further_setbits) return false;
  size_t matched = 0;
  for (const std::string& event : got) {
    const bool may_be_further = event == "setbit" && further_setbits > 0;
    if (was_flushed && may_be_further) continue;
    while (was_flushed && matched < expected.size() && expected[matched] != event) ++matched;
    if (matched < expected.size() && expected[matched] == event) {
      ++matched;
    } else if (!may_be_further) {
      return false;
    }
  }
  return was_flushed || matched == expected.size();
}
}  // namespace

bool FeedReader::fits(const Stage& stage) {
  return !stage.convergent() && !stage.has_retention() && (!stage.in_default() || stage.stranger_has_rule());
}

// The stream lies where the stranger's key does, and its name keeps the listeners from comparing its events.
std::string FeedReader::stream_name() { return fmt::format("{}{}feed", kStranger.substr(0, 2), kEventKey); }

FeedReader::FeedReader(Stage& stage, std::set<std::string> possible_gaps)
    : stage_(stage), stream_(stream_name()), possible_gaps_(std::move(possible_gaps)) {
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
  events[name].push_back(event);
}

std::string FeedReader::difference(const UnnotifiedChanges& unnotified) {
  for (const Reply& entry : stage_.connect(0)->require({"XRANGE", stream_, "(" + last_id_, "+"}).items) {
    last_id_ = entry.items.front().text;
    const std::vector<Reply>& fields = entry.items.back().items;
    if (fields[1].text == "gap") {
      if (!possible_gaps_.contains(fields[3].text)) throw Violation("the feed has a gap: " + fields[3].text);
      gaps_.insert(fields[3].text);
      continue;
    }
    note(got_, fields.size() > 4 ? fields[5].text : "0", fields[3].text, fields[1].text);
  }
  stage_.plain().run_for(kMillisecond);
  for (const Reply& push : plain_->take_pushes()) {
    const std::string& channel = push.items[2].text;
    const size_t at = channel.find('@') + 1, end = channel.find("__:");
    note(expected_, channel.substr(at, end - at), channel.substr(end + 3), push.items[3].text);
  }
  const bool was_flushed = gaps_.contains("flush");
  if (unnotified.needs_gap && !was_flushed && !gaps_.contains("swap")) return "the feed has no gap for a flush or swap";
  for (const auto& [key, events] : got_) expected_[key];
  for (const auto& [key, events] : expected_) {
    const auto refused = unnotified.refused_bitfields.find(key.substr(key.find(' ') + 1));
    if (!feed_has_events(got_[key], events, refused == unnotified.refused_bitfields.end() ? 0 : refused->second,
                         was_flushed))
      return fmt::format("the feed has for{}: {}; on the plain path: {}", key, to_text(got_[key]), to_text(events));
  }
  return {};
}

void FeedReader::finish(bool is_excused, const UnnotifiedChanges& unnotified) {
  std::string left = "not looked at";
  for (int looks = 0; looks < (is_excused ? 1 : 20) && !left.empty(); ++looks) {
    stage_.subject().run_for(150 * kMillisecond);
    left = difference(unnotified);
  }
  if (!left.empty() && !is_excused) throw Violation(left);
  set_feed("");
  stage_.subject().run_for(50 * kMillisecond);
  stage_.connect(0)->require({"DEL", stream_});
}

}  // namespace cairn::sim::crossing
