// Long strings: their bytes are replicated as chunk rows under a fresh version, a few at a time between other commands'
// entries, and then the command that writes them is evaluated once more and names them in a meta row.
#include <algorithm>
#include <utility>

#include "base/codec.h"
#include "base/plant.h"
#include "server/replica/replica.h"
#include "storage/rows/write_batch.h"

namespace cairn::server {
namespace {
constexpr uint64_t kChunksPerEntry = 3;  // of one string; what a small command may have to wait for
constexpr uint64_t kEntriesPending = 6;  // proposed and not committed, of all long strings of a range

}  // namespace

// The command waits, and others with it that name its keys, until the rows that its evaluation wants are committed.
void Replica::start_chunks(WaitingCommand& waiting) {
  queues_.set_chunked_bytes(waiting, waiting.chunked_bytes + evaluator_.take_chunks(waiting.state));
  waiting.waits_for = WaitsFor::kChunks;
  chunking_.push_back(waiting.id);
}

void Replica::serve_chunks() {
  for (const uint64_t id : std::exchange(chunks_done_, {})) {
    if (WaitingCommand* waiting = queues_.find(id)) {
      waiting->waits_for = WaitsFor::kNothing;
      run_waiting(id);
    }
  }
  const uint64_t leadership = leadership_;
  while (leadership == leadership_ && !chunking_.empty() && host_.has_memory() &&
         chunks_pending_ < kEntriesPending * kChunksPerEntry * options_.chunk_bytes) {
    const uint64_t id = chunking_.front();
    WaitingCommand* waiting = queues_.find(id);
    const bool cleared = waiting != nullptr && is_void(*waiting);
    if (waiting != nullptr && leads() && can_store() && (!cleared || CAIRN_PLANTED("chunks-survive-clear"))) {
      propose_chunks(*waiting);
      continue;
    }
    // It is evaluated again, here or elsewhere, or refused.
    chunking_.pop_front();
    if (waiting == nullptr) continue;
    waiting->waits_for = WaitsFor::kNothing;
    if (can_store() || !leads()) {
      run_waiting(id);
    } else {
      refuse_for_room(*waiting);
    }
  }
}

// The next rows of one command's strings, as an entry of their own with what the turn has gathered before.
void Replica::propose_chunks(WaitingCommand& waiting) {
  begin_turn();
  uint64_t bytes = 0;
  std::string key;
  auto text = std::find_if(waiting.state.chunked.begin(), waiting.state.chunked.end(),
                           [](const auto& t) { return !t.complete(); });
  for (; text != waiting.state.chunked.end() && bytes < kChunksPerEntry * options_.chunk_bytes;) {
    const std::string_view chunk = std::string_view(text->bytes).substr(text->proposed, options_.chunk_bytes);
    key = text->rows_prefix();
    put_big_u32(key, static_cast<uint32_t>(text->proposed / options_.chunk_bytes));
    evaluator_.open_batch().put(key, chunk);
    text->proposed += chunk.size();
    bytes += chunk.size();
    if (text->complete()) ++text;
  }
  chunks_pending_ += bytes;
  host_.metrics().chunk_bytes.add_owned(bytes);
  const bool last = text == waiting.state.chunked.end();
  if (last) chunking_.pop_front();
  after_batch(evaluator_.batch_number(), [this, bytes, id = last ? waiting.id : 0, leadership = leadership_] {
    if (leadership != leadership_) return;
    chunks_pending_ -= bytes;
    if (id != 0) chunks_done_.push_back(id);
    host_.touch(*this);
  });
  propose_batch();
}

// Rows that no meta row is going to name.
void Replica::discard_chunks(WaitingCommand& waiting) {
  for (const LongString& text : waiting.state.chunked) {
    if (text.proposed == 0 || text.used || !leads()) continue;
    begin_turn();
    evaluator_.open_batch().remove_prefix(text.rows_prefix());
  }
  queues_.set_chunked_bytes(waiting, 0);
  waiting.state.chunked.clear();
  waiting.state.owners.clear();
}

}  // namespace cairn::server
