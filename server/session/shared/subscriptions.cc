#include "server/session/shared/subscriptions.h"

namespace cairn::server {
namespace {
size_t subscription_name_bytes(std::string_view name) { return name.size() + 16; }
}  // namespace

bool Subscriptions::add(uint64_t session, Topic topic, std::string_view name) {
  if (of(session, topic).contains(name)) return true;
  if (count_ == kMax) return false;
  Names& all = names_[static_cast<size_t>(topic)];
  auto entry = all.find(name);
  if (entry == all.end()) {
    if (name_bytes_ + subscription_name_bytes(name) > kNameBytesMax ||
        (topic == Topic::kPattern && all.size() == kPatternsMax))
      return false;
    name_bytes_ += subscription_name_bytes(name);
    entry = all.try_emplace(std::string(name)).first;
  }
  ++count_;
  entry->second.insert(session);
  by_session_[{session, topic}].insert(entry->first);
  return true;
}

void Subscriptions::remove(uint64_t session, Topic topic, std::string_view name) {
  const auto own = by_session_.find({session, topic});
  if (own == by_session_.end() || own->second.erase(name) == 0) return;
  if (own->second.empty()) by_session_.erase(own);
  --count_;
  Names& all = names_[static_cast<size_t>(topic)];
  const auto entry = all.find(name);
  entry->second.erase(session);
  if (!entry->second.empty()) return;
  name_bytes_ -= subscription_name_bytes(name);
  all.erase(entry);
}

size_t Subscriptions::subscriber_count(Topic topic, std::string_view name) const {
  const auto found = names(topic).find(name);
  return found == names(topic).end() ? 0 : found->second.size();
}

const Subscriptions::OwnNames& Subscriptions::of(uint64_t session, Topic topic) const {
  static const OwnNames kNone;
  const auto found = by_session_.find({session, topic});
  return found == by_session_.end() ? kNone : found->second;
}

}  // namespace cairn::server
