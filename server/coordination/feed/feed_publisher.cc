#include "server/coordination/feed/feed_publisher.h"

#include <memory>

#include "base/wait_group.h"
#include "server/call/command_sink.h"
#include "server/call/outcome.h"
#include "server/cluster/planner/feed_grants.h"
#include "server/cluster/state/node_state.h"
#include "server/commands/databases.h"
#include "server/ranges/ranges.h"
#include "server/replica/replica.h"
#include "server/resp/messages.h"
#include "sharding/slot.h"

namespace cairn::server {
namespace {
constexpr Duration kGatherEvents = 10 * kMillisecond, kAfterFailedStep = 200 * kMillisecond;
constexpr Duration kTendEvery = kSecond, kTendAtFirstEvery = 50 * kMillisecond;
// A step waits this long for a leader, and then makes way for other ranges.
constexpr Duration kLeaderAwaited = kSecond;
constexpr size_t kTroubleBytesMax = 200;

// Returns how long to collect events before the next step. Each step costs two log entries, so a busy range collects
// for longer. After a very large page the pause is short, because writes may be waiting for the publisher.
Duration batching_delay_after_page(const feeds::Page& page) {
  constexpr size_t kBusyRows = 4, kBusyBytes = 512, kVeryLargeBytes = 48U << 10U;
  constexpr Duration kGatherWhenBusy = 30 * kMillisecond, kGatherWhenAwaited = 2 * kMillisecond;
  if (!page.is_last) return 0;
  const size_t bytes = page.event_bytes();
  if (bytes >= kVeryLargeBytes) return kGatherWhenAwaited;
  return page.rows.size() >= kBusyRows || bytes >= kBusyBytes ? kGatherWhenBusy : kGatherEvents;
}

std::string_view feed_page_bytes_from_reply(std::string_view reply) {
  return reply.starts_with('$') ? take_head(reply).text : "";
}
}  // namespace

FeedQueue* FeedPublisher::queue_of(RangeId range) {
  Replica* replica = ranges_.find(range);
  return replica != nullptr ? replica->feed_queue() : nullptr;
}

// Steps use QUORUM whatever the durability of the two keyspaces, so that their effects survive the loss of this node.
void FeedPublisher::send_feed_command_at_quorum(const CommandSpec& spec, KeyspaceId keyspace,
                                                const std::vector<std::string>& words, ReplyDone done) {
  const std::vector<std::string_view> argv(words.begin(), words.end());
  const CommandCall call{&spec, argv, {keyspace, sharding::key_slot(argv[1])}, 2, {{}, Consistency::kQuorum}};
  auto later = [this, done = std::move(done)](std::string_view reply) {
    loop_.run_later([done, reply = std::string(reply)] { done(reply); });
  };
  range_router_.ask(call, range_router_.range_at(call).value_or(kAnyRange), std::move(later),
                    loop_.now() + kLeaderAwaited);
}

bool FeedPublisher::record_or_clear_feed_error(RangeId range, bool of_maintenance, std::string_view reply) {
  const bool failed = reply.starts_with('-');
  if (FeedQueue* queue = queue_of(range))
    queue->record_or_clear_error(of_maintenance, failed ? take_head(reply).text.substr(0, kTroubleBytesMax) : "");
  return !failed;
}

feeds::Delivery FeedPublisher::refresh_and_get_delivery_settings(RangeId range, FeedQueue& queue) {
  const Feed& feed = queue.feed();
  queue.is_everywhere =
      queue.is_everywhere || all_ranges_use_feed(node_.directory, ranges_.find(range)->keyspace(), feed.id);
  return {feed.id, feed.keep_ms, queue.is_everywhere};
}

void FeedPublisher::publish_next_page(RangeId range, Done done) {
  FeedQueue* queue = queue_of(range);
  const bool is_prepared = queue != nullptr && queue->sync_stored_state();
  if (!is_prepared || !queue->feed().is_on())
    return loop_.run_later([=] { done(is_prepared ? std::nullopt : std::optional(kGatherEvents)); });
  queue->split_backlog_limit_among(ranges_.map().spans(ranges_.find(range)->keyspace()).size());
  const FeedQueue::Turn turn = queue->next_publish_position();
  if (!queue->next_page.empty()) return append_page_to_stream(range, turn, std::exchange(queue->next_page, {}), done);
  read_page(range, turn, turn.after, [this, range, turn, done = std::move(done)](std::string_view reply) {
    publish_page_from_reply(range, turn, reply, done);
  });
}  // NOLINT(clang-analyzer-cplusplus.NewDeleteLeaks): the loop owns the task

void FeedPublisher::read_page(RangeId range, const FeedQueue::Turn& turn, uint64_t after, ReplyDone done) {
  send_feed_command_at_quorum(feeds::kTakeCommand, ranges_.find(range)->keyspace(),
                              feeds::make_take_queue_page_command(turn.feed, turn.queue, after, turn.undeleted),
                              std::move(done));
}

void FeedPublisher::publish_page_from_reply(RangeId range, const FeedQueue::Turn& turn, std::string_view reply,
                                            const Done& done) {
  const std::string_view bytes = feed_page_bytes_from_reply(reply);
  const auto page = feeds::Page::decode(bytes);
  if (!page) {
    (void)record_or_clear_feed_error(range, false,
                                     reply.starts_with('-') ? reply : "-ERR a row of the queue is malformed\r\n");
    return done(kAfterFailedStep);
  }
  FeedQueue* queue = queue_of(range);
  if (queue == nullptr || queue->feed().id != turn.feed) return done(kGatherEvents);
  const bool has_more = queue->retire_queue_if_drained(turn, *page);
  if (!page->rows.empty()) {
    FeedQueue::Turn rest = turn;
    rest.undeleted.clear();
    return append_page_to_stream(range, rest, std::string(bytes), done);
  }
  queue->record_or_clear_error(false, {});
  done(has_more ? std::optional(kGatherEvents) : std::nullopt);
}

// NOLINTBEGIN(clang-analyzer-cplusplus.NewDeleteLeaks): the analyzer does not see that a std::function frees its target
void FeedPublisher::append_page_to_stream(RangeId range, const FeedQueue::Turn& turn, std::string page,
                                          const Done& done) {
  FeedQueue& queue = *queue_of(range);
  feeds::Delivery delivery = refresh_and_get_delivery_settings(range, queue);
  delivery.queue = turn.queue;
  const Feed& feed = queue.feed();
  const KeyspaceId keyspace = feed.keyspace;
  const std::vector<std::string> words{std::string(feeds::kAppendCommand.name), std::string(feed.stream),
                                       delivery.encode(), page};
  struct Pages {
    std::string appended, following;
  };
  const auto pages = std::make_shared<Pages>(Pages{std::move(page), {}});
  const feeds::Page appended = *feeds::Page::decode(pages->appended);
  const auto both = std::make_shared<WaitGroup>([this, range, turn, done, pages, appended](bool is_in_stream) {
    if (!is_in_stream) return done(kAfterFailedStep);
    if (FeedQueue* present = queue_of(range))
      present->advance_past_published_page(turn, appended, std::move(pages->following));
    done(batching_delay_after_page(appended));
  });
  if (!appended.is_last) {
    both->begin();
    read_page(range, turn, appended.rows.back().number, [pages, both](std::string_view reply) {
      pages->following = feed_page_bytes_from_reply(reply);  // After an error the next step takes that page itself.
      both->end(true);
    });
  }
  send_feed_command_at_quorum(feeds::kAppendCommand, keyspace, words, [this, range, both](std::string_view reply) {
    both->end(record_or_clear_feed_error(range, false, reply));
  });
}

void FeedPublisher::end_old_feeds_and_trim_stream(RangeId range, Done done) {
  FeedQueue* queue = queue_of(range);
  if (queue == nullptr || !queue->is_stream_maintainer()) return loop_.run_later([done] { done(std::nullopt); });
  const std::string list(queue->feed().ended);
  std::vector<EndedFeed> untold = EndedFeed::decode_all(list);
  std::erase_if(untold, [&](const EndedFeed& feed) {
    return queue->told_ends.contains(feed.id) || range_router_.is_keyspace_deleted(feed.keyspace);
  });
  const auto all = std::make_shared<WaitGroup>(
      [this, range, done = std::move(done)](bool are_told) { create_or_trim_stream(range, !are_told, done); });
  for (const EndedFeed& feed : untold) {
    all->begin();
    send_feed_command_at_quorum(
        feeds::kEndCommand, feed.keyspace,
        {std::string(feeds::kEndCommand.name), std::string(feed.stream), feeds::Delivery{feed.id}.encode(), ""},
        [this, range, all, id = feed.id](std::string_view reply) {
          // If a prefix rule has taken over the stream's key, the stream did not exist, so it needs no final
          // entry.
          const bool is_told = !reply.starts_with('-') || reply == error_reply(kFenced);
          if (FeedQueue* present = queue_of(range); present != nullptr && is_told) present->told_ends.insert(id);
          all->end(is_told);
        });
  }
  all->end(true);
}
// NOLINTEND(clang-analyzer-cplusplus.NewDeleteLeaks)

void FeedPublisher::create_or_trim_stream(RangeId range, bool has_unannounced_ends, Done done) {
  FeedQueue* queue = queue_of(range);
  if (queue == nullptr || !queue->feed().is_on()) {
    const bool goes_on = has_unannounced_ends || queue == nullptr;
    return loop_.run_later([done, goes_on] { done(goes_on ? std::optional(kAfterFailedStep) : std::nullopt); });
  }
  const feeds::Delivery delivery = refresh_and_get_delivery_settings(range, *queue);
  const Feed& feed = queue->feed();
  send_feed_command_at_quorum(
      feeds::kTendCommand, feed.keyspace,
      {std::string(feeds::kTendCommand.name), std::string(feed.stream), delivery.encode(), ""},
      [this, range, done = std::move(done), has_begun = delivery.is_everywhere](std::string_view reply) {
        const bool is_well = record_or_clear_feed_error(range, true, reply);
        done(reply == ":1\r\n" ? 0 : is_well && !has_begun ? kTendAtFirstEvery : kTendEvery);
      });
}  // NOLINT(clang-analyzer-cplusplus.NewDeleteLeaks): the loop owns the task

}  // namespace cairn::server
