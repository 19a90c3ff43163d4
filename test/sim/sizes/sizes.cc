#include "test/sim/sizes/sizes.h"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <functional>
#include <optional>
#include <ranges>
#include <string>

#include "sharding/slot.h"
#include "test/sim/harness/reply.h"
#include "test/sim/sizes/sized_cluster.h"

namespace cairn::sim::sizes {
namespace {
constexpr uint32_t kNodesMin = 3, kNodesMax = 1000;
constexpr uint32_t kNodesForZoneLoss = 6;  // With fewer, the loss of a node and a zone leaves no room for three copies.
constexpr Duration kIdleTime = 20 * kSecond;

// These bounds hold for every size.
constexpr uint32_t kReferenceNodes = 10;
constexpr double kIdleGrowthMax = 1.5;  // An idle node sends at most so many times the messages of the reference.
constexpr Duration kServedWithin = 1500 * kMillisecond;
constexpr Duration kWholeWithin = 60 * kSecond;

struct Column {
  Shape shape;
  Totals forming, idle;
  uint64_t system_range_bytes = 0;
  std::optional<Recovery> node_loss, zone_loss;

  double per_idle_node(uint64_t count) const {
    return static_cast<double>(count) * kSecond / static_cast<double>(idle.at) / shape.nodes;
  }
};

Column measure(uint64_t seed, const Shape& shape, bool verbose) {
  SizedCluster cluster(seed, shape, verbose);
  Column column;
  column.shape = shape;
  column.forming = cluster.form();
  cluster.use();
  column.idle = cluster.idle_for(kIdleTime);
  column.system_range_bytes = cluster.system_range_bytes();
  column.node_loss = cluster.lose_node();
  if (shape.nodes >= kNodesForZoneLoss) column.zone_loss = cluster.lose_zone();
  cluster.check_keys();
  return column;
}

std::string seconds_text(Duration time) { return fmt::format("{:.2f}", static_cast<double>(time) / kSecond); }
std::string kilobytes_text(uint64_t bytes) { return fmt::format("{:.1f}", static_cast<double>(bytes) / 1000); }

class SizeTable {
 public:
  explicit SizeTable(const std::vector<Column>& columns) : columns_(columns) {}

  void print() const {
    row("nodes", [](const Column& c) { return std::to_string(c.shape.nodes); });
    row("---", [](const Column&) { return "---"; });
    row("ranges", [](const Column& c) { return std::to_string(c.shape.ranges); });
    idle_row("messages a second", &Totals::frames);
    idle_row("of these, heartbeats and their replies", &Totals::heartbeats);
    idle_row("of these, reports", &Totals::reports);
    idle_row("bytes a second", &Totals::bytes);
    row("the system range: kB of rows", [](const Column& c) { return kilobytes_text(c.system_range_bytes); });
    row("the system range: writes while idle", [](const Column& c) { return std::to_string(c.idle.system_writes); });
    work_rows("founding", "s until the planner rests", [](const Column& c) { return c.forming; });
    loss_rows("lost node", &Column::node_loss);
    loss_rows("lost zone", &Column::zone_loss);
  }

 private:
  using Cell = std::function<std::string(const Column&)>;

  void row(std::string_view title, const Cell& cell) const {
    fmt::print("| {} |", title);
    for (const Column& column : columns_) fmt::print(" {} |", cell(column));
    fmt::print("\n");
  }
  void idle_row(std::string_view title, uint64_t Totals::*count) const {
    row(fmt::format("idle node: {}", title),
        [count](const Column& c) { return fmt::format("{:.0f}", c.per_idle_node(c.idle.*count)); });
  }
  void work_rows(std::string_view event, std::string_view end, const std::function<Totals(const Column&)>& of) const {
    const auto add = [&](std::string_view title, std::string (*text)(const Totals&)) {
      row(fmt::format("{}: {}", event, title), [&](const Column& c) { return of(c).at == 0 ? "-" : text(of(c)); });
    };
    add(end, [](const Totals& t) { return seconds_text(t.at); });
    add("moves", [](const Totals& t) { return std::to_string(t.moves); });
    add("writes of the system range", [](const Totals& t) { return std::to_string(t.system_writes); });
    add("kB that the system range sends", [](const Totals& t) { return std::to_string(t.system_bytes / 1000); });
  }
  void loss_rows(std::string_view event, std::optional<Recovery> Column::*loss) const {
    row(fmt::format("{}: s until all ranges serve", event),
        [loss](const Column& c) { return c.*loss ? seconds_text((c.*loss)->until_served) : "-"; });
    work_rows(event, "s until all copies exist",
              [loss](const Column& c) { return (c.*loss).value_or(Recovery()).until_whole; });
  }

  const std::vector<Column>& columns_;
};

std::vector<std::string> broken_bounds(const Column& column, const Column* reference) {
  std::vector<std::string> broken;
  if (column.idle.system_writes != 0) broken.emplace_back("the system range writes while the cluster is idle");
  if (reference != nullptr && !column.shape.all_to_all &&
      column.per_idle_node(column.idle.frames) > kIdleGrowthMax * reference->per_idle_node(reference->idle.frames))
    broken.emplace_back("an idle node sends too many messages");
  for (const std::optional<Recovery>& loss : {column.node_loss, column.zone_loss}) {
    if (loss && loss->until_served > kServedWithin) broken.emplace_back("ranges serve too late after a loss");
    if (loss && loss->until_whole.at > kWholeWithin) broken.emplace_back("copies are made too late after a loss");
  }
  return broken;
}
}  // namespace

std::vector<uint32_t> parse_sizes(std::string_view text) {
  std::vector<uint32_t> sizes;
  for (const auto part : std::views::split(text, ',')) {
    const std::string_view word(part);
    uint32_t nodes = 0;
    const auto [end, error] = std::from_chars(word.begin(), word.end(), nodes);
    if (error != std::errc() || end != word.end() || nodes < kNodesMin || nodes > kNodesMax) return {};
    sizes.push_back(nodes);
  }
  return sizes;
}

int run(uint64_t seed, const Options& options, bool verbose) {
  std::vector<Column> columns;
  std::vector<std::string> violations;
  for (const uint32_t nodes : options.nodes) {
    const auto ranges = std::clamp<uint64_t>(uint64_t{nodes} * options.ranges_per_node, 1, sharding::kSlots);
    try {
      columns.push_back(measure(seed, {nodes, static_cast<uint32_t>(ranges), options.all_to_all}, verbose));
    } catch (const Violation& violation) {
      violations.push_back(fmt::format("{} nodes: {}", nodes, violation.what()));
    }
  }
  SizeTable(columns).print();
  const auto reference = std::ranges::find(columns, kReferenceNodes, [](const Column& c) { return c.shape.nodes; });
  for (const Column& column : columns) {
    for (const std::string& text : broken_bounds(column, reference != columns.end() ? &*reference : nullptr))
      violations.push_back(fmt::format("{} nodes: {}", column.shape.nodes, text));
  }
  for (const std::string& text : violations) fmt::print("violation seed={} with {}\n", seed, text);
  return violations.empty() ? 0 : 1;
}

}  // namespace cairn::sim::sizes
