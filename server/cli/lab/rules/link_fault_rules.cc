#include "server/cli/lab/rules/link_fault_rules.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <set>

namespace cairn::server {
namespace {

Error invalid_link_error(std::string text) { return {ErrorCode::kInvalidArgument, std::move(text)}; }

std::string describe_link_change(const LinkChange& change, size_t count, std::string_view where) {
  const std::string links = fmt::format("{} {}{}", count, count == 1 ? "link" : "links", where);
  if (change.kind == LinkChange::Kind::kHeal) return "healed " + links;
  if (change.kind != LinkChange::Kind::kDelay) return "cut " + links;
  return change.delay_ms == 0 ? "took the delay from " + links
                              : fmt::format("delayed {} by {} ms each way", links, change.delay_ms);
}

}  // namespace

LabLink LinkFaultRules::faults_between(uint64_t from, uint64_t to) const {
  const auto found = links_.find({from, to});
  return found == links_.end() ? LabLink{} : found->second;
}

std::string LinkFaultRules::describe_valid_sides(bool site_only) const {
  std::vector<uint64_t> nodes;
  std::set<std::string> sites;
  for (const auto& [node, site] : sites_) {
    nodes.push_back(node);
    if (!site.empty()) sites.insert(site);
  }
  const std::string of_sites = sites.empty() ? "the lab has no sites: start it with --sites"
                                             : fmt::format("the sites are {}", fmt::join(sites, ", "));
  return site_only ? of_sites : fmt::format("the nodes are {}; {}", fmt::join(nodes, ", "), of_sites);
}

Result<LinkFaultRules::Side> LinkFaultRules::resolve_node_or_site(std::string_view word, bool site_only) const {
  Side found{.nodes = {}, .name = fmt::format("site {}", word)};
  for (const auto& [node, site] : sites_) {
    if (!site_only && word == std::to_string(node)) return Side{{node}, fmt::format("node {}", node)};
    if (word == site) found.nodes.push_back(node);
  }
  if (!found.nodes.empty()) return found;
  constexpr size_t kQuotedMax = 64;
  return invalid_link_error(fmt::format("there is no {} '{}'; {}", site_only ? "site" : "node or site",
                                        word.substr(0, kQuotedMax), describe_valid_sides(site_only)));
}

LinkFaultRules::Side LinkFaultRules::nodes_outside(const Side& side) const {
  Side rest{.nodes = {}, .name = "the others"};
  for (const auto& [node, site] : sites_) {
    if (std::ranges::count(side.nodes, node) == 0) rest.nodes.push_back(node);
  }
  return rest;
}

std::vector<LinkFaultRules::Pair> LinkFaultRules::all_node_pairs(bool across_sites) const {
  std::vector<Pair> pairs;
  for (const auto& [one, site] : sites_) {
    for (auto other = sites_.upper_bound(one); other != sites_.end(); ++other) {
      if (!across_sites || site.empty() || site != other->second) pairs.emplace_back(one, other->first);
    }
  }
  return pairs;
}

void LinkFaultRules::apply_to_one_direction(const Pair& pair, const LinkChange& change) {
  switch (change.kind) {
    case LinkChange::Kind::kCut:
    case LinkChange::Kind::kPart: links_[pair].cut = true; break;
    case LinkChange::Kind::kDelay: links_[pair].delay_ms = change.delay_ms; break;
    case LinkChange::Kind::kHeal: links_.erase(pair); break;
  }
}

void LinkFaultRules::apply_to_node_pairs(const std::vector<Pair>& pairs, const LinkChange& change) {
  for (const auto& [from, to] : pairs) {
    apply_to_one_direction({from, to}, change);
    if (!change.one_way) apply_to_one_direction({to, from}, change);
  }
}

Result<std::string> LinkFaultRules::apply(const LinkChange& change) {
  const bool parts = change.kind == LinkChange::Kind::kPart, delays = change.kind == LinkChange::Kind::kDelay;
  if (change.delay_ms > kLinkDelayMsMax)
    return invalid_link_error(fmt::format("a delay is at most {} ms", kLinkDelayMsMax));
  if (change.a.empty()) {
    if (parts || change.kind == LinkChange::Kind::kCut || !change.b.empty())
      return invalid_link_error("the first side is missing; " + describe_valid_sides(parts));
    const std::vector<Pair> pairs = all_node_pairs(delays);
    if (delays && pairs.empty()) return invalid_link_error("all nodes are in one site: name the nodes");
    apply_to_node_pairs(pairs, change);
    return describe_link_change(change, pairs.size(), delays ? " between sites" : "");
  }
  CAIRN_TRY(const Side a, resolve_node_or_site(change.a, parts));
  CAIRN_TRY(const Side b, change.b.empty() ? Result<Side>(nodes_outside(a)) : resolve_node_or_site(change.b, parts));
  std::set<Pair> pairs;
  for (const uint64_t one : a.nodes) {
    for (const uint64_t other : b.nodes) {
      if (one != other && (change.one_way || !pairs.contains({other, one}))) pairs.emplace(one, other);
    }
  }
  const std::string where = change.one_way ? fmt::format(" in the direction from {} to {}", a.name, b.name)
                                           : fmt::format(" between {} and {}", a.name, b.name);
  if (pairs.empty()) return invalid_link_error("there is no link" + where);
  apply_to_node_pairs({pairs.begin(), pairs.end()}, change);
  return describe_link_change(change, pairs.size(), where);
}

}  // namespace cairn::server
