#include "server/coordination/feed/feed_publisher.h"

#include "server/call/command_sink.h"
#include "server/call/outcome.h"
#include "server/cluster/planner/feed_grants.h"
#include "server/cluster/state/node_state.h"
#include "server/ranges/ranges.h"
#include "server/replica/replica.h"
#include "server/resp/messages.h"
#include "sharding/slot.h"

namespace cairn::server {
namespace {
constexpr Duration kGatherEvents = 10 * kMillisecond, kAfterFailedStep = 200 * kMillisecond;
constexpr Duration kTendEvery = kSecond, kTendAtFirstEvery = 50 * kMillisecond;
constexpr Duration kLeaderAwaited = kSecond;  // Then other ranges have their turn.
constexpr size_t kTroubleBytesMax = 200;
}  // namespace

FeedQueue* FeedPublisher::queue_of(RangeId range) {
  Replica* replica = ranges_.find(range);
  return replica != nullptr ? replica->feed_queue() : nullptr;
}

// What a step has done must outlive this node, whatever the durability of the two keyspaces is.
void FeedPublisher::ask(const CommandSpec& spec, KeyspaceId keyspace, const std::vector<std::string>& words,
                        ReplyDone done) {
  const std::vector<std::string_view> argv(words.begin(), words.end());
  const CommandCall call{&spec, argv, {keyspace, sharding::key_slot(argv[1])}, 2, {{}, Consistency::kQuorum}};
  auto later = [this, done = std::move(done)](std::string_view reply) {
    loop_.run_later([done, reply = std::string(reply)] { done(reply); });
  };
  range_router_.ask(call, range_router_.range_at(call).value_or(kAnyRange), std::move(later),
                    loop_.now() + kLeaderAwaited);
}

bool FeedPublisher::succeeded(RangeId range, bool of_tending, std::string_view reply) {
  const bool failed = reply.starts_with('-');
  if (FeedQueue* queue = queue_of(range))
    queue->note_outcome(of_tending, failed ? take_head(reply).text.substr(0, kTroubleBytesMax) : "");
  return !failed;
}

feeds::Delivery FeedPublisher::delivery_of(RangeId range, FeedQueue& queue) {
  const Feed& feed = queue.feed();
  queue.is_everywhere = queue.is_everywhere || is_everywhere(node_.directory, ranges_.find(range)->keyspace(), feed.id);
  return {feed.id, feed.keep_ms, queue.is_everywhere};
}

void FeedPublisher::publish(RangeId range, Done done) {
  FeedQueue* queue = queue_of(range);
  const bool is_prepared = queue != nullptr && queue->prepare();
  if (!is_prepared || !queue->feed().is_on())
    return loop_.run_later([=] { done(is_prepared ? std::nullopt : std::optional(kGatherEvents)); });
  const FeedQueue::Turn turn = queue->next_turn();
  if (!queue->uncommitted.empty()) return append(range, turn, std::exchange(queue->uncommitted, {}), done);
  ask(feeds::kTakeCommand, ranges_.find(range)->keyspace(), turn.words,
      [this, range, turn, done = std::move(done)](std::string_view reply) { taken(range, turn, reply, done); });
}  // NOLINT(clang-analyzer-cplusplus.NewDeleteLeaks): the loop owns the task

void FeedPublisher::taken(RangeId range, const FeedQueue::Turn& turn, std::string_view reply, const Done& done) {
  std::string_view rest = reply;
  const std::string_view bytes = reply.starts_with('$') ? take_head(rest).text : "";
  const auto page = feeds::Page::decode(bytes);
  if (!page) {
    (void)succeeded(range, false, reply.starts_with('-') ? reply : "-ERR a row of the queue is malformed\r\n");
    return done(kAfterFailedStep);
  }
  FeedQueue* queue = queue_of(range);
  if (queue == nullptr || queue->feed().id != turn.feed) return done(kGatherEvents);
  const bool has_more = queue->took(turn, *page);
  if (!page->rows.empty()) return append(range, turn, std::string(bytes), done);
  queue->note_outcome(false, {});
  done(has_more ? std::optional(kGatherEvents) : std::nullopt);
}

void FeedPublisher::append(RangeId range, const FeedQueue::Turn& turn, std::string page, const Done& done) {
  FeedQueue& queue = *queue_of(range);
  feeds::Delivery delivery = delivery_of(range, queue);
  delivery.queue = turn.queue;
  const Feed& feed = queue.feed();
  const std::vector<std::string> words{std::string(feeds::kAppendCommand.name), std::string(feed.stream),
                                       delivery.encode(), page};
  ask(feeds::kAppendCommand, feed.keyspace, words,
      [this, range, turn, done, bytes = std::move(page)](std::string_view reply) {
        if (!succeeded(range, false, reply)) return done(kAfterFailedStep);
        const feeds::Page appended = *feeds::Page::decode(bytes);
        if (FeedQueue* present = queue_of(range)) present->published(turn, appended);
        done(appended.is_last ? kGatherEvents : 0);
      });
}

void FeedPublisher::tend(RangeId range, Done done) {
  FeedQueue* queue = queue_of(range);
  if (queue == nullptr || !queue->tends_stream()) return loop_.run_later([done] { done(std::nullopt); });
  const feeds::Delivery delivery = delivery_of(range, *queue);
  const Feed& feed = queue->feed();
  ask(feeds::kTendCommand, feed.keyspace,
      {std::string(feeds::kTendCommand.name), std::string(feed.stream), delivery.encode(), ""},
      [this, range, done = std::move(done), has_begun = delivery.is_everywhere](std::string_view reply) {
        const bool is_well = succeeded(range, true, reply);
        done(reply == ":1\r\n" ? 0 : is_well && !has_begun ? kTendAtFirstEvery : kTendEvery);
      });
}  // NOLINT(clang-analyzer-cplusplus.NewDeleteLeaks): the loop owns the task

}  // namespace cairn::server
