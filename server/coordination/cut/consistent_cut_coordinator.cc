#include "server/coordination/cut/consistent_cut_coordinator.h"

#include <fmt/format.h>

#include "base/assert.h"
#include "base/plant.h"
#include "server/call/cut_steps.h"
#include "server/call/outcome.h"
#include "server/cluster/state/key_move.h"
#include "server/cluster/state/node_state.h"
#include "server/commands/key_access.h"
#include "server/coordination/cut/key_pages.h"
#include "server/coordination/cut/replica_coverage.h"
#include "server/coordination/cut/stalled_ranges.h"
#include "server/ranges/ranges.h"
#include "server/replica/replica.h"
#include "server/routing/range_router.h"

namespace cairn::server {
namespace {
constexpr Duration kCutPatience = 15 * kSecond;
// How long leaders hold writes in the first attempt. The time doubles whenever it was too short.
constexpr Duration kFirstHold = 200 * kMillisecond;
// How long a snapshot waits for an eventually consistent replica on a reachable node before it accepts a gap.
constexpr Duration kReplicaPatience = 5 * kSecond;
constexpr Duration kDrainAgainAfter = 2 * kMillisecond;
constexpr Duration kFirstPause = 10 * kMillisecond, kLongestPause = kSecond;

std::string describe_range_snapshot_failure(RangeId range, std::string_view reply) {
  const std::string_view what = reply == kKeysTaken   ? "is held by a transaction"
                                : reply == kLocksLost ? "could not hold its writes"
                                : reply == kReshaped  ? "has split or merged"
                                                      : "has no leader";
  return fmt::format("range {} {}", range.value, what);
}
}  // namespace

// One attempt at a consistent snapshot: it drains the transactions of all ranges, writes a marker to their logs, and
// releases them. Its pending callbacks keep it alive.
class ConsistentCutCoordinator::Attempt : public std::enable_shared_from_this<Attempt> {
 public:
  struct Plan {
    std::function<void(Result<Cut>)> done;
    CutScope scope;
    Instant began = 0;
    Duration hold = kFirstHold, pause = kFirstPause;
    // All attempts share this, because a range's failure counts even if its attempt has already ended.
    std::shared_ptr<StalledRanges> stalled = std::make_shared<StalledRanges>();

    Instant deadline() const { return began + kCutPatience; }
  };

  static void begin_after(Duration delay, ConsistentCutCoordinator& cuts, Plan plan) {
    cuts.loop_.run_after(delay, [&cuts, plan = std::move(plan)] { std::make_shared<Attempt>(cuts, plan)->drain(); });
  }
  Attempt(ConsistentCutCoordinator& cuts, Plan plan) : cuts_(cuts), loop_(cuts.loop_), plan_(std::move(plan)) {
    cut_.id = loop_.random();
  }

 private:
  using Step = void (Attempt::*)();

  // The callback does nothing once the phase is over.
  auto in_phase(auto callback) {
    return [self = shared_from_this(), phase = phase_, callback](auto... arguments) {
      if (self->phase_ == phase) callback(std::move(arguments)...);
    };
  }
  void begin_phase(size_t answers, Step next) {
    ++phase_;
    awaited_ = answers + 1;  // The extra count is for the call of answered() that follows the last request.
    next_ = next;
  }
  void answered() {
    CAIRN_ASSERT(awaited_ > 0);
    if (--awaited_ == 0 && !failed_) (this->*next_)();
  }
  void give_up_after(Duration time, Task task) {
    loop_.cancel(timer_);
    timer_ = loop_.run_after(time, std::move(task));
  }
  Duration time_left() const { return plan_.deadline() - std::min(plan_.deadline(), loop_.now()) + plan_.hold; }

  bool has_fence(RangeId range) const {
    const Directory& directory = cuts_.node_.directory;
    const sharding::RangeDescriptor* row = range != kSystemRange ? directory.find_range(range) : nullptr;
    return row != nullptr && directory.import_of(row->keyspace_id) != 0;
  }

