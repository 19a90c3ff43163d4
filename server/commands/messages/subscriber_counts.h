// How many connections of each node listen to what, as far as this node knows.
#pragma once

#include <array>
#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <vector>

#include "server/commands/keyspaces/database_zero.h"
#include "server/commands/rows/notice.h"

namespace cairn::server {

// Thread safety: the range loop changes it. Long commands call the first five functions from their threads.
class SubscriberCounts {
 public:
  // Subscriptions that get a message of this kind, patterns included.
  uint64_t count_receivers(Notice::Kind kind, std::string_view channel) const;
  bool any(Topic topic) const { return (topics_.load(std::memory_order_relaxed) & bit(topic)) != 0; }
  // The classes of keyspace notifications (events.h); none while nobody has subscribed to anything.
  uint32_t events() const {
    return any(Topic::kChannel) || any(Topic::kPattern) ? events_.load(std::memory_order_relaxed) : 0;
  }
  // The prefix rules, which decide on the channels of which database a key's events are sent. It is never null.
  std::shared_ptr<const DatabaseZero> database_zero() const {
    const auto held = lock();
    return database_zero_;
  }
  // Notes that a script or a transaction has published a message that has receivers.
  void note_script_message() const { has_script_message_.store(true, std::memory_order_relaxed); }

  // Returns whether that has happened since the last call.
  bool take_script_message() {
    return has_script_message_.load(std::memory_order_relaxed) && has_script_message_.exchange(false);
  }
  void set_scripts_publish(bool recently) { scripts_publish_ = recently; }  // On any node.
  bool writes_send_messages() const { return events() != 0 || scripts_publish_ || has_script_message_; }

  // Another thread holds this lock while it uses names() or count_subscribers().
  [[nodiscard]] std::unique_lock<std::mutex> lock() const { return std::unique_lock(mutex_); }

  void set_events(uint32_t events) { events_ = events; }
  void set_database_zero(std::shared_ptr<const DatabaseZero> database) {
    const auto held = lock();
    database_zero_ = std::move(database);
  }
  void set_subscriber_count(NodeId node, Topic topic, std::string_view name, uint64_t listeners);
  void remove_node(NodeId node);

  using Counts = std::map<NodeId, uint64_t>;
  using Names = std::map<std::string, Counts, std::less<>>;
  const Names& names(Topic topic) const { return names_[static_cast<size_t>(topic)]; }
  // With node 0, the count of all nodes together.
  uint64_t count_subscribers(Topic topic, std::string_view name, NodeId node = {}) const;
  // Replaces `nodes` by those that have receivers, in their order.
  void find_nodes_with_receivers(Notice::Kind kind, std::string_view channel, std::vector<NodeId>& nodes) const;

 private:
  static constexpr uint32_t bit(Topic topic) { return 1u << static_cast<unsigned>(topic); }
  template <class Visit>
  void visit_receivers(Notice::Kind kind, std::string_view channel, Visit visit) const;
  void update_active_topics_mask();

  mutable std::mutex mutex_;  // It guards changes of the next two members, and reads by other threads.
  std::array<Names, kTopics> names_;
  std::shared_ptr<const DatabaseZero> database_zero_ = std::make_shared<DatabaseZero>();
  std::atomic<uint32_t> topics_ = 0;  // A bit for each topic that has listeners.
  std::atomic<uint32_t> events_ = 0;
  mutable std::atomic<bool> has_script_message_ = false;
  bool scripts_publish_ = false;
};

}  // namespace cairn::server
