#include "test/sim/network.h"

#include <algorithm>

#include "base/assert.h"
#include "server/cluster/wire/peer_frames.h"
#include "server/net/peer_wire.h"

namespace cairn::sim {

using server::FrameKind;

namespace {
constexpr Duration kReconnect = 20 * kMillisecond;
constexpr Duration kTcpPatience = 3 * kSecond;  // how long a connection holds on while nothing gets through
}  // namespace

bool tolerates_loss(Channel channel, std::string_view frame) {
  const auto kind = static_cast<FrameKind>(server::frame_kind(frame));
  return channel == Channel::kLink || kind == FrameKind::kConsensus || kind == FrameKind::kWitnessRequest ||
         kind == FrameKind::kWitnessReply;
}

void SimTransport::set_address(NodeId node, const std::string& address) {
  const std::string before = std::exchange(addresses_[node], address);
  if (process_->alive && !before.empty() && !address.empty() && before != address)
    network_.hang_up(*this, node, before);
}

void SimTransport::send(NodeId to, Channel channel, std::string frame) {
  if (process_->alive) network_.send(*this, to, channel, std::move(frame));
}

uint64_t SimTransport::queued_bytes(NodeId to, Channel channel) const {
  if (network_.carrier == nullptr) return 0;
  const auto address = addresses_.find(to);
  return address == addresses_.end() ? 0 : network_.carrier->queued_bytes(address_, address->second, channel);
}

server::Traffic SimTransport::traffic(NodeId peer, Channel channel) const {
  const auto found = traffic_.find({peer, channel});
  return found == traffic_.end() ? server::Traffic() : found->second;
}

void SimTransport::call(const std::string& address, std::string request, CallDone done) {
  auto shared = std::make_shared<CallDone>(std::move(done));
  auto answer = [this, process = process_, shared](Result<std::string> result) {
    if (!process->alive) return;
    loop_.post([process, shared, result = std::move(result)]() mutable {
      if (process->alive && *shared) std::exchange(*shared, nullptr)(std::move(result));
    });
  };
  const auto host = network_.hosts_.find(address);
  if (host == network_.hosts_.end() || !network_.reaches(address_, address)) {
    const bool silent = host == network_.hosts_.end() && network_.silent_.contains(address);
    network_.world_.after(silent ? 2 * kSecond : kReconnect, [answer] {
      answer(Error{ErrorCode::kUnavailable, "no answer"});
    });
    return;
  }
  Network& network = network_;
  const uint64_t life = host->second.life;
  // An answer that never comes is a failure too.
  network.world_.after(2 * kSecond, [answer] { answer(Error{ErrorCode::kUnavailable, "no answer in time"}); });
  network.world_.after(network.delay(address_, address), [&network, address, life, from = address_, request, answer] {
    const auto host = network.hosts_.find(address);
    if (host == network.hosts_.end() || host->second.life != life || host->second.data->events_ == nullptr) return;
    SimTransport* data = host->second.data;
    data->loop_.post([&network, data, address, from, request, answer] {
      data->events_->on_call(request, [&network, address, from, answer](Result<std::string> result) {
        if (!network.reaches(address, from)) return;
        network.world_.after(network.delay(address, from), [answer, result] { answer(result); });
      });
    });
  });
}

void Network::attach(const std::string& address, SimTransport* data, SimTransport* link) {
  hosts_[address] = {data, link, next_life_++};
}

SimTransport* Network::listener(const std::string& address, Channel channel) {
  const auto host = hosts_.find(address);
  return host == hosts_.end() ? nullptr : transport(host->second, channel);
}

void Network::detach(const std::string& address) {
  hosts_.erase(address);
  if (carrier != nullptr) return carrier->process_ended(address);
  // Those that were connected to it see the end of the stream at once, then refusals.
  std::vector<Key> broken;
  for (const auto& [key, connection] : connections_) {
    if (key.to == address || key.from == address) broken.push_back(key);
  }
  for (const Key& key : broken) break_connection(key, false);
}

void Network::reset(const std::string& a, const std::string& b) {
  std::vector<Key> broken;
  for (const auto& [key, connection] : connections_) {
    if ((key.from == a && key.to == b) || (key.from == b && key.to == a)) broken.push_back(key);
  }
  for (const Key& key : broken) break_connection(key, false);
}

// The connections of one loop to the former address of a node end.
void Network::hang_up(const SimTransport& from, NodeId to, const std::string& address) {
  const auto host = hosts_.find(from.address_);
  if (host == hosts_.end()) return;
  for (auto& [key, connection] : connections_) {
    if (key.from != from.address_ || key.to != address || transport(host->second, key.channel) != &from) continue;
    connection.to_node = to;
    break_connection(key, false);
  }
}

Duration Network::delay(const std::string& from, const std::string& to, bool link) {
  Duration d = distance + 20 * kMicrosecond + draw_exponential(world_.network, faults.delay_mean);
  if (const auto slow = slow_.find({from, to}); slow != slow_.end())
    d += draw_exponential(world_.network, slow->second);
  if (const auto slow = slow_data_.find({from, to}); !link && slow != slow_data_.end())
    d += draw_exponential(world_.network, slow->second);
  return std::min(d, 5 * kSecond);
}

// A damaged frame goes through the real framing: it must be found out, and then the connection is closed.
bool Network::survives_wire(const std::string& frame) {
  const bool corrupt = world_.network.chance(faults.corrupt);
  const bool cut = !corrupt && world_.network.chance(faults.truncate);
  if (!corrupt && !cut) return true;
  std::string wire;
  server::append_frame(wire, frame);
  server::FrameReader reader;
  if (corrupt) {
    ++fired["corrupt"];
    const uint64_t bit = world_.network.below(wire.size() * 8);
    wire[bit / 8] = static_cast<char>(wire[bit / 8] ^ (1 << (bit % 8)));
  } else {
    ++fired["truncate"];
    wire.resize(world_.network.below(wire.size()));
  }
  reader.add(wire);
  const auto got = reader.next();
  if (got) CAIRN_ASSERT_MSG(false, "a damaged frame was taken for a whole one");
  CAIRN_ASSERT_MSG(!corrupt || reader.failed(), "a damaged frame was not found out when it was there");
  return false;
}

void Network::send(SimTransport& from, NodeId to, Channel channel, std::string frame) {
  const auto address = from.addresses_.find(to);
  if (address == from.addresses_.end() || from.self_.node.value == 0) return;
  const Key key{from.address_, address->second, channel};
  if (!hosts_.contains(from.address_)) return;
  if (on_frame) on_frame(frame);
  if (channel == Channel::kData && on_send) on_send(from.address_, frame);
  if (channel == Channel::kData && on_data) on_data(from.self_.node, to, frame);
  if (carrier != nullptr) return carrier->send(from, to, key.to, channel, std::move(frame));
  Connection& connection = connections_[key];
  connection.to_node = to;
  connection.from_node = from.self_.node;
  const auto host = hosts_.find(key.to);
  if (host == hosts_.end()) {
    if (channel == Channel::kLink && silent_.contains(key.to)) return;
    // Refused: reported, at most once per pause.
    if (connection.stuck_since == 0) {
      connection.stuck_since = world_.now();
      world_.after(world_.network.between(1, 20) * kMillisecond, [this, key] { break_connection(key, true); });
    }
    return;
  }
  if (tolerates_loss(channel, frame)) {
    if (cuts_.count({key.from, key.to}) != 0) return;
    from.counted(to, channel).sent += frame.size();
    if (world_.network.chance(faults.drop)) {
      ++fired["drop"];
      return;
    }
    Instant at = world_.now() + delay(key.from, key.to, channel == Channel::kLink);
    if (world_.network.chance(faults.reorder)) {
      ++fired["reorder"];
      at += draw_exponential(world_.network, 20 * kMillisecond);
    } else {
      at = connection.last_delivery = std::max(connection.last_delivery + 1, at);
    }
    if (world_.network.chance(faults.duplicate)) {
      ++fired["duplicate"];
      deliver(connection, transport(host->second, channel), channel, from.self_, frame,
              at + draw_exponential(world_.network, 5 * kMillisecond));
    }
    if (!survives_wire(frame)) {
      world_.after(1, [this, key] { break_connection(key, false); });
      return;
    }
    deliver(connection, transport(host->second, channel), channel, from.self_, std::move(frame), at);
    return;
  }
  // In order or not at all, as TCP has it.
  if (cuts_.count({key.from, key.to}) != 0 || !connection.held.empty()) {
    if (connection.stuck_since == 0) {
      connection.stuck_since = world_.now();
      check_stuck(key, connection.generation);
    }
    connection.held.push_back(std::move(frame));
    return;
  }
  if (!survives_wire(frame)) {
    world_.after(1, [this, key] { break_connection(key, false); });
    return;
  }
  from.counted(to, channel).sent += frame.size();
  const Instant at = connection.last_delivery =
      std::max(connection.last_delivery + 1, world_.now() + delay(key.from, key.to, channel == Channel::kLink));
  deliver(connection, transport(host->second, channel), channel, from.self_, std::move(frame), at);
}

void Network::check_stuck(const Key& key, uint64_t generation) {
  world_.after(50 * kMillisecond, [this, key, generation] {
    Connection& connection = connections_[key];
    if (connection.generation != generation || connection.stuck_since == 0) return;
    if (cuts_.count({key.from, key.to}) != 0) {
      if (world_.now() > connection.stuck_since + kTcpPatience) {
        break_connection(key, false);
      } else {
        check_stuck(key, generation);
      }
      return;
    }
    connection.stuck_since = 0;
    auto held = std::exchange(connection.held, {});
    const auto host = hosts_.find(key.from);
    if (host == hosts_.end()) return;
    SimTransport* from = transport(host->second, key.channel);
    for (std::string& frame : held) send(*from, connection.to_node, key.channel, std::move(frame));
  });
}

void Network::deliver(const Connection& connection, SimTransport* receiver, Channel channel, PeerIdentity from,
                      std::string frame, Instant at) {
  world_.at(at, [this, &connection, generation = connection.generation, receiver, channel, from,
                 to = connection.to_node, frame = std::move(frame)]() mutable {
    if (connection.generation != generation) return;  // the connection is gone, perhaps with the receiver
    // The handshake's checks. The sender of a command learns that a process which is starting has not taken it.
    if (receiver->process_->alive && receiver->self_.node.value == 0 && !tolerates_loss(channel, frame)) {
      const auto address = [](const auto& entry) { return &entry.second; };
      return break_connection(std::ranges::find(connections_, &connection, address)->first, false);
    }
    if (receiver->events_ == nullptr || receiver->self_.node != to || receiver->process_->alive == false) return;
    world_.trace("frame", hash64(frame), frame.size());
    receiver->counted(from.node, channel).received += frame.size();
    receiver->loop_.post([receiver, from, channel, bytes = SharedBytes(std::move(frame))]() mutable {
      if (receiver->events_ != nullptr) receiver->events_->on_frame(from, channel, std::move(bytes));
    });
  });
}

void Network::break_connection(const Key& key, bool refused) {
  Connection& connection = connections_[key];
  ++connection.generation;
  connection.held.clear();
  connection.stuck_since = 0;
  // The receiver sees the end of the stream too.
  if (const auto target = hosts_.find(key.to); target != hosts_.end() && connection.from_node.value != 0) {
    SimTransport* receiver = transport(target->second, key.channel);
    receiver->loop_.post([receiver, key, from = connection.from_node] {
      if (receiver->events_ != nullptr) receiver->events_->on_disconnected(from, key.channel, false);
    });
  }
  const auto host = hosts_.find(key.from);
  if (host == hosts_.end()) return;
  SimTransport* sender = transport(host->second, key.channel);
  sender->loop_.post([this, sender, key, refused, to = connection.to_node] {
    if (sender->events_ == nullptr) return;
    sender->events_->on_disconnected(to, key.channel, refused || hosts_.find(key.to) == hosts_.end());
  });
}

}  // namespace cairn::sim
