#include "server/coordination/indexes/search_cursors.h"

#include <fmt/format.h>

#include <algorithm>

#include "server/resp/messages.h"

namespace cairn::server {

void SearchCursors::open_and_send_first_rows(Cursor cursor, int proto, ReplyDone done) {
  if (cursors_.size() >= kCursorsMax && !close_oldest_abandoned()) {
    return deliver_error_later(fmt::format("ERR this node has {} open cursors; read or delete some", kCursorsMax),
                               std::move(done));
  }
  // Ids are random, so that one from another node or from before a restart finds nothing. JavaScript keeps 53 bits.
  constexpr uint64_t kIdMask = (uint64_t{1} << 53) - 1;
  uint64_t id = 0;
  while (id == 0 || cursors_.contains(id)) id = loop_.random() & kIdMask;
  cursors_[id] = std::make_shared<Cursor>(std::move(cursor));
  send_rows(id, 0, proto, std::move(done));
}

void SearchCursors::read_next_rows(const Owner& owner, uint64_t id, uint64_t count, int proto, ReplyDone done) {
  if (!has(owner, id)) return deliver_error_later(fmt::format("Cursor not found, id: {}", id), std::move(done));
  const TimerId idle_timer = std::exchange(cursors_.at(id)->idle_timer, 0);
  if (idle_timer == 0) return deliver_error_later("ERR another command is reading the cursor", std::move(done));
  loop_.cancel(idle_timer);
  send_rows(id, count, proto, std::move(done));
}

bool SearchCursors::remove(const Owner& owner, uint64_t id) {
  if (!has(owner, id)) return false;
  if (const TimerId idle_timer = cursors_.at(id)->idle_timer; idle_timer != 0) loop_.cancel(idle_timer);
  close(id);
  return true;
}

bool SearchCursors::close_oldest_abandoned() {
  const auto idle_since = [](const auto& one) { return one.second->idle_timer != 0 ? one.second->idle_since : kNever; };
  const auto oldest = std::ranges::min_element(cursors_, {}, idle_since);
  if (oldest == cursors_.end() || idle_since(*oldest) == kNever || loop_.now() < idle_since(*oldest) + kAbandonedAfter)
    return false;
  return remove(Owner(oldest->second->owner), oldest->first);
}

void SearchCursors::close_cursors_of_dropped_indexes(const std::function<bool(const Owner&)>& index_exists) {
  for (auto next = cursors_.begin(); next != cursors_.end();) {
    const auto [id, cursor] = *next++;
    if (!index_exists(cursor->owner)) remove(cursor->owner, id);
  }
}

size_t SearchCursors::count_owned_by(const Owner& owner) const {
  return static_cast<size_t>(
      std::ranges::count_if(cursors_, [&](const auto& one) { return one.second->owner == owner; }));
}

bool SearchCursors::has(const Owner& owner, uint64_t id) const {
  const auto found = cursors_.find(id);
  return found != cursors_.end() && found->second->owner == owner;
}

void SearchCursors::send_rows(uint64_t id, uint64_t count, int proto, ReplyDone done) {
  const std::shared_ptr<Cursor> cursor = cursors_.at(id);
  const auto rows = std::make_shared<std::string>();
  if (count == 0) count = cursor->request->cursor()->rows;
  loop_.run_command_in_background(
      [cursor, rows, count, proto] { *rows = cursor->rows->next_rows(count, proto); },
      [this, id, cursor, rows, done = std::move(done)] { done(finish_read_and_build_reply(id, *cursor, *rows)); });
}

std::string SearchCursors::finish_read_and_build_reply(uint64_t id, Cursor& cursor, const std::string& rows) {
  const size_t bytes_left = cursor.rows->bytes();
  const auto reserve = [&] { return memory_.try_reserve(cursor.memory, MemoryConsumer::kQueries, bytes_left); };
  bool fits = bytes_left == 0 || reserve();
  while (!fits && close_oldest_abandoned()) fits = reserve();
  if (bytes_left == 0 || !fits) {
    cursors_.erase(id);
  } else if (cursors_.contains(id)) {
    cursor.idle_since = loop_.now();
    cursor.idle_timer = loop_.run_after(cursor.request->cursor()->idle_ms * kMillisecond, [this, id] { close(id); });
  }
  if (!fits) return error_reply(memory_.refuse(MemoryConsumer::kQueries));
  return rows.starts_with('-') ? rows : fmt::format("*2\r\n{}:{}\r\n", rows, bytes_left == 0 ? 0 : id);
}

// The rows are freed in the background, because many of them would stall the event loop.
void SearchCursors::close(uint64_t id) {
  const std::shared_ptr<Cursor> cursor = std::move(cursors_.extract(id).mapped());
  if (cursor->idle_timer == 0) return;
  cursor->memory = {};
  loop_.run_command_in_background([cursor] { cursor->rows.reset(); }, [] {});
}

void SearchCursors::deliver_error_later(std::string_view error, ReplyDone done) const {
  loop_.run_later([reply = error_reply(error), done = std::move(done)] { done(reply); });
}

}  // namespace cairn::server
