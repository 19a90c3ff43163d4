// A feed of the subject's keyspace for the time of one trial. For each key, its stream must have the events that a
// subscriber of the plain node hears, whatever happens meanwhile.
#pragma once

#include <map>
#include <memory>
#include <string>

#include "test/sim/crossing/stage.h"

namespace cairn::sim::crossing {

class FeedReader {
 public:
  static std::string stream_name();
  static bool fits(const Stage& stage);  // The keyspace may have a feed, and another one can take its stream.
  explicit FeedReader(Stage& stage);     // Begins the feed.

  // Ends the feed. Unless `is_excused`, a difference is a violation. Requires: the subject is at rest.
  // `empty_deletions` counts for each key the TS.DEL commands that have deleted nothing.
  void finish(bool is_excused, const std::map<std::string, size_t>& empty_deletions);

 private:
  using Events = std::map<std::string, Words>;  // The names are those of keys, each behind its database.
  void set_feed(const std::string& stream);
  void note(Events& events, const std::string& database, const std::string& key, const std::string& event) const;
  std::string difference(const std::map<std::string, size_t>& empty_deletions);

  Stage& stage_;
  const std::string stream_;
  std::unique_ptr<Connection> plain_;
  std::string last_id_;
  Events got_, expected_;
};

}  // namespace cairn::sim::crossing
