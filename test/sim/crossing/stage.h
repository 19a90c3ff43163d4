// The two clusters of a life. The subject is what the life has drawn. The plain one is a single node with one range and
// no thresholds; it gets the same commands, and says what is right.
#pragma once

#include <memory>
#include <string>

#include "test/sim/crossing/choices.h"
#include "test/sim/crossing/command_draw.h"
#include "test/sim/harness/cluster.h"
#include "test/sim/harness/connection.h"

namespace cairn::sim::crossing {

class Stage {
 public:
  static constexpr uint32_t kSpareDatabase = 3;  // commands move keys there
  static constexpr uint32_t kNeighbour = 65535;  // the number of a keyspace that the commands do not use

  Stage(uint64_t seed, const Choices& life, bool verbose);
  void open();  // starts the nodes, and makes the keyspaces

  // Seeds the generators of the workload and of the faults anew. How many numbers a trial draws depends on the timing
  // of the nodes, and must not change the trials after it.
  void begin_trial() {
    random_ = SeededRandom(trial_seeds_.next());
    subject_.world().faults = SeededRandom(trial_seeds_.next());
  }
  Random& random() { return random_; }  // The generator of the workload.
  Random& faults() { return subject_.world().faults; }
  CommandDraw& commands() { return commands_; }
  Cluster& subject() { return subject_; }
  Cluster& plain();  // at the subject's time

  // Where the keys of the commands are.
  KeyspaceId keyspace();                       // A conversion changes it.
  uint32_t number() const { return number_; }  // for SELECT
  uint32_t plain_number() const { return has_databases() || has_retention() ? number_ : 0; }
  bool in_default() const { return is_in_default(life_); }
  bool by_rule() const { return life_.is(kPlace, "prefix rule"); }
  bool whole() const { return life_.is(kSharding, "whole"); }
  bool ordered() const { return life_.is(kSharding, "range"); }
  bool any_slots() const { return life_.is(kKeys, "any slots"); }
  bool is_own(std::string_view key) const { return key.contains(own_mark()); }  // it was drawn as a key
  bool convergent() const { return consensus::is_convergent(keyspace_); }
  bool has_databases() const { return crossing::has_databases(life_); }
  bool has_retention() const { return !life_.is(kRetention, "for ever"); }
  bool is_tiny(std::string_view size) const { return life_.is(kSize, size) || life_.is(kSize, "all tiny"); }
  // The key lies in the keyspace of the commands, but in a slot that `tag` chooses. It is not one of their own.
  std::string key_with_tag(uint64_t tag, std::string_view name) const;
  std::string new_token() { return "token" + std::to_string(++tokens_); }
  bool stranger_has_rule() const { return stranger_has_rule_; }
  RangeId range_of(const std::string& key);  // for a connection that has selected number()
  RangeId stranger_range();                  // for one that has selected nothing

  // A connection with nothing special about it.
  std::unique_ptr<Connection> connect(SimMachine& machine, uint32_t selected);
  std::unique_ptr<Connection> connect(uint32_t selected);  // to any node but the one that is to be avoided
  void avoid(const SimMachine* machine) { avoided_ = machine; }
  std::unique_ptr<Connection> connect_plain(uint32_t selected);
  bool restricted() const { return life_.is(kUser, "restricted"); }
  Words login() const;  // of the connections of a trial. A restricted user has only the own keys.
  bool indexed() const { return !life_.is(kIndex, "none"); }
  bool indexed_globally() const { return life_.is(kIndex, "global"); }
  void keep_index();  // makes the life's index in both, if a command has taken it
  // In a run with one range, this merges what a trial has split. In half of the runs whose keys span slots, it brings
  // the leaders together, so that transactions are forwarded.
  void arrange_ranges();
  void wipe();  // deletes all keys of both
  KeyspaceId create(server::KeyspaceRecord record);

 private:
  std::string_view own_mark() const { return any_slots() ? "(t)" : "{t}"; }
  server::NodeOptions subject_options();
  CommandDraw::Setting setting() const;
  void open_place();

  const Choices life_;
  SeededRandom random_;
  const uint32_t number_;
  CommandDraw commands_;
  Cluster subject_, plain_;
  SeededRandom trial_seeds_ = subject_.world().generator("trials");
  KeyspaceId keyspace_;
  const SimMachine* avoided_ = nullptr;
  const bool gathers_leaders_;
  bool stranger_has_rule_ = false;
  uint64_t tokens_ = 0;
};

}  // namespace cairn::sim::crossing
