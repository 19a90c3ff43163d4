#include "server/coordination/clients/flush_guard.h"

#include <fmt/format.h>

#include "base/plant.h"
#include "server/call/peers.h"
#include "server/cluster/state/key_move.h"
#include "server/cluster/state/node_state.h"
#include "server/resp/messages.h"

namespace cairn::server {
namespace {
constexpr std::string_view kFlushMayRun = "+OK\r\n";
constexpr std::string_view kClientHasLeft = "its client has closed the connection";

std::string backup_required_error(const FlushGuard::Flush& flush, std::string_view why) {
  return error_reply(fmt::format("ERR nothing was removed: {} needs a backup first, and {}", flush.what, why));
}
}  // namespace

const BackupCatalog& FlushGuard::cached_backup_catalog() const {
  const Directory::Shared& row = node_.directory.shared(static_cast<char>(ClusterWideValues::Name::kBackups));
  if (std::exchange(catalog_hash_, row.hash) != row.hash) catalog_ = BackupCatalog::decode(row.bytes);
  return catalog_;
}

bool FlushGuard::may_require_backup() const {
  const bool has_store = hub_.saves != nullptr && hub_.saves->has_store();
  return cached_backup_catalog().store_for_pre_flush_backup() != nullptr || has_store;
}

bool FlushGuard::is_exempt(KeyspaceId keyspace) const {
  return keyspace == kCursorKeyspace ||
         (node_.directory.keyspaces().contains(keyspace) && is_cache(node_.directory.keyspace(keyspace).limit));
}

bool FlushGuard::requires_backup_of(KeyspaceId keyspace) const {
  return cached_backup_catalog().store_for_pre_flush_backup() != nullptr && !is_exempt(keyspace);
}

void FlushGuard::back_up_before_flush_if_needed(Flush flush, ReplyDone done) {
  if (waiting_ == kWaitingMax) {
    return loop_.run_later([done = std::move(done)] {
      done(error_reply(fmt::format("BUSY nothing was removed: {} flushes wait at this node", kWaitingMax)));
    });
  }
  ++waiting_;
  const ReplyDone end = [this, done = std::move(done)](std::string_view reply) {
    --waiting_;
    done(reply);
  };
  hub_.shared->refresh_keyspaces([this, flush = std::move(flush), end](std::string_view reply) {
    if (reply.starts_with('-')) return end(reply);
    if (cached_backup_catalog().store_for_pre_flush_backup() == nullptr) return end(kFlushMayRun);
    flush.needs_backup([this, flush, end](bool is_needed) {
      if (!is_needed) return end(kFlushMayRun);
      flush.is_wanted() ? request_and_await_backup(flush, end) : end(backup_required_error(flush, kClientHasLeft));
    });
  });
}

void FlushGuard::request_and_await_backup(const Flush& flush, const ReplyDone& done) {
  if (const KeyMoves& moves = node_.directory.key_moves(); moves.running)
    return done(backup_required_error(flush, "none can begin: " + moves.running_job_text()));
  const auto serial = std::make_shared<uint64_t>();
  const auto change = [this, serial, what = flush.what](std::string_view present) -> Result<std::string> {
    BackupCatalog next = BackupCatalog::decode(present);
    *serial = next.request_backup_before_flush(what, loop_.wall_ms());
    return next.encode();
  };
  hub_.shared->change(ClusterWideValues::Name::kBackups, change, [=, this](std::string_view reply) {
    if (reply.starts_with('-'))
      return done(backup_required_error(flush, fmt::format("none can begin: {}", first_line_of(reply))));
    *serial == 0 ? done(kFlushMayRun) : await_backup_end(*serial, flush, done);
  });
}

bool FlushGuard::has_saved_keyspaces_of(const Flush& flush, const BackupCatalog::Ended& backup) const {
  if (!backup.good && !backup.flawed_keyspaces) return false;
  return std::ranges::all_of(
      flush.keyspaces(), [&](KeyspaceId keyspace) { return backup.has_saved_all_of(keyspace) || is_exempt(keyspace); });
}

void FlushGuard::await_backup_end(uint64_t serial, const Flush& flush, const ReplyDone& done) {
  flush.waits_for(serial);
  const auto has_only_cut = [this, serial] {
    return CAIRN_PLANTED("flush-after-the-cut") && cached_backup_catalog().job &&
           cached_backup_catalog().job->serial == serial && cached_backup_catalog().job->cut != 0;
  };
  // A cluster client may send its flush to all nodes at once, and the later flushes then share the next backup. This
  // flush waits for that backup too. Otherwise the latest backup would contain only some of the keys.
  const bool is_command = parse_backup_trigger(flush.what) == BackupTrigger::kFlush;
  const auto is_saved_again = [this, serial, is_command, what = flush.what] {
    return is_command && cached_backup_catalog().job && cached_backup_catalog().job->serial == serial + 1 &&
           cached_backup_catalog().job->order.before == what;
  };
  const auto heard_at = std::make_shared<Instant>(loop_.now());
  const auto is_over = [=, this] {
    if (hub_.shared->check_freshness_and_renew_lease() == ClusterWideValues::Currency::kCurrent)
      *heard_at = loop_.now();
    return (cached_backup_catalog().has_ended(serial) && !is_saved_again()) || has_only_cut() || !flush.is_wanted() ||
           loop_.now() > *heard_at + kSilenceMax;
  };
  loop_.poll_until(kNever, is_over, [=, this] {
    const BackupCatalog::Ended* ended = cached_backup_catalog().find_ended_job(serial);
    if (!flush.is_wanted()) return done(backup_required_error(flush, kClientHasLeft));
    if ((ended != nullptr && has_saved_keyspaces_of(flush, *ended)) || has_only_cut()) return done(kFlushMayRun);
    done(backup_required_error(
        flush, ended == nullptr ? fmt::format("this node cannot tell how the job backup-{} ends", serial)
               : ended->good    ? ended->text
                                : fmt::format("the job backup-{} has failed: {}", serial, ended->text)));
  });
}

}  // namespace cairn::server
