// What the configuration decides about a node and its data. The server uses the structs of this folder as they are.
#pragma once

#include <cstdint>
#include <string>

#include "base/types.h"
#include "config/settings/redirect.h"
#include "storage/tablet/options.h"

namespace cairn::config {

struct NodeSettings {
  // The node that creates the cluster uses these three once.
  bool whole = false;               // `default` is one range: any command on any keys
  uint32_t ranges = 16;             // of `default`
  uint32_t replication_factor = 3;  // replicas of a range, at most the number of nodes

  Duration wait_for_leader = 5 * kSecond;  // for a command that was certainly not applied
  Duration upgrade_delay = 600 * kSecond;  // all nodes run a newer build for so long; then the level rises
  RedirectMode redirect = RedirectMode::kAuto;
  std::string requirepass;
  uint64_t reserve_bytes = 256u << 20;     // kept back for a full disk at most: see storage/io/disk_reserve.h
  uint64_t log_budget_bytes = 512u << 20;  // above it the tablets that pin the oldest segment are flushed
  Duration scrub_interval = 7 * 24 * 3600 * kSecond;  // between two scrubs of all replicas; 0: only on request
  storage::TabletStoreOptions store;
};

}  // namespace cairn::config