  void send(const CommandSpec& spec, RangeId range, std::string_view token, Duration patience, ReplyDone done) {
    const std::string id = cut_step_id(cuts_.node_.identity.node, cut_.id);
    std::string hold;
    put_varint(hold, plan_.hold);
    if (const Replica* system = cuts_.ranges_.find(kSystemRange);
        &spec == &kMarkStep && system != nullptr && has_fence(range))
      CutFence{cuts_.node_.directory.fence_index_at(system->applied()), true}.append_to(hold);
    const std::string_view argv[] = {spec.name, {}, id, token, hold};
    cuts_.router_.ask({&spec, argv, {}, 2, {{}, Consistency::kQuorum}}, range, std::move(done), loop_.now() + patience);
  }

  // Sends a step that has to succeed. It notes a range without a leader even if the attempt is over by then.
  void send_and_watch(const CommandSpec& spec, RangeId range, std::string_view token, Duration patience,
                      ReplyDone done) {
    send(spec, range, token, patience,
         [&loop = loop_, stalled = plan_.stalled, range, done = std::move(done)](std::string_view reply) {
           if (reply.starts_with('-') && reply != kKeysTaken && reply != kLocksLost && reply != kReshaped)
             range == kSystemRange ? stalled->forget_all()
                                   : stalled->note_failure(range, StalledRanges::Cause::kNoLeader, loop.now());
           done(reply);
         });
  }

  std::vector<NodeId> reachable_members(const sharding::RangeDescriptor& range) const {
    std::vector<NodeId> nodes;
    for (const auto& [node, replica] : range.members) {
      if (cuts_.node_.reaches(node)) nodes.push_back(node);
    }
    return nodes;
  }

  // A node with a full disk drops its snapshots. If that is this node, no snapshot is possible at all.
  bool are_full_peers(const std::vector<NodeId>& nodes) const {
    const auto has_room = [this](NodeId node) { return cuts_.node_.has_room(node, loop_.now()); };
    return !nodes.empty() && !cuts_.node_.full.own && std::ranges::none_of(nodes, has_room);
  }

  void choose_ranges_with_leaders() {
    const Directory& directory = cuts_.node_.directory;
    for (const auto& [keyspace, record] : directory.keyspaces()) {
      if (consensus::is_convergent(keyspace) || !includes(directory, keyspace)) continue;
      const bool may_omit = keyspace == kCursorKeyspace ? plan_.scope.allowed_gaps == CutScope::Gaps::kAny
                                                        : plan_.scope.may_omit_ranges_of(record.number);
      for (const auto& span : cuts_.ranges_.map().spans(keyspace)) {
        const sharding::RangeDescriptor* row = directory.find_range(span.range);
        const std::vector<NodeId> reached = row != nullptr ? reachable_members(*row) : std::vector<NodeId>();
        if (may_omit && are_full_peers(reached)) plan_.stalled->give_up(span.range);
        if (may_omit &&
            plan_.stalled->gives_up(span.range, row == nullptr || is_majority_of(*row, reached), loop_.now())) {
          KeyspaceGap& gap = gaps_[keyspace];
          gap.missing_ranges.push_back(span.range);
          gap.awaits_node = gap.awaits_node || (row != nullptr && reached.size() < row->members.size());
        } else {
          cut_.parts.emplace_back().range.id = span.range;
        }
      }
    }
  }

  bool has_keys_twice(const Directory& directory) const {
    return !directory.key_moves().allows_snapshots(directory.level()) && !plan_.scope.of_key_move;
  }

  // Only a key move itself reads its unfinished target.
  bool includes(const Directory& directory, KeyspaceId keyspace) const {
    return plan_.scope.includes(keyspace, directory.keyspace(keyspace).number) &&
           (plan_.scope.of_key_move || !directory.key_moves().is_unfinished(keyspace));
  }

