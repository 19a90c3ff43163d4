// FLUSHALL and FLUSHDB in a convergent range. The coordinating replica fetches what a read quorum has, and deletes each
// key as DEL does.
#pragma once

#include <memory>
#include <string>

#include "server/call/peers.h"
#include "server/commands/import.h"
#include "server/ranges/convergent/anti_entropy.h"
#include "server/ranges/convergent/quorum_coordinator.h"

namespace cairn::server {

// Thread safety: on the range loop. The object keeps itself alive until it has answered.
class ConvergentFlush : DataPlanePart, public std::enable_shared_from_this<ConvergentFlush> {
 public:
  ConvergentFlush(const DataPlanePart& part, ConvergentHost& host, const PeerExchange& exchange,
                  ConvergentRangeTable& ranges, QuorumCoordinator& coordinator, AntiEntropy& anti_entropy,
                  RangeId range, const CommandCall& call, Instant deadline)
      : DataPlanePart(part),
        host_(host),
        exchange_(exchange),
        ranges_(ranges),
        coordinator_(coordinator),
        anti_entropy_(anti_entropy),
        range_(range),
        command_(call),
        import_(import_of_range_flush(call.argv)),
        deadline_(deadline),
        patience_(deadline - loop_.now()) {}
  void sync_then_delete_all_keys();

 private:
  void delete_keys_after(std::string after);
  void delete_page(const KeyRows& rows, std::string next);
  void delete_key(std::string_view key, ReplyDone done);
  void reply_or_retry(bool ok);

  ConvergentHost& host_;
  const PeerExchange& exchange_;
  ConvergentRangeTable& ranges_;
  QuorumCoordinator& coordinator_;
  AntiEntropy& anti_entropy_;
  const RangeId range_;
  const OwnedCommand command_;
  const uint64_t import_;  // The restore whose flush this is, or 0.
  Instant deadline_;       // Each deleted key moves the deadline, so only time without progress counts.
  const Duration patience_;
};

}  // namespace cairn::server
