#include "server/session/tracking.h"

#include "server/session/session.h"

namespace cairn::server {
namespace {

// A notice names a writer only to its own node.
bool is_writer(uint64_t session, uint64_t writer) { return writer != 0 && own_part_of(session) == own_part_of(writer); }
NodeId node_of_session(uint64_t session) { return NodeId{session >> kSessionBits}; }

// RESP2 has no pushes: there it is a message of a channel.
std::string invalidation(int proto, const std::string* key) {
  std::string text;
  RespWriter push(text, proto);
  push.push(proto == 3 ? 2 : 3);
  if (proto == 2) push.bulk("message");
  push.bulk(proto == 3 ? "invalidate" : Tracking::kChannel);
  if (key == nullptr) {
    push.null();
  } else {
    push.array(1);
    push.bulk(*key);
  }
  return text;
}

}  // namespace

Tracking::Mode* Tracking::find(uint64_t session) {
  const auto found = modes_.find(session);
  return found == modes_.end() ? nullptr : &found->second;
}

bool Tracking::is_remote(uint64_t session) const {
  const NodeId node = node_of_session(session);
  return node.value != 0 && node != hub_.peers->self();
}

// A connection that is tracked already keeps its prefixes.
void Tracking::start(uint64_t session, Mode mode) {
  for (const std::string& prefix : mode.prefixes) prefixes_[prefix].insert(session);
  if (Mode* earlier = find(session)) {
    mode.prefixes.merge(earlier->prefixes);
    mode.confirmed = earlier->confirmed;
  }
  if (is_remote(mode.redirect)) {
    hub_.peers->tell(node_of_session(mode.redirect),
                     {.kind = Notice::Kind::kRedirect, .sender = session, .number = mode.redirect});
  }
  modes_[session] = std::move(mode);
  hub_.peers->listen(Topic::kChanges, {}, modes_.size());
}

void Tracking::stop(uint64_t session) {
  const auto mode = modes_.extract(session);
  if (!mode) return;
  for (const std::string& prefix : mode.mapped().prefixes) {
    prefixes_[prefix].erase(session);
    if (prefixes_[prefix].empty()) prefixes_.erase(prefix);
  }
  if (modes_.empty()) all_changed();
  hub_.peers->listen(Topic::kChanges, {}, modes_.size());
}

// Nobody tracks what the target has cached any more.
void Tracking::closed(uint64_t session) {
  targets_.erase(session);
  if (const Mode* mode = find(session); mode != nullptr && mode->redirect != 0) {
    hub_.listeners.post({.kind = Notice::Kind::kRedirectedAll, .sender = session, .number = mode->redirect});
  }
  stop(session);
}

void Tracking::read(uint64_t session, uint64_t sequence, std::string_view key) {
  const auto [entry, is_new] = readers_.try_emplace(std::string(key));
  if (is_new) key_bytes_ += key.size();
  reads_ += entry->second.insert_or_assign(session, sequence).second ? 1 : 0;
  if (reads_ <= kReadsMax && key_bytes_ <= kKeyBytesMax) return;
  // Two for each new one. The neighbours in a hash table are as good as any.
  auto victim = entry;
  for (int i = 0; i < 2; ++i) {
    if (++victim == readers_.end()) victim = readers_.begin();
    hub_.listeners.post({.kind = Notice::Kind::kChanged, .name = victim->first, .number = 1});
  }
}

void Tracking::take(const Notice& notice) {
  const auto answer_broken = [&] {
    if (!is_remote(notice.sender)) return redirect_broken(notice.sender, notice.number);
    hub_.peers->tell(node_of_session(notice.sender),
                     {.kind = Notice::Kind::kRedirectBroken, .sender = notice.sender, .number = notice.number});
  };
  switch (notice.kind) {
    case Notice::Kind::kChanged:
      return notice.number != 0 ? tell_readers(notice.name, 0) : changed(notice.name, notice.sender);
    case Notice::Kind::kAllChanged:
      for (const uint64_t target : targets_) redirected(target, nullptr);
      return all_changed();
    case Notice::Kind::kRedirectBroken: return redirect_broken(notice.sender, notice.number);
    case Notice::Kind::kRedirect:
      if (hub_.find(notice.number) == nullptr) return answer_broken();
      targets_.insert(notice.number);
      return;
    default:
      if (is_remote(notice.number)) return hub_.peers->tell(node_of_session(notice.number), notice);
      if (!redirected(notice.number, notice.kind == Notice::Kind::kRedirectedKey ? &notice.name : nullptr))
        answer_broken();
  }
}

void Tracking::changed(const std::string& key, uint64_t writer) {
  tell_readers(key, writer);
  for (const auto& [prefix, sessions] : prefixes_) {
    if (!key.starts_with(prefix)) continue;
    for (const uint64_t id : sessions) {
      // The node does not know which of its keys the connection is reading just now.
      Session* session = hub_.find(id);
      if (session != nullptr && !(is_writer(id, writer) && modes_.at(id).no_loop)) invalidate(*session, &key, true);
    }
  }
}

// A read without a reply may bring the old value or the new one. So its invalidation goes behind the reply, and the key
// stays tracked. Other invalidations pass the replies that are late.
void Tracking::tell_readers(const std::string& key, uint64_t writer) {
  const auto entry = readers_.find(key);
  if (entry == readers_.end()) return;
  reads_ -= std::erase_if(entry->second, [&](const auto& reader) {
    const auto& [id, sequence] = reader;
    Session* session = hub_.find(id);
    const Mode* mode = find(id);
    if (session == nullptr || mode == nullptr || mode->broadcast) return true;
    if (is_writer(id, writer) && mode->no_loop) return false;  // it may cache what it has written
    const bool reading = session->owes_reply(sequence);
    invalidate(*session, &key, reading);
    return !reading;
  });
  if (!entry->second.empty()) return;
  key_bytes_ -= key.size();
  readers_.erase(entry);
}

void Tracking::all_changed() {
  bool reading = false;
  for (const auto& [id, mode] : modes_) {
    Session* session = hub_.find(id);
    if (session == nullptr || !mode.confirmed) continue;
    invalidate(*session, nullptr, false);
    if (session->outstanding_commands() == 0) continue;
    reading = true;
    if (mode.redirect == 0) invalidate(*session, nullptr, true);
  }
  if (reading) return;
  readers_ = {};
  reads_ = key_bytes_ = 0;
}

void Tracking::invalidate(Session& session, Key key, bool behind_replies) {
  const uint64_t target = modes_.at(session.id()).redirect;
  if (target != 0) {
    take({.kind = key != nullptr ? Notice::Kind::kRedirectedKey : Notice::Kind::kRedirectedAll,
          .name = key != nullptr ? *key : "",
          .sender = session.id(),
          .number = target});
  } else if (session.client().proto == 3) {
    session.push(invalidation(3, key), behind_replies);
  }
}

bool Tracking::redirected(uint64_t target, Key key) {
  Session* session = hub_.find(target);
  if (session == nullptr) return false;
  if (session->client().proto == 3 || session->client().subscribed)
    session->push(invalidation(session->client().proto, key), true);
  return true;
}

void Tracking::redirect_broken(uint64_t id, uint64_t target) {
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
  session->push(text, true);
}

}  // namespace cairn::server
