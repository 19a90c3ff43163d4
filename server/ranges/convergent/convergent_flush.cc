#include "server/ranges/convergent/convergent_flush.h"

#include <array>

#include "server/call/outcome.h"
#include "server/commands/transaction.h"
#include "server/ranges/convergent/values/versioned_row.h"

namespace cairn::server {

void ConvergentFlush::sync_then_delete_all_keys() {
  // At the level LOCAL, a node of another site than the client's would refuse each deletion.
  const bool is_foreign = ranges_.is_local_to_other_site(command_.target());
  if (const ConvergentRange* here = ranges_.find_and_refresh(range_);
      here == nullptr || !here->coordinates() || is_foreign) {
    std::vector<std::string_view> argv;
    return host_.redispatch(command_.call(argv), range_);
  }
  const ConvergentRange& range = *ranges_.find_and_refresh(range_);
  const consensus::ReplicaSet replicas = range.replicas;
  const auto fetched = std::make_shared<consensus::Quorum::Nodes>(bit_of(replicas, exchange_.own_node_id()));
  const auto all = std::make_shared<WaitGroup>(
      [self = shared_from_this(), fetched,
       quorum = ranges_.quorum_for_consistency(range, command_.target().consistency, true)](bool /*ok*/) {
        quorum.is_satisfied_by(*fetched) ? self->delete_keys_after({}) : self->reply_or_retry(false);
      });
  for (const NodeId node : replicas.all) {
    if (node == exchange_.own_node_id()) continue;
    all->begin();
    anti_entropy_.fetch_all(range_, node, [all, fetched, bit = bit_of(replicas, node)](bool ok, bool filled) {
      if (ok && filled) *fetched |= bit;
      all->end(true);
    });
  }
  all->end(true);
}

void ConvergentFlush::delete_keys_after(std::string after) {
  ConvergentReplica* copy = ranges_.local_replica_of(range_);
  if (copy == nullptr) return reply_or_retry(false);
  copy->read_page_of_leaves(0, consensus::MerkleTree::kLeaves, std::move(after),
                            [self = shared_from_this()](bool ok, const KeyRows& rows, std::string next) {
                              ok ? self->delete_page(rows, std::move(next)) : self->reply_or_retry(false);
                            });
}

void ConvergentFlush::delete_page(const KeyRows& rows, std::string next) {
  const auto all = std::make_shared<WaitGroup>([self = shared_from_this(), next = std::move(next)](bool ok) {
    if (!ok || next.empty()) return self->reply_or_retry(ok);
    self->loop_.run_after(0, [self, next] { self->delete_keys_after(next); });
  });
  for (const auto& [key, row] : rows) {
    if (deletion_or_expiry_time_ms(row) == kDeletedAtMs) continue;
    all->begin();
    delete_key(key, [all, self = shared_from_this()](std::string_view reply) {
      if (reply == ":1\r\n") self->deadline_ = self->loop_.now() + self->patience_;
      all->end(!reply.starts_with('-'));
    });
  }
  all->end(true);
}

// A restore's deletions are wrapped like its other writes, so that the coordinator checks that the restore still owns
// the keyspace.
void ConvergentFlush::delete_key(std::string_view key, ReplyDone done) {
  const CommandSpec& spec = *find_command("DEL");
  const std::array<std::string_view, 2> deletion{spec.name, key};
  if (import_ == 0)
    return coordinator_.start_or_queue_command({&spec, deletion, {}, 2, command_.target()}, range_, std::move(done));
  std::string words;
  append_words(words, deletion);
  const std::string step = ImportStep{key, import_}.encode();
  const CommandSpec& carrier = exec_command(spec.flags | kImportStepCommand.flags);
  const std::array<std::string_view, 4> fenced{carrier.name, {}, step, words};
  coordinator_.start_or_queue_command({&carrier, fenced, {}, 2, command_.target()}, range_, std::move(done));
}

// Steps may fail while the range moves. The flush is idempotent, so it starts again until its deadline.
void ConvergentFlush::reply_or_retry(bool ok) {
  constexpr Duration kPause = 20 * kMillisecond;
  if (!ok && loop_.now() < deadline_)
    return void(loop_.run_after(kPause, [self = shared_from_this()] { self->sync_then_delete_all_keys(); }));
  host_.deliver(command_.target(), ok ? "+OK\r\n" : kNoFlushQuorum);
}

}  // namespace cairn::server
