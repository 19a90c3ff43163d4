// The frames with which a node has its leaderships confirmed for reads (docs/internals/formats/peer.md).
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/types.h"

namespace cairn::server {

struct WitnessQuestion {
  RangeId range;
  Term term;           // The sender leads the range in this term.
  uint64_t round = 0;  // The newest read round that the answer confirms.
};

// Asks whether the receiver's replicas are still in these terms.
struct WitnessRequestFrame {
  uint64_t number = 0;
  std::vector<WitnessQuestion> questions = {};
  std::string encode() const;
  static std::optional<WitnessRequestFrame> decode(std::string_view frame);
};

struct WitnessReplyFrame {
  struct Answer {
    WitnessQuestion question;
    ReplicaId replica;  // This replica is in the term. 0: the sender has none that could confirm that.
  };
  uint64_t number = 0;  // That of the request.
  std::vector<Answer> answers = {};
  std::string encode() const;
  static std::optional<WitnessReplyFrame> decode(std::string_view frame);
};

}  // namespace cairn::server