  void drain() {
    const NodeState& node = cuts_.node_;
    if (has_keys_twice(node.directory))
      return plan_.done(Error{ErrorCode::kInUse, node.directory.key_moves().running_job_text()});
    if (!node.is_member() || !cuts_.router_.has_complete_range_map())
      return fail("this node does not know the ranges yet");
    cut_.parts.emplace_back();
    choose_ranges_with_leaders();
    tokens_.resize(cut_.parts.size());
    begin_phase(tokens_.size(), &Attempt::mark);
    give_up_after(time_left(), in_phase([this] { fail("a range has no leader"); }));
    for (size_t i = 0; i < tokens_.size() && !failed_; ++i)
      drain_range(cut_.parts[i].range.id, loop_.now() + plan_.hold);
    answered();
  }

  void drain_range(RangeId range, Instant until) {
    send_and_watch(kDrainStep, range, {}, std::min(time_left(), kSecond), in_phase([=, this](std::string_view reply) {
                     reply == kKeysTaken ? void(held_.insert(range)) : void(held_.erase(range));
                     if (reply == kStepDone) return answered();
                     if (reply != kKeysTaken) return fail(describe_range_snapshot_failure(range, reply));
                     if (loop_.now() >= until) {
                       for (const RangeId held : held_)
                         plan_.stalled->note_failure(held, StalledRanges::Cause::kHeldByTransaction, loop_.now());
                       return fail(describe_range_snapshot_failure(range, reply));
                     }
                     loop_.run_after(kDrainAgainAfter, in_phase([=, this] { drain_range(range, until); }));
                   }));
  }

  void mark() {
    begin_phase(tokens_.size(), &Attempt::confirm);
    give_up_after(plan_.hold, in_phase([this] {
                    plan_.hold = std::min(2 * plan_.hold, kLockLease);
                    fail("a leader has not answered in time");
                  }));
    for (size_t i = 0; i < tokens_.size() && !failed_; ++i) {
      CutPart& part = cut_.parts[i];
      send_and_watch(kMarkStep, part.range.id, {}, plan_.hold, in_phase([this, i, &part](std::string_view reply) {
                       auto answer = MarkAnswer::decode(reply);
                       if (!answer) return fail(describe_range_snapshot_failure(part.range.id, reply));
                       tokens_[i] = std::move(answer->token);
                       part = {std::move(answer->range), answer->index, std::move(answer->nodes)};
                       answered();
                     }));
    }
    answered();
  }

  // Releases all ranges. This instant is the time of the snapshot, if every range confirms that it has held its writes
  // until now.
  void confirm() {
    cut_.wall_ms = loop_.wall_ms();
    begin_phase(tokens_.size(), &Attempt::await_directory);
    give_up_after(time_left(), in_phase([this] { fail("the marks were not committed in time"); }));
    for (size_t i = 0; i < tokens_.size() && !failed_; ++i) {
      const RangeId range = cut_.parts[i].range.id;
      send_and_watch(kUnmarkStep, range, tokens_[i], plan_.hold, in_phase([this, range](std::string_view reply) {
                       reply == kStepDone || CAIRN_PLANTED("cut-not-confirmed")
                           ? answered()
                           : fail(describe_range_snapshot_failure(range, reply));
                     }));
    }
    answered();
  }

  void await_directory() {
    tokens_.clear();
    begin_phase(0, nullptr);
    loop_.cancel(timer_);
    cuts_.open(cut_.id, cut_.parts.front(), in_phase([this](const Result<Image>& image) {
                 directory_ = cuts_.directory(cut_);
                 if (!image || !directory_)
                   return fail(cuts_.node_.full.own ? "the disk of this node is full"
                                                    : "this node lags behind the system range");
                 if (!covers_keyspaces() || has_keys_twice(*directory_))
                   return fail("ranges or keyspaces have changed");
                 if (!plan_.scope.of_key_move) leave_out_arriving_keys();
                 copy_convergent();
               }));
  }

