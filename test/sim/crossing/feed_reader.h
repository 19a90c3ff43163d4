// A feed of the subject's keyspace for the time of one trial. For each key, its stream must have the events that a
// subscriber of the plain node hears, whatever happens meanwhile.
#pragma once

#include <map>
#include <memory>
#include <set>
#include <string>

#include "test/sim/crossing/stage.h"

namespace cairn::sim::crossing {

// The changes that a feed must tell of, although no subscriber hears of them.
struct UnnotifiedChanges {
  // For each key, so many BITFIELD commands have refused a field. Each of them may still have lengthened the string.
  std::map<std::string, size_t> refused_bitfields;
  bool needs_gap = false;  // A database of the keyspace was flushed or swapped.
};

class FeedReader {
 public:
  static std::string stream_name();
  static bool fits(const Stage& stage);  // The keyspace may have a feed, and another one can take its stream.
  // Begins the feed. A gap is a violation unless its reason is among `possible_gaps`.
  FeedReader(Stage& stage, std::set<std::string> possible_gaps);

  // Ends the feed. Unless `is_excused`, a difference is a violation. Requires: the subject is at rest.
  void finish(bool is_excused, const UnnotifiedChanges& unnotified);

 private:
  using Events = std::map<std::string, Words>;  // The names are those of keys, each behind its database.
  void set_feed(const std::string& stream);
  void note(Events& events, const std::string& database, const std::string& key, const std::string& event) const;
  std::string difference(const UnnotifiedChanges& unnotified);

  Stage& stage_;
  const std::string stream_;
  const std::set<std::string> possible_gaps_;
  std::set<std::string> gaps_;
  std::unique_ptr<Connection> plain_;
  std::string last_id_;
  Events got_, expected_;
};

}  // namespace cairn::sim::crossing
