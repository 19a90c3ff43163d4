// FLUSHALL and FLUSHDB in a convergent range. The origin fetches what a read quorum has, and deletes each key as DEL
// does.
#pragma once

#include <memory>
#include <string>

#include "server/cluster/convergent/anti_entropy.h"
#include "server/cluster/convergent/coordinator.h"

namespace cairn::server {

// Thread safety: on the range loop. It lives until it has answered.
class RangeFlush : public std::enable_shared_from_this<RangeFlush> {
 public:
  RangeFlush(ConvergentHost& host, RangeTable& ranges, Coordinator& coordinator, RangeId range,
             const ReplyTarget& target)
      : host_(host), ranges_(ranges), coordinator_(coordinator), range_(range), target_(target) {}
  void start(const Exchange& exchange, AntiEntropy& anti_entropy);

 private:
  void delete_from(std::string after);
  void delete_page(const KeyRows& rows, std::string next);
  void end(bool ok);

  ConvergentHost& host_;
  RangeTable& ranges_;
  Coordinator& coordinator_;
  const RangeId range_;
  const ReplyTarget target_;
};

}  // namespace cairn::server
