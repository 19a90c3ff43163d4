// The bug zoo's list. In cairn-sim it is empty and nothing can be switched on.
#pragma once

#include <string_view>
#include <vector>

#include "base/plant.h"

namespace cairn::sim {

#if defined(CAIRN_ZOO)
inline constexpr bool kHasPlants = true;
inline std::vector<std::string_view> plants() {
  return {"append-ack-before-sync",
          "read-without-lease-check",
          "serve-before-noop-applied",
          "vote-twice",
          "lease-counts-restarted-follower",
          "vote-while-supporting",
          "stale-log-elected",
          "log-ack-before-sync",
          "flush-edit-without-index",
          "recycled-ghost",
          "uncommitted-read",
          "fetched-row-survives-clear",
          "vote-before-sync",
          "sst-above-durable-index",
          "refused-waits-for-own-write",
          "long-write-skips-gate",
          "pop-loses-level",
          "sort-declares-nothing",
          "unrelated-writes-conflict",
          "long-script-starves",
          "listing-unchecked",
          "killed-script-commits",
          "doubt-outlasts-failover",
          "given-up-write-unfenced",
          "exec-ignores-select",
          "watch-ignored",
          "multi-split-in-two",
          "follower-read-without-index",
          "chunks-survive-clear",
          "chunks-share-a-version",
          "bulk-rows-share-a-version",
          "readmitted-at-once",
          "pop-without-receipt",
          "timeout-without-a-look",
          "timeout-trusts-earlier-leader",
          "one-command-handed-back",
          "follower-misses-shown-rows",
          "follower-misses-weak-read",
          "script-ignores-queues",
          "long-script-unchecked",
          "serve-after-split-proposed",
          "blank-is-voter",
          "fence-ignored",
          "destroyed-when-ordered",
          "no-bounds-check",
          "promise-length-ignored",
          "tombstone-forgotten",
          "merge-begins-too-low",
          "paxos-ignores-promises",
          "paxos-ignores-own-slots",
          "paxos-promise-before-sync",
          "paxos-forgets-slots",
          "paxos-learns-any-ballot",
          "zab-epoch-not-accepted",
          "zab-epoch-given-twice",
          "zab-epoch-before-sync",
          "zab-keeps-own-history",
          "zab-history-in-part",
          "semi-sync-alone",
          "session-forgets-writes",
          "quorum-too-small",
          "read-ignores-others",
          "refusal-counts",
          "no-restamp",
          "merge-ack-before-sync",
          "filled-at-once",
          "purge-without-all",
          "count-shared",
          "removal-forgotten",
          "site-waits-for-others",
          "no-anti-entropy",
          "set-keeps-other-expiry",
          "purge-takes-new-counter",
          "write-without-receipt",
          "repeat-whatever-is-found",
          "serve-before-intents",
          "scan-ignores-intent",
          "abort-without-fence",
          "lock-not-confirmed",
          "split-with-intent",
          "follower-ignores-intent",
          "decision-dropped-early",
          "across-skips-watch",
          "pending-decision-counts",
          "global-term-waits",
          "unique-unchecked",
          "query-ignores-stale-keys",
          "query-trusts-unbuilt",
          "segment-outlives-cut",
          "cut-not-confirmed",
          "late-checkpoint",
          "restore-without-fence",
          "flush-after-the-cut",
          "flush-without-epoch",
          "users-without-lease",
          "moved-rows-keep-versions",
          "deadline-counts-queueing",
          "waiter-loses-its-place",
          "partial-flush-says-not-applied",
          "half-runs-for-all",
          "follower-read-after-split",
          "clear-drops-intent",
          "built-before-published",
          "evicts-locked-key",
          "heard-is-reached",
          "heartbeats-stand-for-data",
          "late-answers-ignored",
          "compaction-lag-ignored",
          "feed-without-mark",
          "feed-split-forgets-queue",
          "feed-publishes-before-commit",
          "feed-follower-drops-due-key",
          "feed-without-pace",
          "feed-without-gap",
          "commit-old-term",
          "joint-one-majority",
          "learner-never-campaigns",
          "readindex-without-round",
          "reroute-without-drain",
          "torn-batch-accepted",
          "paxos-picks-lowest",
          "purge-ignores-hints",
          "actor-reused",
          "flush-takes-other-database",
          "write-passes-read",
          "read-passes-write",
          "receipt-passes-doubt",
          "start-collects-live-table"};
}
inline bool set_plant(std::string_view name) {
  for (std::string_view plant : plants()) {
    if (plant == name) {
      planted_bug = plant;
      return true;
    }
  }
  return false;
}
#else
inline constexpr bool kHasPlants = false;
inline std::vector<std::string_view> plants() { return {}; }
inline bool set_plant(std::string_view) { return false; }
#endif

}  // namespace cairn::sim
