#include "server/session/client_tracking.h"

#include <algorithm>

#include "server/commands/acl/user.h"
#include "server/commands/transaction.h"
#include "server/session/session.h"

namespace cairn::server {
namespace {

// Keys that share a hash cause needless invalidations, which this number makes rare.
constexpr size_t kChangeHashes = 65536;

// A notice names the writing connection only on that connection's node, so the node part of the id is ignored.
bool is_writing_session(uint64_t session, uint64_t writer) {
  return writer != 0 && own_part_of(session) == own_part_of(writer);
}
NodeId node_of_session(uint64_t session) { return NodeId{session >> kSessionBits}; }

// Encodes an invalidation. RESP2 has no push replies, so there it is a pub/sub message.
std::string encode_invalidation_message(int proto, Argv keys) {
  std::string text;
  RespWriter push(text, proto);
  push.push(proto == 3 ? 2 : 3);
  if (proto == 2) push.bulk("message");
  push.bulk(proto == 3 ? "invalidate" : ClientTracking::kChannel);
  keys.empty() ? push.null() : push.array(keys.size());
  for (const std::string_view key : keys) push.bulk(key);
  return text;
}

std::vector<std::string_view> sorted_keys(const ClientTracking::Change& change) {
  std::vector<std::string_view> keys(change.keys.begin(), change.keys.end());
  std::ranges::sort(keys);
  return keys;
}

Argv sorted_keys_with_prefix(Argv sorted, std::string_view prefix) {
  const auto first = std::ranges::lower_bound(sorted, prefix);
  return {first, std::partition_point(first, sorted.end(), [&](auto key) { return key.starts_with(prefix); })};
}

// Filters a broadcast invalidation down to the keys that the user may read. A change does not name its database, so a
// key that is readable in only some databases invalidates all keys. Returns nothing if no key is readable.
std::optional<Argv> filter_readable_keys(const Session& session, Argv keys, std::vector<std::string_view>& kept) {
  const Login& login = session.client().login;
  if (keys.empty() || !login.restricted) return keys.empty() ? std::nullopt : std::optional(keys);
  kept.clear();
  for (const std::string_view key : keys) {
    if (login.user->may_read(key, true)) {
      kept.push_back(key);
    } else if (login.user->may_read(key, false)) {
      return Argv();
    }
  }
  return kept.empty() ? std::nullopt : std::optional(Argv(kept));
}

// Returns the user's name as notices carry it, which is empty for `default`.
std::string user_name_for_notice(const Session* session) {
  return session == nullptr || session->client().login.user->name == acl::kDefaultName
             ? ""
             : session->client().login.user->name;
}

size_t hash_of_key(std::string_view key) { return std::hash<std::string_view>()(key); }

void record_read_in_flight(ClientTracking::Mode& mode, Session& session, uint64_t sequence, std::string_view key) {
  auto& order = mode.reading_order;
  for (; !order.empty() && !session.pushes().owes_reply(order.front().second); order.pop_front()) {
    const auto last = mode.reading.find(order.front().first);
    if (last != mode.reading.end() && !session.pushes().owes_reply(last->second)) mode.reading.erase(last);
  }
  mode.reading[order.emplace_back(hash_of_key(key), sequence).first] = sequence;
}

uint64_t last_inflight_read_sequence(const ClientTracking::Mode& mode, Argv keys) {
  uint64_t sequence = 0;
  for (const std::string_view key : keys) {
    if (const auto read = mode.reading.find(hash_of_key(key)); read != mode.reading.end())
      sequence = std::max(sequence, read->second);
  }
  return sequence;
}

}  // namespace

ClientTracking::Mode* ClientTracking::find(uint64_t session) {
  const auto found = modes_.find(session);
  return found == modes_.end() ? nullptr : &found->second;
}

bool ClientTracking::is_session_on_other_node(uint64_t session) const {
  const NodeId node = node_of_session(session);
  return node.value != 0 && node != hub_.peers->self();
}

// A connection that is tracked already keeps its prefixes.
void ClientTracking::enable_for_session(uint64_t session, Mode mode) {
  for (const std::string& prefix : mode.prefixes) prefixes_[prefix].insert(session);
  if (Mode* earlier = find(session)) {
    mode.prefixes.merge(earlier->prefixes);
    mode.confirmed = earlier->confirmed;
    mode.reading = std::move(earlier->reading);
    mode.reading_order = std::move(earlier->reading_order);
  }
  if (is_session_on_other_node(mode.redirect)) {
    hub_.peers->queue_notice(node_of_session(mode.redirect), {.kind = Notice::Kind::kRedirect,
                                                              .name = user_name_for_notice(hub_.find(session)),
                                                              .sender = session,
                                                              .number = mode.redirect});
  }
  modes_[session] = std::move(mode);
  hub_.peers->announce_subscriber_count(Topic::kChanges, {}, modes_.size());
}

void ClientTracking::disable_for_session(uint64_t session) {
  const auto mode = modes_.extract(session);
  if (!mode) return;
  for (const std::string& prefix : mode.mapped().prefixes) {
    prefixes_[prefix].erase(session);
    if (prefixes_[prefix].empty()) prefixes_.erase(prefix);
  }
  if (modes_.empty()) invalidate_all_clients();
  hub_.peers->announce_subscriber_count(Topic::kChanges, {}, modes_.size());
}

// Nobody tracks what the target has cached any more.
void ClientTracking::disable_and_invalidate_redirect(uint64_t session) {
  targets_.erase(session);
  if (const Mode* mode = find(session); mode != nullptr && mode->redirect != 0) {
    hub_.listeners.queue_for_delivery(
        {.kind = Notice::Kind::kRedirectedAll, .sender = session, .number = mode->redirect});
  }
  disable_for_session(session);
}

void ClientTracking::track_key_read(uint64_t session, uint64_t sequence, std::string_view key) {
  Mode& mode = modes_.at(session);
  mode.told_all = 0;
  if (mode.broadcast) {
    if (Session* reader = hub_.find(session)) record_read_in_flight(mode, *reader, sequence, key);
    return;
  }
  const auto [entry, is_new] = readers_.try_emplace(std::string(key));
  if (is_new) key_bytes_ += key.size();
  reads_ += entry->second.insert_or_assign(session, sequence).second ? 1 : 0;
  constexpr size_t kBytesOfKey = 128, kBytesOfRead = 48;  // The sizes of a node in each of the two maps.
  const size_t bytes = key_bytes_ + readers_.size() * kBytesOfKey + reads_ * kBytesOfRead;
  if (reads_ <= kReadsMax && key_bytes_ <= kKeyBytesMax && bytes <= bytes_max_) return;
  // Evict two keys for each new one. Its neighbours in the hash table serve as a random choice.
  auto victim = entry;
  for (int i = 0; i < 2; ++i) {
    if (++victim == readers_.end()) victim = readers_.begin();
    hub_.listeners.queue_for_delivery({.kind = Notice::Kind::kChanged, .name = victim->first});
  }
}

std::optional<TrackedCall> ClientTracking::track_script(uint64_t session, uint64_t sequence) {
  const Mode* mode = find(session);
  if (mode == nullptr || !mode->reads) return std::nullopt;
  latest_changes_.resize(kChangeHashes);
  return TrackedCall{session, sequence, changes_};
}

void ClientTracking::track_script_reads(const ScriptReads& reads) {
  const TrackedCall& call = reads.call;
  const Mode* mode = find(call.session);
  if (mode == nullptr || mode->broadcast || latest_changes_.empty()) return;
  if (!reads.is_complete) hub_.listeners.queue_for_delivery({.kind = Notice::Kind::kCacheVoid, .number = call.session});
  for (const std::string& key : reads.keys) {
    track_key_read(call.session, call.sequence, key);
    if (latest_changes_[hash_of_key(key) % kChangeHashes] > call.changes)
      hub_.listeners.queue_for_delivery({.kind = Notice::Kind::kChanged, .name = key});
  }
}

void ClientTracking::apply_invalidation_or_redirect(const Notice& notice) {
  const auto answer_broken = [&] {
    if (!is_session_on_other_node(notice.sender)) return mark_and_report_broken_redirect(notice.sender, notice.number);
    hub_.peers->queue_notice(node_of_session(notice.sender),
                             {.kind = Notice::Kind::kRedirectBroken, .sender = notice.sender, .number = notice.number});
  };
  switch (notice.kind) {
    case Notice::Kind::kChanged:
      return invalidate_key_for_readers(notice.name, {});  // The key is evicted from the table.
    case Notice::Kind::kAllChanged:
      for (const uint64_t target : targets_) send_to_redirect_target(target, {});
      return invalidate_all_clients();
    case Notice::Kind::kCacheVoid:
      if (Session* session = tracks(notice.number) ? hub_.find(notice.number) : nullptr)
        send_invalidation(*session, {}, true);
      return;
    case Notice::Kind::kRedirectBroken: return mark_and_report_broken_redirect(notice.sender, notice.number);
    case Notice::Kind::kRedirect:
      if (const Session* target = hub_.find(notice.number);
          target == nullptr || user_name_for_notice(target) != notice.name)
        return answer_broken();
      targets_.insert(notice.number);
      return;
    default:
      if (is_session_on_other_node(notice.number))
        return hub_.peers->queue_notice(node_of_session(notice.number), notice);
      std::vector<std::string_view> keys;
      if (notice.kind == Notice::Kind::kRedirectedKey) keys = {notice.name};
      if (notice.kind == Notice::Kind::kRedirectedKeys && !read_words(notice.data, keys)) return;
      if (!send_to_redirect_target(notice.number, keys)) answer_broken();
  }
}

// With NOLOOP a connection may cache what it has written.
bool ClientTracking::should_skip_own_write(uint64_t session, const Change& change) const {
  return is_writing_session(session, change.writer) && (change.writer_told || modes_.at(session).no_loop);
}

void ClientTracking::invalidate_changed_keys(const Change& change) {
  ++changes_;
  for (const std::string& key : change.keys) {
    if (!latest_changes_.empty()) latest_changes_[hash_of_key(key) % kChangeHashes] = changes_;
    invalidate_key_for_readers(key, change);
  }
  if (prefixes_.empty()) return;
  const std::vector<std::string_view> all = sorted_keys(change);
  std::vector<std::string_view> kept;
  for (const auto& [prefix, sessions] : prefixes_) {
    const Keys keys = sorted_keys_with_prefix(all, prefix);
    if (keys.empty()) continue;
    for (const uint64_t id : sessions) {
      Session* session = hub_.find(id);
      if (session == nullptr || should_skip_own_write(id, change)) continue;
      if (const auto named = filter_readable_keys(*session, keys, kept)) send_invalidation(*session, *named, true);
    }
  }
}

// Invalidates the cache of the connection that has written. The invalidation follows the next reply, which is that of
// the write or an earlier one. Only replies to reads of the same keys may delay it further.
bool ClientTracking::invalidate_writer_cache(const Change& change) {
  if (change.writer == 0) return false;
  const uint64_t id = tracks(change.writer) ? change.writer : own_part_of(change.writer);
  const Mode* mode = find(id);
  Session* session = mode != nullptr ? hub_.find(id) : nullptr;
  if (session == nullptr || mode->no_loop || mode->redirect != 0 || session->client().proto != 3 ||
      session->outstanding_commands() == 0)
    return false;
  if (!mode->broadcast) {
    for (const std::string& key : change.keys) invalidate_key_read_by_writer(*session, key);
    return true;
  }
  const std::vector<std::string_view> all = sorted_keys(change);
  std::vector<std::string_view> kept;
  for (const std::string& prefix : mode->prefixes) {
    const Keys keys = sorted_keys_with_prefix(all, prefix);
    if (const auto named = filter_readable_keys(*session, keys, kept))
      session->pushes().send_after_reply(last_inflight_read_sequence(*mode, keys),
                                         encode_invalidation_message(3, *named));
  }
  return true;
}

void ClientTracking::invalidate_key_read_by_writer(Session& session, const std::string& key) {
  const auto entry = readers_.find(key);
  if (entry == readers_.end() || !entry->second.contains(session.id())) return;
  const uint64_t sequence = entry->second.at(session.id());
  const std::string_view keys[] = {key};
  session.pushes().send_after_reply(sequence, encode_invalidation_message(3, keys));
  // invalidate_key_for_readers() removes an empty entry.
  if (!session.pushes().owes_reply(sequence)) reads_ -= entry->second.erase(session.id());
}

// Invalidates the caches of connections whose flush is running. A flush runs alone, so they have no read in flight.
void ClientTracking::invalidate_flushing_clients() {
  for (auto& [id, mode] : modes_) {
    Session* session = mode.flush && mode.redirect == 0 ? hub_.find(id) : nullptr;
    if (session == nullptr || !session->pushes().owes_reply(*mode.flush)) continue;
    send_invalidation(*session, {}, false);
    ++mode.told_all;
  }
}

// A read without a reply may bring the old value or the new one. So its invalidation goes behind the reply, and the key
// stays tracked. Other invalidations pass the replies that are late.
void ClientTracking::invalidate_key_for_readers(const std::string& key, const Change& change) {
  const auto entry = readers_.find(key);
  if (entry == readers_.end()) return;
  reads_ -= std::erase_if(entry->second, [&](const auto& reader) {
    const auto& [id, sequence] = reader;
    Session* session = hub_.find(id);
    const Mode* mode = find(id);
    if (session == nullptr || mode == nullptr || mode->broadcast) return true;
    if (should_skip_own_write(id, change)) return false;
    const bool reading = session->pushes().owes_reply(sequence);
    const std::string_view keys[] = {key};
    send_invalidation(*session, keys, reading);
    return !reading;
  });
  if (!entry->second.empty()) return;
  key_bytes_ -= key.size();
  readers_.erase(entry);
}

void ClientTracking::invalidate_after_acl_change(const Session& session) {
  if (tracks(session.id()))
    hub_.listeners.queue_for_delivery({.kind = Notice::Kind::kCacheVoid, .number = session.id()});
}

void ClientTracking::invalidate_all_clients() {
  bool reading = false;
  for (auto& [id, mode] : modes_) {
    Session* session = hub_.find(id);
    if (session == nullptr || !mode.confirmed) continue;
    if (mode.told_all > 0) {
      --mode.told_all;
      continue;
    }
    send_invalidation(*session, {}, false);
    if (session->outstanding_commands() == 0) continue;
    reading = true;
    if (mode.redirect == 0) send_invalidation(*session, {}, true);
  }
  if (reading) return;
  readers_ = {};
  reads_ = key_bytes_ = 0;
}

void ClientTracking::send_invalidation(Session& session, Keys keys, bool behind_replies) {
  const uint64_t target = modes_.at(session.id()).redirect;
  if (target == 0) {
    if (session.client().proto == 3)
      session.pushes().send_or_disconnect_on_overflow(encode_invalidation_message(3, keys), behind_replies);
    return;
  }
  Notice notice{.kind = Notice::Kind::kRedirectedAll, .sender = session.id(), .number = target};
  if (keys.empty()) return apply_invalidation_or_redirect(notice);
  if (keys.size() > 1) {
    notice.kind = Notice::Kind::kRedirectedKeys;
    append_words(notice.data, keys);
  } else {
    notice.kind = Notice::Kind::kRedirectedKey;
    notice.name = keys.front();
  }
  apply_invalidation_or_redirect(notice);
}

bool ClientTracking::send_to_redirect_target(uint64_t target, Keys keys) {
  Session* session = hub_.find(target);
  if (session == nullptr) return false;
  if (session->client().proto == 3 || session->client().subscribed)
    session->pushes().send_or_disconnect_on_overflow(encode_invalidation_message(session->client().proto, keys), true);
  return true;
}

void ClientTracking::mark_and_report_broken_redirect(uint64_t id, uint64_t target) {
  Mode* mode = find(id);
  Session* session = hub_.find(id);
  if (mode == nullptr || session == nullptr || mode->redirect != target) return;
  mode->redirect_broken = true;
  if (session->client().proto != 3 || !mode->confirmed) return;
  std::string text;
  RespWriter push(text, 3);
  push.push(2);
  push.bulk("tracking-redir-broken");
  push.integer(static_cast<int64_t>(target));
  session->pushes().send_or_disconnect_on_overflow(text, true);
}

}  // namespace cairn::server
