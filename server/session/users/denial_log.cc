#include "server/session/users/denial_log.h"

#include <algorithm>
#include <tuple>

namespace cairn::server {

void DenialLog::add(Entry entry) {
  constexpr ptrdiff_t kCompared = 10;
  const auto kind = [](const Entry& one) { return std::tie(one.reason, one.context, one.object, one.user); };
  const auto end = entries_.begin() + std::min(kCompared, std::ssize(entries_));
  const auto equal = std::find_if(entries_.begin(), end, [&](const Entry& earlier) {
    return kind(earlier) == kind(entry) && entry.at <= earlier.at + 60 * kSecond;
  });
  entry.id = equal != end ? equal->id : next_id_++;
  entry.first_at = equal != end ? equal->first_at : entry.at;
  if (equal != end) {
    entry.count += equal->count;
    entries_.erase(equal);
  }
  entries_.push_front(std::move(entry));
  if (entries_.size() > kEntriesMax) entries_.pop_back();
}

}  // namespace cairn::server
