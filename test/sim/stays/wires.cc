#include "test/sim/stays/wires.h"

#include <fmt/format.h>

#include <algorithm>

namespace cairn::sim::stays {
namespace {
using Gate = Path::Gate;
using server::TransportEvents;

// These times are those of the real transport.
constexpr Duration kRedialFirst = 20 * kMillisecond, kRedialMax = 200 * kMillisecond;
constexpr Duration kConnectLimit = 700 * kMillisecond;
constexpr Duration kKeepAliveLimit = 20 * kSecond;
constexpr Duration silence_max(Channel channel) {
  return channel == Channel::kLink || channel == Channel::kData ? kSecond : 5 * kSecond;
}

constexpr uint64_t kHandshakeTrips = 5;
constexpr uint64_t kPacketBytes = 1400, kPacketHeaderBytes = 60;
constexpr Duration kNarrowByteTime = 8 * kMicrosecond;
constexpr uint64_t kKernelBytes = 128 << 10;  // The kernel takes so much of a connection before anything queues.
constexpr Duration kRepeatFirst = 200 * kMillisecond, kRepeatMax = 3200 * kMillisecond;
}  // namespace

std::string_view name_of(Channel channel) {
  switch (channel) {
    case Channel::kLink: return "link";
    case Channel::kData: return "data";
    case Channel::kBulk: return "bulk";
    case Channel::kLarge: return "large";
  }
  return "";
}

Wires::Connection& Wires::connection(const std::string& from, const std::string& to, Channel channel) {
  const auto found = connections_.find(std::tie(from, to, channel));
  if (found != connections_.end()) return found->second;
  Connection& fresh = connections_[{from, to, channel}];
  std::tie(fresh.from, fresh.to, fresh.channel) = std::tie(from, to, channel);
  return fresh;
}

Path& Wires::path(const std::string& from, const std::string& to, Channel channel) {
  return connection(from, to, channel).path;
}

template <class Step>
void Wires::later(Connection& connection, Duration delay, Step step) {
  world_.after(delay, [&connection, generation = connection.generation, step = std::move(step)]() mutable {
    if (connection.generation == generation) step();
  });
}

Duration Wires::delay_of(const Connection& connection) {
  return network_.distance + connection.path.delay + 20 * kMicrosecond +
         draw_exponential(world_.network, network_.faults.delay_mean);
}

// ---- Connections come and go. ----

void Wires::dial(Connection& c) {
  c.state = State::kDialling;
  if (c.path.gate == Gate::kSilent) return later(c, kConnectLimit, [this, &c] { attempt_failed(c, false); });
  if (c.path.gate == Gate::kRefusing || network_.listener(c.to, c.channel) == nullptr)
    return later(c, 2 * delay_of(c), [this, &c] { attempt_failed(c, true); });
  c.state = State::kGreeting;
  later(c, kHandshakeTrips * delay_of(c) + repeats_of(c.path), [this, &c] { greeted(c); });
}

void Wires::greeted(Connection& c) {
  if (c.path.gate == Gate::kRejecting && c.channel == Channel::kLink)
    network_.listener(c.from, c.channel)->tell([to = c.receiver](TransportEvents& events) { events.on_rejected(to); });
  const SimTransport* receiver = network_.listener(c.to, c.channel);
  if (c.path.gate != Gate::kOpen || receiver == nullptr || receiver->identity().node != c.receiver)
    return attempt_failed(c, false);
  if (c.half_open && server::carries_forwards(c.channel)) tell_receiver(c);
  c.half_open = false;
  c.state = State::kReady;
  c.pause = kRedialFirst;
  pump(c);
  // A node that is dialled begins its own unanswered attempts anew, and keeps their queues.
  for (const Channel channel : kChannels) {
    Connection& back = connection(c.to, c.from, channel);
    if (back.state != State::kDialling || back.path.gate != Gate::kSilent) continue;
    ++back.generation;
    dial(back);
  }
}

void Wires::attempt_failed(Connection& c, bool refused) {
  if (c.channel != Channel::kLink) {
    // Answers may be among the dropped frames. Whoever waits for them sees its own connections end.
    for (const Channel channel : {Channel::kData, Channel::kLarge}) {
      if (c.channel == Channel::kData && !c.queue.empty()) reset(c.to, c.from, channel);
    }
    network_.listener(c.from, c.channel)->tell([to = c.receiver, channel = c.channel](TransportEvents& events) {
      events.on_unsent(to, channel);
    });
  }
  if (refused && !server::is_side_channel(c.channel)) tell_sender(c, true);
  start_over(c, std::exchange(c.pause, std::min(2 * c.pause, kRedialMax)));
}

void Wires::reset(const std::string& from, const std::string& to, Channel channel) {
  if (Connection& c = connection(from, to, channel); c.state == State::kReady && c.path.gate != Gate::kSilent) close(c);
}

void Wires::close(Connection& c) {
  world_.trace(fmt::format("connection {} to {} ({}) ends", c.from, c.to, name_of(c.channel)));
  tell_receiver(c);
  tell_sender(c, false);
  start_over(c, 0);
}

// The sender gives up without a word. The receiver learns it from the next connection, or from its keep-alive.
void Wires::give_up(Connection& c) {
  world_.trace(fmt::format("connection {} to {} ({}) is given up", c.from, c.to, name_of(c.channel)));
  c.half_open = true;
  world_.after(kKeepAliveLimit, [this, &c] {
    if (c.half_open) tell_receiver(c);
  });
  tell_sender(c, false);
  start_over(c, 0);
}

void Wires::start_over(Connection& c, Duration pause) {
  ++c.generation;
  c.queue.clear();
  c.queued = c.head_sent = c.last_arrival = 0;
  c.stuck = false;
  c.state = State::kPausing;
  later(c, pause, [this, &c] { dial(c); });
}

void Wires::tell_sender(const Connection& c, bool refused) {
  network_.listener(c.from, c.channel)->tell([to = c.receiver, channel = c.channel, refused](TransportEvents& events) {
    events.on_disconnected(to, channel, refused);
  });
}

void Wires::tell_receiver(Connection& c) {
  c.half_open = false;
  SimTransport* receiver = network_.listener(c.to, c.channel);
  if (receiver == nullptr) return;
  receiver->tell([from = c.sender.node, channel = c.channel](TransportEvents& events) {
    events.on_disconnected(from, channel, false);
  });
}

void Wires::process_ended(const std::string& address) {
  for (auto& [key, c] : connections_) {
    const bool seen = c.state == State::kReady && c.path.gate != Gate::kSilent;
    if (c.to == address) {
      c.half_open = false;
      if (seen) close(c);
    } else if (c.from == address) {
      if (seen) tell_receiver(c);
      start_over(c, 0);
      ++c.generation;  // No process is left that would dial.
      c.state = State::kUnused;
    }
  }
}

// ---- Frames move. ----

void Wires::send(SimTransport& from, NodeId to, const std::string& address, Channel channel, std::string frame) {
  Connection& c = connection(from.address(), address, channel);
  if (c.state == State::kUnused) {
    c.sender = from.identity();
    c.receiver = to;
    c.pause = kRedialFirst;
    dial(c);
  }
  if (c.state == State::kPausing && channel == Channel::kLink) return;
  c.queued += frame.size();
  c.queue.push_back(std::move(frame));
  pump(c);
}

uint64_t Wires::queued_bytes(const std::string& from, const std::string& to, Channel channel) const {
  const auto found = connections_.find(std::tie(from, to, channel));
  if (found == connections_.end()) return 0;
  const Connection& c = found->second;
  return c.queued - (c.state == State::kReady ? std::min(c.queued, kKernelBytes) : 0);
}

void Wires::pump(Connection& c) {
  while (can_move(c)) {
    if (c.path.narrow) return send_packet(c.from, c.to);
    launch_first(c);
  }
}

// If the first frame can never get through, this arranges the end of the connection.
bool Wires::can_move(Connection& c) {
  if (c.state != State::kReady || c.stuck || c.queue.empty()) return false;
  if (c.path.gate == Gate::kOpen && !(c.path.black_hole && c.queue.front().size() > kPacketBytes))
    return !c.path.stalled;
  c.stuck = true;
  later(c, c.path.gate == Gate::kRefusing ? 2 * delay_of(c) : silence_max(c.channel), [this, &c] { give_up(c); });
  return false;
}

void Wires::send_packet(const std::string& from, const std::string& to) {
  Bottleneck& bottleneck = bottlenecks_[{from, to}];
  for (size_t i = 0; i < std::size(kChannels) && !bottleneck.busy; ++i) {
    Connection& c = connection(from, to, kChannels[++bottleneck.turn % std::size(kChannels)]);
    if (!can_move(c)) continue;
    bottleneck.had_backlog = bottleneck.had_backlog || c.queued * kNarrowByteTime > kSecond;
    if (first_backlog_ == 0 && bottleneck.had_backlog) first_backlog_ = world_.now();
    const uint64_t bytes = std::min(kPacketBytes, c.queued - c.head_sent);
    bottleneck.busy = true;
    world_.after((bytes + kPacketHeaderBytes) * kNarrowByteTime,
                 [this, &c, &bottleneck, bytes, sent_in = c.generation] {
                   if (c.generation == sent_in) packet_passed(c, bytes);
                   bottleneck.busy = false;
                   send_packet(c.from, c.to);
                 });
  }
}

bool Wires::had_backlog(const std::string& a, const std::string& b) const {
  return std::ranges::any_of(bottlenecks_, [&](const auto& entry) {
    return entry.second.had_backlog && (entry.first == std::pair(a, b) || entry.first == std::pair(b, a));
  });
}

void Wires::packet_passed(Connection& c, uint64_t bytes) {
  network_.listener(c.from, c.channel)->counted(c.receiver, c.channel).sent += bytes;
  if (SimTransport* receiver = network_.listener(c.to, c.channel))
    receiver->counted(c.sender.node, c.channel).received += bytes;
  c.head_sent += bytes;
  while (!c.queue.empty() && c.head_sent >= c.queue.front().size()) launch_first(c);
}

void Wires::launch_first(Connection& c) {
  std::string frame = std::move(c.queue.front());
  c.queue.pop_front();
  c.queued -= frame.size();
  const uint64_t counted = std::min<uint64_t>(c.head_sent, frame.size()), uncounted = frame.size() - counted;
  c.head_sent -= counted;
  network_.listener(c.from, c.channel)->counted(c.receiver, c.channel).sent += uncounted;
  const auto hits = [&](double chance) {
    return chance > 0 && tolerates_loss(c.channel, frame) && world_.network.chance(chance);
  };
  if (hits(c.path.drop)) return;
  Instant at = world_.now() + delay_of(c) + repeats_of(c.path);
  if (hits(c.path.reorder)) {
    at += draw_exponential(world_.network, 20 * kMillisecond);
  } else {
    at = c.last_arrival = std::max(c.last_arrival + 1, at);
  }
  const Duration flight = at - world_.now();
  if (hits(c.path.duplicate))
    later(c, flight + draw_exponential(world_.network, 5 * kMillisecond), [this, &c, frame] { arrive(c, frame, 0); });
  later(c, flight,
        [this, &c, frame = std::move(frame), uncounted]() mutable { arrive(c, std::move(frame), uncounted); });
}

// Returns for how long TCP repeats a frame until it gets through.
Duration Wires::repeats_of(const Path& path) {
  Duration sum = 0;
  for (Duration wait = kRepeatFirst; path.loss > 0 && wait <= kRepeatMax && world_.network.chance(path.loss); wait *= 2)
    sum += wait;
  return sum;
}

void Wires::arrive(Connection& c, std::string frame, uint64_t uncounted) {
  SimTransport* receiver = network_.listener(c.to, c.channel);
  if (receiver == nullptr) return;
  if (c.path.damage > 0 && world_.network.chance(c.path.damage)) return close(c);
  world_.trace("frame", hash64(frame), frame.size());
  receiver->counted(c.sender.node, c.channel).received += uncounted;
  receiver->tell([from = c.sender, channel = c.channel, bytes = SharedBytes(std::move(frame))](
                     TransportEvents& events) mutable { events.on_frame(from, channel, std::move(bytes)); });
}

}  // namespace cairn::sim::stays
