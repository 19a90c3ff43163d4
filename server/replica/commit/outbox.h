// Notices of evaluations, until what they tell is committed. They leave in the order of their evaluations. Pure.
#pragma once

#include <algorithm>
#include <utility>

#include "base/lazy_queue.h"
#include "server/commands/rows/notice.h"

namespace cairn::server {

class Outbox {
 public:
  struct Parcel {
    uint64_t batch = 0, round = 0;  // the commit and the read round that it waits for; 0: none
    NodeId node;                    // of the connection whose command it was; 0: this one
    Notices notices;
  };

  // Returns the parcel, which also waits for all that those before it wait for.
  const Parcel& add(Parcel parcel) {
    if (!parcels_.empty()) {
      parcel.batch = std::max(parcel.batch, parcels_.back().batch);
      parcel.round = std::max(parcel.round, parcels_.back().round);
    }
    return parcels_.emplace_back(std::move(parcel));
  }

  template <class Send>
  void release(uint64_t done_batch, uint64_t done_round, Send send) {
    for (; !parcels_.empty() && parcels_.front().batch <= done_batch && parcels_.front().round <= done_round;
         parcels_.pop_front()) {
      send(parcels_.front());
    }
  }

 private:
  LazyQueue<Parcel> parcels_;
};

}  // namespace cairn::server
