#include "server/routing/forward/forward_stream.h"

#include <algorithm>

#include "base/plant.h"

namespace cairn::server {
namespace {
// A write that is queued further behind a read waits for the read's reply. That many commands share the round trip.
constexpr size_t kWriteLookAhead = 32;
}  // namespace

bool ForwardStream::follows_read(ForwardedCommand& next) {
  if (sent == 0) reads = false;
  if (!reads || !next.is_write()) return false;
  reads = false;
  for (size_t at = sent; at-- > 0;) {
    ForwardedCommand& earlier = *items[at];
    if (earlier.is_write() || earlier.log) continue;
    reads = true;
    if (earlier.key_hashes().may_share(next.key_hashes())) return true;
  }
  return false;
}

bool ForwardStream::precedes_write(ForwardedCommand& read) {
  const size_t end = std::min(items.size(), sent + 1 + kWriteLookAhead);
  for (size_t at = sent + 1; at < end; ++at) {
    ForwardedCommand& later = *items[at];
    if (later.is_write() && later.key_hashes().may_share(read.key_hashes())) return true;
  }
  return false;
}

// A leader runs the commands of a stream in order, but one reply can be lost or travel on another connection while the
// next one arrives.
void ForwardStream::note_overtaking(ForwardedCommand& item) {
  if (!item.is_write() && item.asking && CAIRN_PLANTED("receipt-passes-doubt")) return;
  const bool is_logged = item.is_write() || item.asking;
  for (const auto& earlier : items) {
    if (earlier.get() == &item) return;
    const bool both_read = !item.is_write() && !earlier->is_write();
    if (!earlier->overtaken && (both_read || (is_logged && (earlier->log || earlier->doubted))))
      earlier->overtaken = earlier->key_hashes().may_share(item.key_hashes());
  }
}

bool ForwardStream::waits_behind_work(Instant now) const {
  const auto is_at_leader = [](const auto& item) { return item->request != 0 && !item->asking; };
  return now < patient_until || (sent > 0 && std::ranges::any_of(items, is_at_leader));
}

}  // namespace cairn::server
