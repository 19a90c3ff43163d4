#include "server/admin/member_status_history.h"

#include "base/version.h"
#include "server/cluster/node_admin.h"
#include "server/session/parts/command_stats.h"

namespace cairn::server {

// The kernel is asked on the admin thread, the node on its own. The next look is due after this one, however long the
// node is loading its data.
void MemberStatusHistory::start() {
  s_.admin_executor->run_after(kPeriod, [weak = weak_from_this()] {
    const auto self = weak.lock();
    if (!self) return;
    self->s_.range_executor->post([weak, host = host_facts(self->s_.node->data_dir())] {
      const auto self = weak.lock();
      if (!self) return;
      self->look(host);
      self->s_.admin_executor->post([weak] {
        if (const auto self = weak.lock()) self->start();
      });
    });
  });
}

void MemberStatusHistory::look(const HostFacts& host) {
  NodeAdmin& node = *s_.node;
  const Instant now = node.now();
  const uint64_t commands = s_.stats->commands.get();
  if (looked_at_ != 0 && now > looked_at_) {
    const uint64_t since = commands - std::min(commands, commands_);  // the statistics may have been reset
    own_.commands_per_s = (since * kSecond + (now - looked_at_) / 2) / (now - looked_at_);
  }
  looked_at_ = now;
  commands_ = commands;
  own_.version = kVersion;
  own_.uptime_s = (now - s_.started) / kSecond;
  own_.memory_bytes = host.process.rss_bytes;
  own_.disk_bytes = node.disk_bytes();
  own_.disk_free_bytes = host.disk_free_bytes;
  own_.disk_size_bytes = host.disk_size_bytes;
  node.watch_intents();
  own_.transactions = node.transactions();
  node.set_facts(own_);

  for (const PeerView& peer : node.peers()) {
    const NodeId id = peer.record.id;
    if (peer.reachable) {
      reached_ms_[id] = node.wall_ms();
      down_ms_.erase(id);
    } else if (const auto reached = reached_ms_.find(id); reached != reached_ms_.end()) {
      down_ms_.try_emplace(id, reached->second);
    }
  }
}

std::optional<uint64_t> MemberStatusHistory::down_since_ms(NodeId node) const {
  const auto found = down_ms_.find(node);
  return found == down_ms_.end() ? std::nullopt : std::optional(found->second);
}

}  // namespace cairn::server
