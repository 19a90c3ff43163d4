// What follows from the effects of an evaluation: for blocked clients, long scripts, caches and subscribers.
#include "server/commands/databases.h"
#include "server/commands/messages/audience.h"
#include "server/replica/replica.h"

namespace cairn::server {
namespace {

void add_changed_keys(std::string_view operations, uint64_t writer, Notices& notices) {
  storage::BatchReader reader(operations);
  std::string_view last;
  std::string meta_key;
  for (storage::Op op; reader.next(op);) {
    if (op.kind == storage::OpKind::kClear || op.key == kDatabasesRow)
      notices.push_back({.kind = Notice::Kind::kAllChanged});
    const std::string_view prefix = sharding::key_prefix_of(op.key);
    if (prefix.empty() || std::exchange(last, prefix) == prefix) continue;
    Notice& changed = notices.emplace_back(Notice{.kind = Notice::Kind::kChanged, .sender = writer});
    sharding::user_key_of_meta_row(meta_key.assign(prefix) += static_cast<char>(sharding::RowKind::kMeta),
                                   changed.name);
  }
}

}  // namespace

// The operations are in the open batch, or become the next one.
void Replica::note_effects(const ReplyTarget& target, std::string_view operations, Notices notices) {
  if (!waiters_.empty()) waiters_.changed(operations);
  if (!long_scripts_.empty()) long_scripts_.changed(operations);
  if (audience_->any(Topic::kChanges) && range_.value != 0) add_changed_keys(operations, target.writer(), notices);
  if (!notices.empty()) outbox_.add({evaluator_.batch_number(), 0, target.node, std::move(notices)});
}

void Replica::release_notices() {
  outbox_.release(done_batch_, gate_.done_round(),
                  [&](Outbox::Parcel& parcel) { host_.send_notices(range_, parcel.node, std::move(parcel.notices)); });
}

}  // namespace cairn::server
