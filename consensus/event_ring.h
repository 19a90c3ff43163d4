// The newest protocol events of one replica. Pure: its owner tells it the time.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <vector>

#include "consensus/protocol_event.h"

namespace cairn::consensus {

// Invariant: the ring has at most kCapacity records, and their numbers follow each other.
class EventRing {
 public:
  static constexpr size_t kCapacity = 64;

  struct Record {
    ProtocolEvent event;  // The latest occurrence.
    uint64_t seq = 0;     // from 1, without gaps
    uint64_t first_ms = 0, last_ms = 0;
    uint64_t count = 0;
  };

  // A repeated event only increments the count of its earlier record, unless a non-repeating kind of event came
  // between. Otherwise the retries during an outage would evict the events that explain its cause.
  void add(const ProtocolEvent& event, uint64_t time_ms, uint64_t count = 1);
  // Returns the records, oldest first.
  std::span<const Record> records() const { return records_ ? std::span(*records_) : std::span<Record>(); }

 private:
  Record* find_recent_duplicate(const ProtocolEvent& event, uint64_t time_ms);

  std::unique_ptr<std::vector<Record>> records_;  // null until the first event
};

}  // namespace cairn::consensus
