#include "storage/tablet/reshape.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "storage/io/link_or_copy.h"
#include "storage/tablet/snapshots/install.h"
#include "storage/tablet/tablet_impl.h"
#include "storage/version/cursors.h"

namespace cairn::storage {
namespace {

// Which sides of a key the rows and the deleted prefixes of a table lie on.
struct Sides {
  bool left_rows = false, right_rows = false;
  std::optional<std::string> left_prefix;  // the first; where what it says about the table begins
  bool right_prefix = false;
  bool reaches_over = false;  // a deleted prefix has keys on both, if not the table's
  bool left() const { return left_rows || left_prefix; }
  bool right() const { return right_rows || right_prefix; }
};

// `before`: the last row of the run's table before it. A deleted prefix up to there is another table's by now: a
// compaction that goes through the run has taken it, and left this table as it was.
Sides sides_of(const SstableInfo& info, const Sstable& table, const std::string& key, std::string_view before = {}) {
  Sides sides;
  sides.left_rows = info.smallest < key;
  sides.right_rows = info.largest >= key;
  for (const PrefixTombstone& tombstone : table.prefixes().list()) {
    if (!concerns(info, tombstone.prefix) || (!before.empty() && tombstone.prefix <= before)) continue;
    const std::string behind = behind_prefix(tombstone.prefix);
    const bool right = behind.empty() || behind > key;
    if (right && (info.end.empty() || info.end > key)) sides.right_prefix = true;
    if (right && tombstone.prefix < key) sides.reaches_over = true;
    const std::string_view begin = tombstone.prefix > info.own_begin() ? tombstone.prefix : info.own_begin();
    if (begin < key && !sides.left_prefix) sides.left_prefix = begin;
  }
  return sides;
}

AppliedPosition newer(const AppliedPosition& a, const AppliedPosition& b) {
  AppliedPosition both = a.index < b.index ? b : a;
  both.time_ms = std::max(a.time_ms, b.time_ms);
  both.version_counter = std::max(a.version_counter, b.version_counter);
  return both;
}

std::set<RangeId> ranges_of(const Reshape& what) {
  std::set<RangeId> ranges(what.parents.begin(), what.parents.end());
  for (const Reshape::Child& child : what.children) ranges.insert(child.range);
  return ranges;
}

}  // namespace

ReshapeJob::ReshapeJob(std::shared_ptr<StoreShared> shared, Reshape what)
    : EditJob(std::move(shared)), key_(std::move(what.key)), at_(what.at) {
  for (Reshape::Child& child : what.children) children_.push_back({child.range, std::move(child.state), 0, {}, {}});
}

ReshapeJob::~ReshapeJob() {
  if (committed() || undecided()) return;
  for (const auto& table : linked_) table->retire(nullptr);
}

void ReshapeJob::start(std::vector<Parent> parents) {
  parents_ = std::move(parents);
  AppliedPosition position = parents_.front().flushed;
  for (size_t i = 0; i < parents_.size(); ++i) {
    position = newer(position, parents_[i].flushed);
    for (auto& entry : tables_of(*parents_[i].version)) {
      todo_.push_back(std::move(entry));
      below_.push_back(i == 0);
    }
  }
  if (at_) {
    position = newer(position, *at_);
    position.index = at_->index;
    position.term = at_->term;
  }
  for (Child& child : children_) child.position = position;
}

Result<bool> ReshapeJob::work() {
  if (next_ < todo_.size()) {
    const auto& [info, table] = todo_[next_];
    if (parents_.size() == 2 && !(at_ && below_[next_])) {
      CAIRN_TRY_VOID(place(info, table, below_[next_]));
    } else {
      CAIRN_TRY_VOID(divide(info, table));
    }
    ++next_;
    return true;
  }
  if (!linked_.empty()) CAIRN_TRY_VOID(shared_->fs->sync_dir(shared_->sst_dir));
  CAIRN_TRY_VOID(commit());
  return false;
}

// Runs of the same number become one: all tables of the one tablet lie below those of the other.
Result<void> ReshapeJob::place(const SstableInfo& info, const std::shared_ptr<Sstable>& table, bool below) {
  const Sides sides = sides_of(info, *table, key_);
  if (sides.reaches_over || (below ? sides.right_prefix : sides.left_prefix.has_value())) {
    return Error{ErrorCode::kUnavailable, table->path() + " has a deleted prefix on the other side of the key"};
  }
  if (below ? sides.right_rows : sides.left_rows) {
    return Error{ErrorCode::kInvalidArgument, table->path() + " has rows on the other side of the key"};
  }
  children_[0].tables.emplace_back(info, table);
  return {};
}

Result<void> ReshapeJob::divide(const SstableInfo& info, const std::shared_ptr<Sstable>& table) {
  const bool follows = next_ > 0 && todo_[next_ - 1].first.run == info.run;
  const Sides sides =
      sides_of(info, *table, key_, follows ? std::string_view(todo_[next_ - 1].first.largest) : std::string_view());
  if (!sides.right()) {
    children_[0].tables.emplace_back(info, table);
    return {};
  }
  const bool two = children_.size() == 2;
  if (!sides.left()) {
    if (two) children_[1].tables.emplace_back(info, table);
    return {};
  }
  CAIRN_TRY_VOID(add_left(info, table, sides.left_prefix));
  return two ? add_right(info, *table) : Result<void>();
}

// Ends with the last row below the key: tables of a run are told apart by rows.
Result<void> ReshapeJob::add_left(const SstableInfo& info, const std::shared_ptr<Sstable>& table,
                                  const std::optional<std::string>& prefix) {
  SstableInfo left = info;
  left.end = key_;
  left.shared = true;
  Run run;
  run.infos.push_back(info);
  run.tables.push_back(table);
  DiskSource source(0);
  const auto cursor = run_cursor(run, source);
  const CursorState state = cursor->seek_back(key_);
  if (state == CursorState::kFailed) return Error(cursor->error());
  if (state == CursorState::kRow) {
    left.largest = cursor->row().key;
  } else {
    if (!prefix) return {};
    left.smallest = left.largest = *prefix;
  }
  left.trimmed = left.smallest > table->info().smallest;
  children_[0].tables.emplace_back(std::move(left), table);
  return {};
}

// Under a name of its own: so either may go without the other, and the file goes with both.
Result<void> ReshapeJob::add_right(const SstableInfo& info, const Sstable& table) {
  SstableInfo right = info;
  right.id = shared_->new_number();
  right.begin = key_;
  right.shared = true;
  if (right.smallest < key_) right.smallest = key_;
  right.largest = std::max(right.largest, right.smallest);  // all that is left are deleted prefixes
  right.trimmed = right.smallest > table.info().smallest;
  const std::string path = sstable_path(shared_->sst_dir, right.id);
  CAIRN_TRY_VOID(link_or_copy(*shared_->fs, table.path(), path));
  auto opened = open_table(*shared_->fs, path, right, shared_->tables);
  if (!opened) {
    (void)shared_->fs->remove(path);  // garbage collection finds it otherwise
    return std::move(opened).error();
  }
  linked_.push_back(*opened);
  children_[1].tables.emplace_back(std::move(right), std::move(*opened));
  return {};
}

Result<void> ReshapeJob::commit() {
  std::vector<TabletEdit> edits;
  for (const Parent& parent : parents_) {
    TabletEdit& drop = edits.emplace_back();
    drop.life = parent.life;
    drop.dropped = true;
  }
  for (Child& child : children_) {
    TabletEdit& create = edits.emplace_back();
    create.life = child.life = shared_->manifest->new_life();
    create.created = child.range;
    create.flushed = child.position;
    if (!child.state.empty()) create.state = child.state;
    for (const auto& [info, table] : child.tables) create.add(info);
  }
  CAIRN_TRY(const bool fits, commit_edits(edits));
  if (!fits) return Error{ErrorCode::kUnavailable, "a tablet was dropped meanwhile"};
  return {};
}

Tables ReshapeJob::left_over() const {
  std::set<const Sstable*> kept;
  for (const Child& child : children_) {
    for (const auto& [info, table] : child.tables) kept.insert(table.get());
  }
  Tables left = todo_;
  std::erase_if(left, [&](const auto& entry) { return kept.contains(entry.second.get()); });
  return left;
}

std::optional<Error> StoreImpl::unfit_to_reshape(const Reshape& what) const {
  const auto& [parents, key, children, at] = what;
  const bool splits = parents.size() == 1 && (children.size() == 1 || children.size() == 2);
  const bool merges = parents.size() == 2 && children.size() == 1 && parents[0] != parents[1];
  if (key.empty() || (!splits && !merges) || (children.size() == 2 && children[0].range == children[1].range)) {
    return Error{ErrorCode::kInvalidArgument, "a split makes two tablets, and a merge takes two"};
  }
  for (const RangeId range : ranges_of(what)) {
    const auto named = "range " + std::to_string(range.value);
    if (reshaping_.contains(range)) return Error{ErrorCode::kUnavailable, named + " is being reshaped"};
    if (installations_.is_installing(range)) {
      return Error{ErrorCode::kUnavailable, "a snapshot is being installed in " + named};
    }
  }
  for (const RangeId range : parents) {
    if (!tablets_.contains(range))
      return Error{ErrorCode::kNotFound, "no tablet of range " + std::to_string(range.value)};
  }
  for (const Reshape::Child& child : children) {
    if (tablets_.contains(child.range) && std::ranges::find(parents, child.range) == parents.end()) {
      return Error{ErrorCode::kAlreadyExists, "range " + std::to_string(child.range.value) + " exists"};
    }
  }
  return std::nullopt;
}

// Until `done` is called nobody else has a say in these ranges.
void StoreImpl::reshape(Reshape what, std::move_only_function<void(Result<void>)> done) {
  if (const auto refusal = unfit_to_reshape(what)) return answer_later(*env_.loop, std::move(done), *refusal);
  std::vector<std::shared_ptr<TabletImpl>> parents;
  for (const RangeId range : what.parents) parents.push_back(tablets_.at(range));
  std::set<RangeId> ranges = ranges_of(what);
  reshaping_.insert(ranges.begin(), ranges.end());
  run_reshape(std::make_shared<ReshapeJob>(shared_, std::move(what)), std::move(parents), 0,
              [store = alive(), ranges = std::move(ranges), done = std::move(done)](Result<void> result) mutable {
                if (const auto self = store.lock()) {
                  for (const RangeId range : ranges) (*self)->reshaping_.erase(range);
                }
                done(std::move(result));
              });
}

// Freezes one parent after the other; then the job runs. `quiet`: so many are.
void StoreImpl::run_reshape(std::shared_ptr<ReshapeJob> job, std::vector<std::shared_ptr<TabletImpl>> parents,
                            size_t quiet, std::move_only_function<void(Result<void>)> done) {
  if (quiet < parents.size()) {
    TabletImpl& next = *parents[quiet];
    if (const auto error = next.unfreezable()) {
      for (size_t i = 0; i < quiet; ++i) parents[i]->thaw();
      return answer_later(*env_.loop, std::move(done), *error);
    }
    // The tablet keeps this callback, which therefore must not keep the tablet. The store keeps every parent meanwhile.
    const std::vector<std::weak_ptr<TabletImpl>> waiting(parents.begin(), parents.end());
    next.freeze([this, store = alive(), job = std::move(job), waiting, quiet,
                 done = std::move(done)](Result<void> result) mutable {
      if (store.expired()) return;
      std::vector<std::shared_ptr<TabletImpl>> parents;
      for (const auto& parent : waiting) {
        parents.push_back(parent.lock());
        CAIRN_ASSERT_MSG(parents.back() != nullptr, "no range is dropped while it is reshaped");
      }
      if (result) return run_reshape(std::move(job), std::move(parents), quiet + 1, std::move(done));
      for (size_t i = 0; i <= quiet; ++i) parents[i]->thaw();  // those behind may be frozen by others
      done(std::move(result));
    });
    return;
  }
  space_.make_room_for_edit();
  std::vector<ReshapeJob::Parent> from;
  for (const auto& parent : parents) from.push_back({parent->life(), parent->version(), parent->flushed()});
  job->start(std::move(from));
  auto callback = std::make_shared<std::move_only_function<void(Result<void>)>>(std::move(done));
  env_.background->submit(JobPriority::kHigh, [job, parents, callback, loop = env_.loop, alive = alive()] {
    if (alive.expired()) return false;
    if (job->step()) return true;
    loop->post([job, parents, callback, alive] {
      const auto self = alive.lock();
      if (self) (*callback)((*self)->reshaped(*job, parents));
    });
    return false;
  });
}

Result<void> StoreImpl::reshaped(ReshapeJob& job, const std::vector<std::shared_ptr<TabletImpl>>& parents) {
  if (!job.result()) {
    const Error error = job.result().error();
    if (job.undecided()) fatal(error);
    for (const auto& parent : parents) {
      if (error.code == ErrorCode::kCorruption && parents.size() == 1) parent->report_corruption(error);
      parent->thaw();
    }
    return error;
  }
  const auto [strategy, windows, compression] = parents.front()->profile();
  for (const auto& parent : parents) {
    const auto at = tablets_.find(parent->range());
    const bool stays =
        std::ranges::find(job.children(), parent->range(), &ReshapeJob::Child::range) != job.children().end();
    if (!stays) count_dropped(*parent);
    parent->close_keeping_files();
    if (!stays && at != tablets_.end() && at->second == parent) tablets_.erase(at);
  }
  retire_all(job.left_over(), shared_->deleter);
  for (ReshapeJob::Child& child : job.children()) {
    auto& tablet = tablets_[child.range];
    auto version = make_version(std::move(child.tables), options_.families);
    if (tablet) {
      tablet->replace(child.life, std::move(version), child.position);
    } else {
      tablet = std::make_shared<TabletImpl>(*this, child.range, child.life, std::move(version), child.position);
    }
    tablet->set_stored_state(child.state);
    tablet->set_compression(compression);
    tablet->set_windows(windows);
    tablet->set_strategy(strategy);  // looks for what there is to compact, too
  }
  return {};
}

}  // namespace cairn::storage
