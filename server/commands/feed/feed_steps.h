// The rows of a change feed's queues, and the internal commands that move their events into the feed's stream
// (docs/design/replication.md#change-feeds).
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "server/commands/command.h"

namespace cairn::server::feeds {

// Each generation of a range has a queue of its own. Its rows lie among those of the anchor, a key at the start of the
// range, so they outlast splits and merges and can be found like any key.
struct QueueName {
  uint64_t generation = 0;
  std::string anchor = {};
  friend auto operator<=>(const QueueName&, const QueueName&) = default;
};
QueueName feed_queue_name_for_range(const sharding::RangeDescriptor& range);

// What the rows of a queue begin with. A number of 8 bytes follows, which rises in the order of the log.
std::string queue_row_prefix(KeyspaceId keyspace, uint64_t feed, const QueueName& queue);
std::string feed_state_row_key(KeyspaceId keyspace, std::string_view anchor);  // A FeedQueue keeps its state there.

// The value of a queue's row is this head, and then events.
std::string feed_row_header(uint64_t time_ms);
void encode_feed_event(std::string& row, std::string_view event, std::string_view key, uint8_t database);
void encode_feed_gap_event(std::string& row, std::string_view reason);

// The oldest rows of a queue. The views point into the reply of kTakeCommand.
struct Page {
  struct Row {
    uint64_t number = 0, time_ms = 0;
    std::string_view events;
  };
  bool is_last = false;  // No row of the queue lies behind these.
  std::vector<Row> rows = {};

  size_t event_bytes() const;
  static std::optional<Page> decode(std::string_view bytes);
};

// Deletes the rows of a queue that are published, and replies with the Page behind the number `after`.
extern const CommandSpec kTakeCommand;
std::vector<std::string> make_take_queue_page_command(uint64_t feed, const QueueName& queue, uint64_t after,
                                                      const std::vector<uint64_t>& published);

struct Delivery {
  uint64_t feed = 0, keep_ms = 0;
  bool is_everywhere = false;  // All ranges of the keyspace are known to have the feed.
  QueueName queue = {};

  std::string encode() const;
};
// The arguments of these two are the stream, a Delivery and an encoded Page. Both add the entry `gap` if the stream is
// new to the feed, or has been deleted. kAppendCommand appends the rows that the stream has not had yet, so it may be
// repeated or come late.
extern const CommandSpec kAppendCommand;
// Trims the stream by age, also on a full disk, and leaves a gap in the place of what it trims. It takes no rows, and
// replies 1 if there is more to trim.
extern const CommandSpec kTendCommand;
// Appends the gap that says that the feed has ended, once. The stream refuses the feed's late pages from then on. The
// arguments are those of kTendCommand.
extern const CommandSpec kEndCommand;

}  // namespace cairn::server::feeds
