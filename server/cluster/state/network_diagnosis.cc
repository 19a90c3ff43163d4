#include "server/cluster/state/network_diagnosis.h"

#include <algorithm>
#include <functional>
#include <iterator>
#include <ranges>

#include "base/assert.h"

namespace cairn::server {
namespace {
constexpr Duration kSlowConfirmedAfter = 500 * kMillisecond;
constexpr Duration kBrokenConfirmedAfter = 1500 * kMillisecond;  // All nodes have lost a dead one by then.
constexpr Duration kSlowHolds = 3 * kSecond;
constexpr Duration kLinkMovesLeadersAfter = 4 * kSecond;  // A relay carries the commands until then.
constexpr Duration kProbationMax = 640 * kSecond;
// A fault this soon after the end of a probation doubles the next one.
constexpr Duration kRelapseWithin = 60 * kSecond;
constexpr Duration kShortLife = 5 * kSecond;
constexpr uint32_t kShortLivesOfCrashLoop = 2;
constexpr Duration kBriefingMax = 500 * kMillisecond;  // A member that runs has dialled a new process by then.
constexpr Duration kNewcomerFor = kBrokenConfirmedAfter + kBriefingMax;

using LinkViews = std::map<NodeId, LinkView>;

// Combines the available reports of the link's two ends. If they disagree, the worse one counts.
Ailment classify_link_fault(const LinkViews& views, NodeId a, NodeId b) {
  bool told = false, broken = false;
  for (const auto& [from, to] : {std::pair(a, b), std::pair(b, a)}) {
    const auto view = views.find(from);
    if (view == views.end()) continue;
    if (std::ranges::binary_search(view->second.slow, to)) return Ailment::kSlow;
    told = true;
    broken = broken || !std::ranges::binary_search(view->second.reaches, to);
  }
  return told && !broken ? Ailment::kNone : Ailment::kBroken;
}

// A node lives if somebody hears it. One that loses many packets is silent at times, but still counts as slow.
std::set<NodeId> nodes_seen_by_any_peer(const LinkViews& views) {
  std::set<NodeId> living;
  for (const auto& [id, view] : views) {
    living.insert(id);
    living.insert(view.reaches.begin(), view.reaches.end());
    living.insert(view.slow.begin(), view.slow.end());
  }
  return living;
}

// A fast check for the common case in which all links are healthy.
bool are_all_links_healthy(const LinkViews& views) {
  const auto reaches_all = [&](const auto& entry) {
    return entry.second.slow.empty() && entry.second.reaches.size() + 1 == views.size() &&
           std::ranges::equal(entry.second.reaches, views | std::views::keys | std::views::filter([&](NodeId node) {
                                                      return node != entry.first;
                                                    }));
  };
  return std::ranges::all_of(views, reaches_all);
}

struct Found {
  size_t living = 0;
  std::map<NodeId, Ailment> nodes;
  std::map<NetworkDiagnosis::Link, Ailment> links;
};

// Finds the nodes and links that look faulty now. Only a loaded link looks slow, so the links of a node with little
// bandwidth look slow one at a time. A link that is `known` as slow therefore still counts against its ends, and a slow
// link is attributed to an end for which `is_to_blame` holds.
Found find_faulty_nodes_and_links(const LinkViews& views, const std::map<NetworkDiagnosis::Link, Ailment>& known,
                                  const std::function<bool(NodeId end, NodeId other)>& is_to_blame) {
  if (are_all_links_healthy(views)) return {views.size(), {}, {}};
  const std::set<NodeId> living = nodes_seen_by_any_peer(views);
  Found found{living.size(), {}, {}};
  for (const NodeId node : living) {
    size_t good = 1;
    Ailment worst = Ailment::kNone;
    for (const NodeId other : living) {
      if (other == node) continue;
      const Ailment ailment = classify_link_fault(views, node, other);
      const auto before = known.find(NetworkDiagnosis::link(node, other));
      good += ailment == Ailment::kNone && (before == known.end() || before->second != Ailment::kSlow) ? 1 : 0;
      worst = std::max(worst, ailment);
      if (ailment != Ailment::kNone && (views.contains(node) || views.contains(other)))
        found.links[NetworkDiagnosis::link(node, other)] = ailment;
    }
    if (2 * good <= living.size() && worst != Ailment::kNone) found.nodes[node] = worst;
  }
  if (2 * found.nodes.size() >= living.size()) return {living.size(), {}, {}};
  const auto has_ill_end = [&](const auto& link) {
    return found.nodes.contains(link.first.first) || found.nodes.contains(link.first.second);
  };
  for (const auto& link : found.links) {
    const auto [a, b] = link.first;
    const bool stays_minority = 2 * (found.nodes.size() + 1) < living.size();
    if (link.second == Ailment::kSlow && !has_ill_end(link) && is_to_blame(a, b) != is_to_blame(b, a) && stays_minority)
      found.nodes[is_to_blame(a, b) ? a : b] = Ailment::kSlow;
  }
  std::erase_if(found.links, has_ill_end);
  return found;
}
}  // namespace

template <class Subject>
void NetworkDiagnosis::DebouncedFaults<Subject>::update(Instant now, const std::map<Subject, Ailment>& found) {
  for (const auto& [subject, ailment] : found) {
    Seen& known = seen.try_emplace(subject, Seen{ailment, now, now}).first->second;
    // A node that loses many packets seems cut off now and then, and stays slow meanwhile.
    if (of(subject) == Ailment::kSlow && ailment != Ailment::kSlow && now < known.last + kSlowHolds) continue;
    if (known.ailment != ailment && !confirmed.contains(subject)) known.first = now;
    known.ailment = ailment;
    known.last = now;
    if (now >= known.first + (ailment == Ailment::kSlow ? kSlowConfirmedAfter : kBrokenConfirmedAfter))
      confirmed[subject] = ailment;
  }
  std::erase_if(seen, [&](const auto& entry) {
    return now > entry.second.last + (of(entry.first) == Ailment::kSlow ? kSlowHolds : 0);
  });
  std::erase_if(confirmed, [&](const auto& entry) { return !seen.contains(entry.first); });
}

void NetworkDiagnosis::update_faults_and_probations(Instant now, const std::map<NodeId, LinkView>& views,
                                                    Duration first_probation) {
  CAIRN_ASSERT(first_probation > 0 && first_probation <= kProbationMax);
  track_preexisting_probations(views);
  Found found = find_faulty_nodes_and_links(
      views, links_.confirmed, [&](NodeId end, NodeId other) { return is_cause_of_slow_link(end, other, views); });
  // A slow node stays slow while it reaches no majority, because there is no evidence of its recovery.
  for (const auto& [node, view] : views) {
    const bool reaches_most = !view.reaches.empty() && 2 * (view.reaches.size() + 1) > found.living;
    if (!reaches_most && of(node) == Ailment::kSlow) found.nodes.try_emplace(node, Ailment::kSlow);
  }
  nodes_.update(now, found.nodes);
  // Ignore the links of a faulty node, which fail and recover at different times.
  const auto has_ill_end = [&](const auto& link) {
    return of(link.first.first) != Ailment::kNone || of(link.first.second) != Ailment::kNone;
  };
  std::erase_if(found.links, has_ill_end);
  std::erase_if(links_.seen, has_ill_end);
  end_probation_if_peer_was_slow();
  for (const Link& link : slow_links_needing_probation(now, views)) found.links.try_emplace(link, Ailment::kSlow);
  // A link with little bandwidth looks healthy as soon as relays carry its load. So it stays slow, and commands avoid
  // it, while both its ends are on the probation that it has caused.
  const auto is_spared = [&](const auto& link) {
    return links_.of(link.first) == Ailment::kSlow && !found.links.contains(link.first) &&
           link.second.last >= link.second.first + kLinkMovesLeadersAfter && on_probation(link.first.first) &&
           on_probation(link.first.second);
  };
  std::map<Link, DebouncedFaults<Link>::Seen> spared;
  std::ranges::copy_if(links_.seen, std::inserter(spared, spared.end()), is_spared);
  links_.update(now, found.links);
  for (const auto& [link, seen] : spared) {
    links_.seen[link] = seen;
    links_.confirmed[link] = Ailment::kSlow;
  }
  update_probations(now, nodes_ineligible_to_lead(now, found.living), views, first_probation);
  put_crash_loopers_on_probation(now, views);
  put_flapping_nodes_on_probation(now, views, first_probation);
}

std::map<NetworkDiagnosis::Link, Ailment> NetworkDiagnosis::faulty_links_to_report(Instant now) const {
  std::map<Link, Ailment> links = links_.confirmed;
  std::erase_if(links, [&](const auto& link) {
    return link.second == Ailment::kSlow && now > links_.seen.at(link.first).last + kSlowHolds;
  });
  return links;
}

// A link whose fault has been traced to a slow end no longer counts against its other end.
void NetworkDiagnosis::end_probation_if_peer_was_slow() {
  for (const Link& link : links_.confirmed | std::views::keys) {
    if (of(link.first) != Ailment::kSlow && of(link.second) != Ailment::kSlow) continue;
    const NodeId end = of(link.first) == Ailment::kSlow ? link.second : link.first;
    const auto ends_there = [end](const Link& other) { return other.first == end || other.second == end; };
    const auto probation = probations_.find(end);
    if (probation != probations_.end() && !probation->second.was_slow &&
        std::ranges::none_of(links_.seen | std::views::keys, ends_there))
      probations_.erase(probation);
  }
}

// Returns the slow links that would be forgotten now, and have caused no probation. Such a link may look well only
// because a relay has its load. So it is found slow once more, which puts its ends on probation.
std::vector<NetworkDiagnosis::Link> NetworkDiagnosis::slow_links_needing_probation(
    Instant now, const std::map<NodeId, LinkView>& views) const {
  std::vector<Link> relieved;
  for (const auto& [link, seen] : links_.seen) {
    if (links_.of(link) != Ailment::kSlow || now < seen.last + kSlowHolds ||
        seen.last >= seen.first + kLinkMovesLeadersAfter)
      continue;
    const std::set<NodeId> living = nodes_seen_by_any_peer(views);
    if (living.contains(link.first) && living.contains(link.second)) relieved.push_back(link);
  }
  return relieved;
}

bool NetworkDiagnosis::is_on_probation_for_flapping(NodeId node) const {
  return on_probation(node) && lives_.contains(node) && lives_.at(node).probation != 0;
}

bool NetworkDiagnosis::is_possibly_crash_looping(NodeId node, Incarnation incarnation) const {
  const auto known = lives_.find(node);
  return keeps_restarting(node) || (known != lives_.end() && known->second.incarnation < incarnation);
}

void NetworkDiagnosis::track_initial_link_reports(Instant now, NodeId self, bool all_have_reported) {
  CAIRN_ASSERT(self.value != 0);
  self_ = self;
  if (!briefing_since_) briefing_since_ = now;
  if (!briefed_at_ && (all_have_reported || now >= *briefing_since_ + kBriefingMax)) briefed_at_ = now;
  is_newcomer_ = briefed_at_ && now < *briefed_at_ + kNewcomerFor;
}

void NetworkDiagnosis::track_preexisting_probations(const std::map<NodeId, LinkView>& views) {
  for (const auto& [node, view] : views) {
    if (!view.on_probation) {
      older_probations_.erase(node);
    } else if (!briefed() || is_newcomer_) {
      older_probations_.insert(node);
    }
  }
}

// A node on probation for slowness is to blame for its slow links. If the probation began before this process started,
// its cause is unknown. But a faulty link would have put its other end on probation too, unless that end has restarted
// since.
bool NetworkDiagnosis::is_cause_of_slow_link(NodeId end, NodeId other, const std::map<NodeId, LinkView>& views) const {
  if (older_probations_.contains(end) && end != self_ && other != self_) {
    const auto view = views.find(other);
    return view != views.end() && !view->second.on_probation;
  }
  const auto probation = probations_.find(end);
  if (probation == probations_.end() || !on_probation(end)) return false;
  // So is a node whose slowness has followed the load: the leaders have left both ends of its slow link, and now
  // another link of it turns slow. To wait for most of its links would move all leaders again for each of them.
  const auto is_slow_link_of_end = [end](const auto& known) {
    return known.second == Ailment::kSlow && (known.first.first == end || known.first.second == end);
  };
  return probation->second.was_slow || (!on_probation(other) && !links_.seen.contains(link(end, other)) &&
                                        std::ranges::any_of(links_.confirmed, is_slow_link_of_end));
}

// Returns the slow nodes and the ends of faulty links. With a leader at one end, the replica at the other would never
// catch up. The ends are included only if some other node is left to lead.
std::set<NodeId> NetworkDiagnosis::nodes_ineligible_to_lead(Instant now, size_t live_node_count) const {
  std::set<NodeId> unfit;
  for (const Link& link : links_.confirmed | std::views::keys) {
    const auto& seen = links_.seen.at(link);
    if (seen.last != now || now < seen.first + kLinkMovesLeadersAfter) continue;
    unfit.insert({link.first, link.second});
  }
  if (unfit.size() + nodes_.confirmed.size() >= live_node_count) unfit.clear();
  for (const auto& [node, ailment] : nodes_.confirmed) {
    if (ailment == Ailment::kSlow) unfit.insert(node);
  }
  return unfit;
}

// A restart ends a probation, since it may have repaired the cause.
void NetworkDiagnosis::update_probations(Instant now, const std::set<NodeId>& unfit,
                                         const std::map<NodeId, LinkView>& views, Duration first_probation) {
  for (const NodeId node : unfit) probations_.try_emplace(node);
  on_probation_.clear();
  for (auto& [node, probation] : probations_) {
    if (const auto view = views.find(node); view != views.end() && view->second.life != probation.life)
      probation = {.life = view->second.life};
    const bool was_ill = std::exchange(probation.ill, unfit.contains(node));
    if (probation.ill && !was_ill) probation.length = std::clamp(2 * probation.length, first_probation, kProbationMax);
    if (probation.ill) {
      probation.ill_at = now;
      probation.was_slow = probation.was_slow || of(node) == Ailment::kSlow;
    }
    if (now < probation.ill_at + probation.length) on_probation_.insert(node);
  }
  std::erase_if(probations_,
                [&](const auto& entry) { return now > entry.second.ill_at + entry.second.length + kRelapseWithin; });
}

void NetworkDiagnosis::put_crash_loopers_on_probation(Instant now, const std::map<NodeId, LinkView>& views) {
  restarting_.clear();
  for (const auto& [node, view] : views) {
    Life& life = lives_.try_emplace(node, Life{view.life}).first->second;
    if (life.incarnation != view.life) {
      // Incarnations that ended before this node saw them count as short-lived.
      const bool has_gap = life.incarnation.value != 0 && view.life > life.incarnation;
      const uint64_t unheard = has_gap ? view.life.value - life.incarnation.value - 1 : 0;
      life = {view.life, now + kShortLife, (now < life.short_until ? life.short_ones + 1 : 0) + unheard};
    }
    if (life.short_ones >= kShortLivesOfCrashLoop && now < life.short_until) restarting_.insert(node);
  }
  on_probation_.insert(restarting_.begin(), restarting_.end());
}

// Each absence of a leader costs its clients an election. So a node is on probation if it disappears clearly more often
// than most others. The probation doubles whenever it has ended before the next absence.
void NetworkDiagnosis::put_flapping_nodes_on_probation(Instant now, const std::map<NodeId, LinkView>& views,
                                                       Duration first_probation) {
  const auto own = views.find(self_);
  const bool is_alone = own == views.end() || own->second.reaches.empty();  // Then this node is the absent one.
  const auto are_others_steadier = [&](const Life& life) {
    const std::vector<NodeId>& others = own->second.reaches;
    return 2 * std::ranges::count_if(others,
                                     [&](NodeId other) {
                                       const auto known = lives_.find(other);
                                       return known != lives_.end() &&
                                              2 * (known->second.absences + 1) <= life.absences;
                                     }) >=
           std::ssize(others);
  };
  for (auto& [node, life] : lives_) {
    const auto reaches_it = [id = node](const LinkView& view) { return std::ranges::binary_search(view.reaches, id); };
    const bool reached =
        (!is_alone && reaches_it(own->second)) || 2 * std::ranges::count_if(views | std::views::values, reaches_it) >=
                                                      std::ssize(views) - (views.contains(node) ? 1 : 0);
    const bool was_reached = std::exchange(life.reached, reached);
    if (now > life.absent_at + life.probation + kRelapseWithin) life.absences = life.probation = 0;
    // The others ignore a slow node on purpose, when they depose it.
    if (was_reached && !life.reached && !is_alone && node != self_ && of(node) != Ailment::kSlow) {
      ++life.absences;
      if (!are_others_steadier(life)) {
        life.probation = 0;
      } else if (now >= life.absent_at + life.probation) {
        life.probation = std::clamp(2 * life.probation, first_probation, kProbationMax);
      }
    }
    if (!life.reached && !is_alone) life.absent_at = now;
    if (now < life.absent_at + life.probation) on_probation_.insert(node);
  }
}

}  // namespace cairn::server
