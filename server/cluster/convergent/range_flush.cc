#include "server/cluster/convergent/range_flush.h"

#include <array>

#include "server/cluster/convergent/versioned_row.h"

namespace cairn::server {

void RangeFlush::start(const Exchange& exchange, AntiEntropy& anti_entropy) {
  const ConvergentRange& range = *ranges_.find(range_);
  const consensus::ReplicaSet replicas = range.replicas;
  const auto fetched = std::make_shared<consensus::Quorum::Nodes>(bit_of(replicas, exchange.self()));
  const auto all = std::make_shared<Joint>(
      [self = shared_from_this(), fetched, quorum = ranges_.quorum(range, target_.consistency, true)](bool /*ok*/) {
        quorum.met_by(*fetched) ? self->delete_from({}) : self->end(false);
      });
  for (const NodeId node : replicas.all) {
    if (node == exchange.self()) continue;
    all->begin();
    anti_entropy.fetch_all(range_, node, [all, fetched, bit = bit_of(replicas, node)](bool ok, bool filled) {
      if (ok && filled) *fetched |= bit;
      all->end(true);
    });
  }
  all->end(true);
}

void RangeFlush::delete_from(std::string after) {
  LocalCopy* copy = ranges_.copy_of(range_);
  if (copy == nullptr) return end(false);
  copy->page(0, consensus::MerkleTree::kLeaves, std::move(after),
             [self = shared_from_this()](bool ok, const KeyRows& rows, std::string next) {
               ok ? self->delete_page(rows, std::move(next)) : self->end(false);
             });
}

void RangeFlush::delete_page(const KeyRows& rows, std::string next) {
  const auto all = std::make_shared<Joint>([self = shared_from_this(), next = std::move(next)](bool ok) {
    if (!ok || next.empty()) return self->end(ok);
    self->host_.run_after(0, [self, next] { self->delete_from(next); });
  });
  const CommandSpec& spec = *find_command("DEL");
  for (const auto& [key, row] : rows) {
    if (dead_since_ms(row) == kDeletedAtMs) continue;
    all->begin();
    coordinator_.start({&spec, std::array<std::string_view, 2>{spec.name, key}, {}, 2, target_}, range_,
                       [all](std::string_view reply) { all->end(!reply.starts_with('-')); });
  }
  all->end(true);
}

void RangeFlush::end(bool ok) {
  host_.deliver(target_,
                ok ? "+OK\r\n"
                   : "-INDETERMINATE too few replicas have answered, and only some keys may be deleted; repeat "
                     "the command\r\n");
}

}  // namespace cairn::server
