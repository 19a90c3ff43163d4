#include "test/bench/counts/counted_nodes.h"

#include <algorithm>
#include <stdexcept>

#include "base/codec.h"
#include "server/replica/replica.h"
#include "server/resp/reply_parser.h"
#include "sharding/slot.h"
#include "test/bench/counts/meter.h"

namespace cairn::bench {
namespace {
constexpr size_t kLengthInBatch = 4;  // docs/internals/formats/log.md
constexpr uint64_t kColdCacheBytes = 64U << 10U;
constexpr int kIdleTurnsMax = 8;
constexpr Duration kPatience = 10 * kSecond;
constexpr uint64_t kSegmentBytes = 16u << 20;  // One segment holds all that is written.

// Removes the whole replies at the front, and says how many they were.
size_t take_replies(std::string& received) {
  size_t count = 0;
  for (size_t length = 0; server::reply_length(received, length) == server::ReplyState::kComplete; ++count) {
    if (received[0] == '-' || received.starts_with("$-") || received.starts_with("*0"))
      throw std::runtime_error("a command was answered with " + received.substr(0, length));
    received.erase(0, length);
  }
  return count;
}
}  // namespace

CountedNodes::CountedNodes(const Layout& layout) {
  for (const std::string name : {"one", "two", "three"}) {
    server::NodeOptions options = test::NodeHarness::options(name);
    options.bootstrap = name == "one";
    if (!options.bootstrap) options.join = {"one:7379"};
    options.initial_nodes = layout.nodes;
    options.replication_factor = layout.copies;
    options.ranges = layout.ranges;
    if (layout.memtable_bytes != 0) options.store.memtable_bytes = layout.memtable_bytes;
    if (layout.cold) {
      options.store.block_cache_bytes = kColdCacheBytes;
      options.store.hot_row_bytes = 0;
      harness_.fs.set_cold(true);
      harness_.reader = this;
    }
    options.balance = false;
    options.log.first_segment_bytes = options.log.segment_bytes = kSegmentBytes;
    harness_.writers[name] = this;
    harness_.start(options);
    if (harness_.nodes.size() == layout.nodes) break;
  }
  const auto ready = [](const auto& entry) { return entry.second.node->ready(nullptr); };
  if (!harness_.run_until([&] { return std::ranges::all_of(harness_.nodes, ready) && leader() != nullptr; }))
    throw std::runtime_error("the nodes are not ready");
  harness_.run_for(3 * kSecond);
  for (auto& [address, node] : harness_.nodes) {
    if ((&node != leader()) == (layout.nodes > 1)) door_ = &node;
  }
}

test::HarnessNode* CountedNodes::leader() {
  for (auto& [address, n] : harness_.nodes) {
    const auto& replicas = n.node->replicas();
    const auto found = replicas.find(n.node->directory().range_map().locate({{}, 0}).value_or(RangeId()));
    if (found != replicas.end() && found->second->leads()) return &n;
  }
  return nullptr;
}

void CountedNodes::write(storage::File& file, uint64_t offset, std::string_view data, DurableWriter::Done done) {
  log_bytes_ += get_fixed<uint32_t>(data.data() + kLengthInBatch);
  Result<void> result;
  const auto work = [&] { result = file.write_durable(offset, data); };
  cairn_not_counted(std::cref(work));
  done(std::move(result));
}

void CountedNodes::read(const storage::File& file, uint64_t offset, std::span<char> out, AsyncReader::Done done) {
  reads_.emplace_back(&file, offset, out, std::move(done));
}

bool CountedNodes::end_reads() {
  if (reads_.empty()) return false;
  ending_reads_.swap(reads_);
  for (Read& read : ending_reads_) {
    Result<size_t> got = 0;
    const auto work = [&] { got = read.file->read_at(read.offset, read.out); };
    cairn_not_counted(std::cref(work));
    read.done(std::move(got));
  }
  ending_reads_.clear();
  return true;
}

bool CountedNodes::is_forwarded(std::string_view key) const {
  const server::Node& node = *door_->node;
  const auto found =
      node.replicas().find(node.directory().range_map().locate({{}, sharding::key_slot(key)}).value_or(RangeId()));
  return found == node.replicas().end() || !found->second->leads();
}

// False if there was nothing to do.
bool CountedNodes::turn() {
  bool worked = false;
  for (bool more = true; more; worked = worked || more) {
    const auto in_background = [&] { more = harness_.machine.background.run_one(); };
    more = harness_.machine.loop.run_one() || end_reads();
    if (!more) cairn_not_counted(std::cref(in_background));
  }
  for (auto& [address, n] : harness_.nodes) n.node->data_plane().end_turn();
  return worked;
}

void CountedNodes::answer(const std::string& pipeline, size_t depth) {
  server::Session& session = *door_->session;
  std::string received;
  const auto read = [&] {
    for (auto& output = session.output(); !output.empty(); output.consume(output.front().size()))
      received += output.front();
    depth -= take_replies(received);
  };
  const Instant end = harness_.machine.clock.now() + kPatience;
  session.on_input(pipeline);
  for (int idle = 0; depth > 0;) {
    idle = turn() ? 0 : idle + 1;
    if (idle > kIdleTurnsMax) harness_.step();  // to the next timer
    if (harness_.machine.clock.now() > end) throw std::runtime_error("a command is not answered");
    if (session.output().empty()) continue;
    cairn_not_counted(std::cref(read));
    session.on_output_sent();
  }
}

void CountedNodes::run(std::span<const std::string> pipelines, size_t depth) {
  for (const std::string& pipeline : pipelines) answer(pipeline, depth);
  while (turn()) {
  }
}

Counts CountedNodes::count(std::span<const std::string> pipelines, size_t depth) {
  log_bytes_ = 0;
  const uint64_t allocations = cairn_counted([&] { run(pipelines, depth); });
  return {.allocations = allocations, .log_bytes = log_bytes_};
}

}  // namespace cairn::bench
