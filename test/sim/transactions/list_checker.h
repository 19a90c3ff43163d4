// Judges whether a history of appends and reads is strictly serializable, by the method of Elle (Kingsbury and Alvaro
// 2020). The longest read of a key gives the order of its versions, that gives dependencies between transactions, and
// these must have no cycle. Pure.
//
// A transaction of unknown outcome has happened if somebody has read one of its elements. Then it has happened wholly,
// at any time after it was sent. The transactions of one connection keep their order, whatever their keys, and no write
// happens behind one that the cluster has failed.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "test/sim/transactions/history.h"

namespace cairn::sim::transactions {

struct Anomaly {
  enum class Kind : uint8_t {
    kCycle,
    kDouble,             // an element is twice in a list
    kAbortedRead,        // a list has an element of a transaction that was refused
    kInvented,           // a list has an element that nobody has appended to it
    kLost,               // a read misses an acknowledged element, and no read has it
    kIncompatibleOrder,  // of two reads of a key, neither begins with the other
    kWrongLength,        // an element is not where the reply to its append said
    kInternal,           // a transaction contradicts the order of its own steps
    kBehindFailure,      // a write has happened, although one before it in its pipeline has not
  };
  Kind kind = Kind::kCycle;
  std::string text;  // a line, and one more for each transaction that shows it
};

// At most one anomaly for each key, and ten cycles. The time is near-linear in the steps and the elements read.
std::vector<Anomaly> check_lists(const History& history);

}  // namespace cairn::sim::transactions