  void leave_out_arriving_keys() {
    const KeyMoves& moves = directory_->key_moves();
    for (CutPart& part : std::span(cut_.parts).subspan(1)) {
      // Before the copy begins, keys with the prefixes are the target's own, and will make the job fail.
      if (moves.is_receiving(part.range.keyspace_id) && moves.running->stage != KeyMove::Stage::kPreparing)
        part.left_out = moves.running->prefixes;
    }
  }

  // The ranges were chosen from a directory that may have been stale. This checks them against the descriptors that the
  // leaders and the system range had at their markers. A keyspace that is known to lack ranges cannot be checked.
  bool covers_keyspaces() {
    const auto& keyspaces = directory_->keyspaces();
    std::erase_if(cut_.parts, [&](const CutPart& part) { return !keyspaces.contains(part.range.keyspace_id); });
    std::map<RangeId, sharding::RangeDescriptor> ranges;
    for (const CutPart& part : std::span(cut_.parts).subspan(1)) ranges[part.range.id] = part.range;
    const sharding::RangeMap map(ranges);
    return std::ranges::all_of(ranges, [&](const auto& range) { return map.has(range.first); }) &&
           std::ranges::all_of(keyspaces, [&](const auto& keyspace) {
             if (!includes(*directory_, keyspace.first) || gaps_.contains(keyspace.first)) return true;
             return (consensus::is_convergent(keyspace.first) ? directory_->range_map() : map).covers(keyspace.first);
           });
  }

  void copy_convergent() {
    begin_phase(0, &Attempt::finish);
    for (const auto& [keyspace, record] : directory_->keyspaces()) {
      if (!consensus::is_convergent(keyspace) || !plan_.scope.includes(keyspace, record.number)) continue;
      for (const auto& span : directory_->range_map().spans(keyspace)) {
        const CutPart part = cut_.parts.emplace_back(CutPart{*directory_->find_range(span.range), {}, {}});
        for (const auto* members : {&part.range.members, &part.range.joining}) {
          for (const auto& [node, replica] : *members) copy(node, cut_.parts.size() - 1);
        }
      }
    }
    answered();
  }

  void copy(NodeId node, size_t part) {
    ++awaited_;
    std::string fence;
    if (directory_->import_of(cut_.parts[part].range.keyspace_id) != 0)
      CutFence{directory_->fence_index_at(cut_.parts.front().mark), true}.append_to(fence);
    cuts_.calls_.send_request(node, {CutRequest::Kind::kCopy, {cut_.id, 0, {cut_.parts[part]}}, std::move(fence)},
                              in_phase([=, this](const Result<std::string>& answer) {
                                std::vector<NodeId>& holders = cut_.parts[part].holders;
                                if (answer && std::ranges::count(holders, node) == 0) holders.push_back(node);
                                answered();
                              }));
  }

  // Checks that enough replicas of an eventually consistent range have a snapshot, or else records an allowed gap.
  Result<void> accept_copies(const CutPart& part) {
    const sharding::RangeDescriptor& range = part.range;
    if (plan_.scope.is_replaced(range.number)) return check_replicas_for_replacement(range, part.holders, *directory_);
    const Error too_few{ErrorCode::kUnavailable, fmt::format("too few replicas of range {} answer", range.id.value)};
    if (plan_.scope.allowed_gaps == CutScope::Gaps::kNone)
      return overlaps_every_write_quorum(range, part.holders, *directory_) ? Result<void>() : too_few;
    const std::vector<NodeId> absent = indispensable_absent_members(range, part.holders, *directory_);
    if (absent.empty() && !part.holders.empty()) return {};
    const auto is_reached = [this](NodeId node) { return cuts_.node_.reaches(node); };
    if ((std::ranges::any_of(absent, is_reached) && loop_.now() < plan_.began + kReplicaPatience) ||
        (part.holders.empty() && !plan_.scope.may_omit_ranges_of(range.number)))
      return too_few;
    KeyspaceGap& gap = gaps_[range.keyspace_id];
    gap.awaits_node = gap.awaits_node || !std::ranges::all_of(absent, is_reached);
    if (part.holders.empty()) {
      gap.missing_ranges.push_back(range.id);
      return {};
    }
    for (const NodeId node : absent) {
      if (std::ranges::count(gap.absent_nodes, node) == 0) gap.absent_nodes.push_back(node);
    }
    return {};
  }

