#include "test/sim/stays/watch.h"

#include <fmt/format.h>

#include "server/replica/replica.h"
#include "server/session/shared/sentinel_view.h"

namespace cairn::sim::stays {
namespace {

std::map<RangeId, Sample::Range> ranges_of(const server::Node& node) {
  std::map<RangeId, Sample::Range> ranges;
  for (const auto& [id, replica] : node.replicas()) {
    const auto& core = replica->core();
    ranges[id] = {core.term(), core.leader(), core.last_index()};
  }
  for (const auto& [id, row] : node.directory().ranges()) ranges[id].orders = row.serial;
  return ranges;
}

NodeId master_of(server::Node& node) {
  const server::SentinelView view = node.data_plane().router().hub().sentinel_view({});
  return view.advertised_master() == nullptr ? NodeId() : view.advertised_master()->id;
}

}  // namespace

std::string Sample::status_text() const {
  std::string text;
  for (const server::HealthMessage& message : status) {
    text += (text.empty() ? "" : ", ") + message.name;
    for (const NodeId id : message.nodes) text += fmt::format(" [node {}]", id.value);
  }
  return text.empty() ? "ok" : text;
}

Watch::~Watch() {
  for (const auto& machine : cluster_.machines()) machine->on_log = nullptr;
}

void Watch::start() {
  for (size_t node = 0; node < cluster_.size(); ++node) {
    cluster_.machine(node).on_log = [this, node](std::string_view text) {
      log_lines_.push_back({cluster_.world().now(), node, std::string(text)});
    };
  }
  cluster_.every(kPeriod, [this] {
    for (size_t node = 0; node < cluster_.size(); ++node) look_at(node);
  });
}

void Watch::look_at(size_t index) {
  SimMachine& machine = cluster_.machine(index);
  if (!machine.running() || machine.paused()) return;
  server::Node& node = *machine.node();
  Sample& sample = samples_.emplace_back();
  sample.at = cluster_.world().now();
  sample.node = index;
  sample.status = status_of(node);
  sample.notes = node.health().summary().notes;
  if (std::string why; !node.ready(&why)) sample.not_ready = why.empty() ? "it gives no reason" : why;
  sample.master = master_of(node);
  sample.withholds_master = node.directory().nodes().size() > 1 &&
                            node.data_plane().router().hub().sentinel_view({}).likeliest_master() == nullptr;
  sample.ranges = ranges_of(node);
  for (const server::PeerView& peer : node.peers()) {
    if (peer.reachable && peer.record.id != node.identity().node) sample.reached.push_back(peer.record.id);
  }
  if (!cluster_.world().verbose) return;
  const std::string text = fmt::format("{}; master is node {}", sample.status_text(), sample.master.value);
  if (std::exchange(shown_[index], text) != text)
    fmt::print("{:10.6f} status of {}: {}\n", static_cast<double>(sample.at) / kSecond, cluster_.name_of(index), text);
}

}  // namespace cairn::sim::stays
