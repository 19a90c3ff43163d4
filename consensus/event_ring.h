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
    ProtocolEvent event;  // of the last time
    uint64_t seq = 0;     // from 1, without gaps
    uint64_t first_ms = 0, last_ms = 0;
    uint64_t count = 0;
  };

  // An event that repeats itself is counted in its earlier record, unless one of a kind that never repeats lies in
  // between. So an outage does not push out how it began.
  void add(const ProtocolEvent& event, uint64_t time_ms, uint64_t count = 1);
  std::span<const Record> records() const { return records_ ? std::span(*records_) : std::span<Record>(); }  // by seq

 private:
  Record* repeated(const ProtocolEvent& event, uint64_t time_ms);

  std::unique_ptr<std::vector<Record>> records_;  // null until the first event
};

}  // namespace cairn::consensus