  void finish() {
    for (CutPart& part : cut_.parts) {
      // A range learns a new number later than the system range, and a restore needs them to agree.
      part.range.number = directory_->keyspace(part.range.keyspace_id).number;
      if (!part.convergent()) continue;
      if (const Result<void> accepted = accept_copies(part); !accepted) return fail(accepted.error().message);
    }
    std::erase_if(cut_.parts, [](const CutPart& part) { return part.convergent() && part.holders.empty(); });
    for (auto& [keyspace, gap] : gaps_) {
      if (keyspace == kCursorKeyspace || !directory_->keyspaces().contains(keyspace)) continue;
      gap.keyspace = keyspace;
      gap.name = is_default(keyspace) ? "default" : directory_->keyspace(keyspace).name;
      cut_.gaps.push_back(std::move(gap));
    }
    cuts_.keep(cut_.id);
    plan_.done(std::move(cut_));
  }

  void fail(const std::string& why) {
    CAIRN_ASSERT_MSG(!failed_, "an attempt would be followed by two others");
    failed_ = true;
    ++phase_;
    loop_.cancel(timer_);
    for (size_t i = 0; i < tokens_.size(); ++i)
      send(kUnmarkStep, cut_.parts[i].range.id, {}, plan_.hold, [](std::string_view /*reply*/) {});
    if (!cut_.parts.empty()) cuts_.release(cut_.id);
    if (loop_.now() >= plan_.deadline())
      return plan_.done(Error{ErrorCode::kUnavailable, "no moment of the whole cluster could be taken: " + why});
    const Duration pause = std::exchange(plan_.pause, std::min(2 * plan_.pause, kLongestPause));
    begin_after(pause + loop_.random() % pause, cuts_, std::move(plan_));
  }

  ConsistentCutCoordinator& cuts_;
  const Loop& loop_;
  Plan plan_;
  Cut cut_;
  std::vector<std::string> tokens_;  // The lock token for each range that may be drained or locked.
  std::set<RangeId> held_;           // The ranges that a transaction has held when they last answered.
  std::map<KeyspaceId, KeyspaceGap> gaps_;
  std::shared_ptr<const Directory> directory_;
  size_t phase_ = 0, awaited_ = 0;
  Step next_ = nullptr;
  TimerId timer_ = 0;
  bool failed_ = false;
};

void ConsistentCutCoordinator::take_cluster_snapshot(std::function<void(Result<Cut>)> done, CutScope scope) {
  Attempt::begin_after(0, *this, {std::move(done), std::move(scope), loop_.now()});
}

// Computes the key counts and checksums of a snapshot. Each node reads its own rows and sends only totals, except for
// eventually consistent ranges, whose rows are merged here. The callbacks of its pending requests own this object.
class ConsistentCutCoordinator::Count : public std::enable_shared_from_this<Count> {
 public:
  Count(ConsistentCutCoordinator& cuts, Cut cut, const ExportPageRequest& first_page,
        std::function<void(Result<Census>)> done)
      : cuts_(cuts), cut_(std::move(cut)), page_requests_(cut_.parts.size(), first_page), done_(std::move(done)) {}

  void begin() {
    constexpr size_t kPartsAtOnce = 4;
    while (begun_ < std::min(kPartsAtOnce, cut_.parts.size())) read(begun_++);
  }

