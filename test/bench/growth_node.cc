#include "test/bench/growth_node.h"

#include <algorithm>
#include <ctime>
#include <stdexcept>

#include "base/steps.h"
#include "server/replica/replica.h"
#include "server/resp/number.h"
#include "server/resp/reply_parser.h"
#include "storage/tablet/tablet.h"

namespace cairn::bench {
namespace {
constexpr Duration kPatience = 2 * kSecond;
constexpr uint32_t kRangesAcross = 4;

uint64_t processor_micros() { return static_cast<uint64_t>(std::clock()) * 1'000'000 / CLOCKS_PER_SEC; }
}  // namespace

GrowthNode::GrowthNode(bool across) : across_(across) {
  harness_.background = this;
  harness_.writers["growth"] = this;
  start();
}

// Small values take the ways of large ones.
void GrowthNode::start() {
  server::NodeOptions options = test::NodeHarness::options("growth");
  options.bootstrap = true;
  options.whole = !across_;
  if (across_) options.ranges = kRangesAcross;
  options.balance = options.balance && !across_;
  options.replica.origin_rows_max = 512;
  options.replica.whole_bytes_max = 4096;
  options.replica.packed_bytes_max = 256;
  options.replica.chunk_bytes = 1024;
  options.replica.work_here_max = 1024;
  options.replica.arguments_here_max = 1024;
  options.store.scan_steps_max = 512;
  options.store.compaction.reads.rows_min = 512;
  node_ = &harness_.start(options);
  if (!harness_.run_until([&] { return node_->node->ready(nullptr); }))
    throw std::runtime_error("the node is not ready");
  require({"EXISTS", "any"});
}

void GrowthNode::restart() {
  harness_.stop(node_->options.addresses.peer);
  harness_.machine.settle();
  start();
  rest();
}

void GrowthNode::skip_random_numbers(uint64_t count) {
  for (; count > 0; --count) (void)harness_.machine.random.next();
}

void GrowthNode::rest() { harness_.run_for(20 * kSecond); }

void GrowthNode::move_to_disk() {
  for (const auto& [range, replica] : node_->node->replicas()) {
    if (range.value == 0) continue;
    bool done = false;
    replica->tablet().compact([&](const Result<void>& /*result*/) { done = true; });
    if (!harness_.run_until([&] { return done; }, 600 * kSecond))
      throw std::runtime_error("the compaction does not end");
  }
  harness_.fs.set_cold(true);
  rest();
}

void GrowthNode::submit(JobPriority priority, Slice slice) {
  harness_.machine.background.submit(priority, [this, priority, slice = std::move(slice)]() mutable {
    const uint64_t before = steps_of_thread();
    const bool more = slice();
    background_steps_ += steps_of_thread() - before;
    if (priority == JobPriority::kLow) upkeep_steps_ += steps_of_thread() - before;
    return more;
  });
}

void GrowthNode::write(storage::File& file, uint64_t offset, std::string_view data, Done done) {
  log_bytes_ += data.size();
  done(file.write_durable(offset, data));
}

std::string GrowthNode::ask(const Words& command) {
  std::string reply;
  uint64_t on_loop = steps_of_thread() - background_steps_;
  node_->session->on_input(test::request(command));
  const auto answered = [&] {
    const uint64_t before = std::exchange(on_loop, steps_of_thread() - background_steps_);
    longest_turn_ = std::max(longest_turn_, on_loop - before);
    const std::string more = node_->take();
    size_t length = 0;
    return !more.empty() && server::reply_length(reply += more, length) != server::ReplyState::kIncomplete;
  };
  return harness_.run_until(answered, kPatience) ? reply : "";
}

void GrowthNode::require(const Words& command) {
  const std::string reply = ask(command);
  if (reply.empty() || reply.starts_with('-')) throw std::runtime_error(sim::to_text(command) + ": " + reply);
}

Spent GrowthNode::measure(const Words& command) {
  longest_turn_ = log_bytes_ = 0;
  const uint64_t before = steps_of_thread() - upkeep_steps_, began = processor_micros();
  const std::string reply = ask(command);
  Spent spent{.rows = steps_of_thread() - upkeep_steps_ - before,
              .written = log_bytes_,
              .turn = longest_turn_,
              .words = reply.size(),
              .micros = processor_micros() - began,
              .refused = reply.starts_with('-')};
  for (size_t i = 0; i < command.size(); ++i) {
    int64_t count = 0;
    const bool counts = i > 0 && command[i - 1] == "COUNT" && server::parse_integer(command[i], count) && count > 0;
    spent.words += command[i].size() + (counts ? static_cast<uint64_t>(count) : 0);
  }
  if (server::ReplyHead head; reply.starts_with(':') && read_reply_head(reply, head) == server::ReplyState::kComplete)
    spent.change = static_cast<uint64_t>(std::max<int64_t>(head.number, 0));
  return spent;
}

}  // namespace cairn::bench
