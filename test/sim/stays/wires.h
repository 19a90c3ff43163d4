// Connections that behave as those of server/net/peer_transport.cc do over TCP: they are dialled, keep their order,
// are given up after a silence, and are dialled again. Each direction of each channel has a Path that can be ill.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <string>
#include <tuple>
#include <utility>

#include "test/sim/network.h"

namespace cairn::sim::stays {

inline constexpr Channel kChannels[] = {Channel::kLink, Channel::kData, Channel::kBulk, Channel::kLarge};
std::string_view name_of(Channel channel);

// What the network does to the connections that one node dials to another for one channel.
struct Path {
  enum class Gate : uint8_t {
    kOpen,
    kSilent,     // A firewall drops every packet.
    kRefusing,   // A firewall answers every packet with a reset.
    kRejecting,  // The handshake fails.
  };
  Gate gate = Gate::kOpen;
  bool stalled = false;     // The connection stays up, and moves nothing.
  bool black_hole = false;  // A frame that needs a full packet never arrives.
  bool narrow = false;      // The channels of this direction share 1 Mbit/s.
  Duration delay = 0;
  double loss = 0;    // A frame is sent again with this chance, and those behind it wait.
  double damage = 0;  // A frame is damaged with this chance, and its receiver closes the connection.
  // These three hit only the frames that tolerate loss.
  double drop = 0, duplicate = 0, reorder = 0;
};

class Wires final : public Carrier {
 public:
  Wires(World& world, Network& network) : world_(world), network_(network) { network.carrier = this; }
  ~Wires() override { network_.carrier = nullptr; }

  Path& path(const std::string& from, const std::string& to, Channel channel);
  void reset(const std::string& from, const std::string& to, Channel channel);  // Both ends see the connection end.

  // When a narrow path has first had more to send than it carries in a second. 0: none has.
  Instant first_backlog() const { return first_backlog_; }
  bool had_backlog(const std::string& a, const std::string& b) const;  // In either direction between the two.

  void send(SimTransport& from, NodeId to, const std::string& address, Channel channel, std::string frame) override;
  uint64_t queued_bytes(const std::string& from, const std::string& to, Channel channel) const override;
  void process_ended(const std::string& address) override;

 private:
  enum class State : uint8_t { kUnused, kPausing, kDialling, kGreeting, kReady };
  struct Connection {
    std::string from, to;
    Channel channel = Channel::kLink;
    Path path;
    PeerIdentity sender;
    NodeId receiver;
    State state = State::kUnused;
    uint64_t generation = 0;  // Timers and frames of an earlier generation are void.
    Duration pause = 0;       // The next attempt that fails is followed by this pause.
    std::deque<std::string> queue;
    uint64_t queued = 0;     // The queue has so many bytes.
    uint64_t head_sent = 0;  // So many bytes of the first frame have passed a narrow path.
    Instant last_arrival = 0;
    bool stuck = false;      // The first frame does not get through, and the connection will be given up.
    bool half_open = false;  // The receiver has not learnt that the last connection was given up.
  };
  // The channels of a narrow direction send one packet each in turn.
  struct Bottleneck {
    bool busy = false;
    bool had_backlog = false;
    size_t turn = 0;
  };

  Connection& connection(const std::string& from, const std::string& to, Channel channel);
  template <class Step>
  void later(Connection& connection, Duration delay, Step step);
  Duration delay_of(const Connection& connection);

  void dial(Connection& connection);
  void greeted(Connection& connection);
  void attempt_failed(Connection& connection, bool refused);
  void close(Connection& connection);
  void give_up(Connection& connection);
  void start_over(Connection& connection, Duration pause);
  void tell_sender(const Connection& connection, bool refused);
  void tell_receiver(Connection& connection);

  void pump(Connection& connection);
  bool can_move(Connection& connection);
  void send_packet(const std::string& from, const std::string& to);
  void packet_passed(Connection& connection, uint64_t bytes);
  void launch_first(Connection& connection);
  Duration repeats_of(const Path& path);
  void arrive(Connection& connection, std::string frame, uint64_t uncounted);

  World& world_;
  Network& network_;
  std::map<std::tuple<std::string, std::string, Channel>, Connection, std::less<>> connections_;
  std::map<std::pair<std::string, std::string>, Bottleneck> bottlenecks_;
  Instant first_backlog_ = 0;
};

}  // namespace cairn::sim::stays