 private:
  void read(size_t part) {
    if (cuts_.loop_.now() >= keep_at_) {
      keep_at_ = cuts_.loop_.now() + kCutLease / 6;
      cuts_.keep(cut_.id);
    }
    cut_.parts[part].convergent() ? read_copies(part) : read_page(part);
  }

  CutRequest request(size_t part, CutRequest::Kind kind, std::string body) const {
    return {kind, {cut_.id, 0, {cut_.parts[part]}}, std::move(body)};
  }

  // If a node fails, another one with the same snapshot continues at the same position.
  void read_page(size_t part) {
    const auto answered = [self = shared_from_this(), part](const Result<std::string>& answer) {
      const auto page = answer ? KeyPage::decode(*answer) : std::nullopt;
      if (const auto census = page ? Census::decode(page->bytes) : std::nullopt)
        return self->add(part, *census, page->place);
      std::vector<NodeId>& holders = self->cut_.parts[part].holders;
      if (holders.size() == 1) return self->fail(part, answer ? "a page is malformed" : answer.error().message);
      holders.erase(holders.begin());
      self->read(part);
    };
    cuts_.calls().send_request(cut_.parts[part].holders.front(),
                               request(part, CutRequest::Kind::kPage, page_requests_[part].encode()), answered);
  }

  void read_copies(size_t part) {
    const auto copies = std::make_shared<std::vector<std::string>>();
    const auto answered = [self = shared_from_this(), part, copies](Result<std::string> rows) {
      if (!rows) return self->fail(part, rows.error().message);
      copies->push_back(std::move(*rows));
      if (copies->size() == self->cut_.parts[part].holders.size()) self->merge(part, std::move(*copies));
    };
    for (const NodeId holder : cut_.parts[part].holders)
      cuts_.calls().send_request(holder, request(part, CutRequest::Kind::kRows, page_requests_[part].place), answered);
  }

  void merge(size_t part, std::vector<std::string> copies) {
    const auto page = std::make_shared<Result<KeyPage>>();
    cuts_.loop_.run_command_in_background(
        [page, copies = std::move(copies), range = cut_.parts[part].range, page_request = page_requests_[part]] {
          *page = merge_replica_rows_into_page(copies, range, page_request);
        },
        [self = shared_from_this(), part, page] {
          *page ? self->add(part, (*page)->census, (*page)->place) : self->fail(part, page->error().message);
        });
  }

  void add(size_t part, const Census& census, const std::string& next_place) {
    if (!done_) return;
    census_.merge_from(census);
    page_requests_[part].place = next_place;
    if (!next_place.empty()) return read(part);
    CAIRN_ASSERT(ended_ < begun_);
    if (++ended_ == cut_.parts.size()) return std::exchange(done_, {})(std::move(census_));
    if (begun_ < cut_.parts.size()) read(begun_++);
  }

  void fail(size_t part, std::string_view why) {
    if (!done_) return;
    std::exchange(done_, {})(Error{ErrorCode::kUnavailable,
                                   fmt::format("range {} cannot be read: {}", cut_.parts[part].range.id.value, why)});
  }

  ConsistentCutCoordinator& cuts_;
  Cut cut_;
  std::vector<ExportPageRequest> page_requests_;  // The request for the next page of each range.
  std::function<void(Result<Census>)> done_;      // Null once it has been called.
  size_t begun_ = 0, ended_ = 0;                  // How many ranges have been started and finished.
  Instant keep_at_ = 0;
  Census census_;
};

void ConsistentCutCoordinator::count_and_digest_snapshot_keys(Cut cut, uint64_t now_ms,
                                                              std::function<void(Result<Census>)> done,
                                                              std::vector<std::string> prefixes) {
  CAIRN_ASSERT(!cut.parts.empty());
  ExportPageRequest first_page = make_count_and_digest_request(now_ms);
  first_page.prefixes = std::move(prefixes);
  std::make_shared<Count>(*this, std::move(cut), first_page, std::move(done))->begin();
}

}  // namespace cairn::server
