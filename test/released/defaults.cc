// Today's callers use classes that were written for the first release. The defaults of the newer functions serve them.
#include "first_calls.h"
#include "first_classes.h"

namespace cairn::released {
namespace {

template <class T>
bool unsupported(const Result<T>& result) {
  return !result && result.error().code == ErrorCode::kUnsupported;
}

void check_tablet(Machine& machine, Tablet& tablet) {
  require(tablet.apply_part(at(1), put("a", "1"), 0, true) && tablet.get_hashed("a", hash64("a")).value == "1");
  require(unsupported(tablet.apply_part(at(2), put("b", "2"), 0, false)) &&
          unsupported(tablet.apply_part(at(2), put("b", "2"), 1, true)));
  require(unsupported(tablet.apply_state(at(2), "state")) && tablet.state().empty() && tablet.applied() == at(1));
  const std::string keys[] = {"a"};
  tablet.expect(hash64("a"), Tablet::Hint::kRow);
  tablet.expect_rows(keys);
  tablet.set_windows({});
  require(tablet.pin(keys) == nullptr && tablet.row_sum() == RowSum() && !tablet.has_due(1));
  require(unsupported(machine.loop.await<RowSum>([&](auto done) { tablet.count(done); })));
  require(unsupported(machine.loop.await<std::shared_ptr<const TabletImage>>([&](auto done) { tablet.image(done); })));
}

void check_store(Machine& machine) {
  const auto inner = machine.open_store();
  OwnTabletStore store(*inner);
  const std::vector ranges = {kRange, RangeId{2}};
  require(store.create_all(ranges) && store.tablets() == ranges);
  OwnTablet tablet(*store.find(kRange));
  check_tablet(machine, tablet);
  tablet.flush();
  store.look_for_missing_tables();
  require(unsupported(machine.loop.await([&](auto done) { store.reshape({}, done); })));
  require(store.table_bytes() > 0 && store.table_bytes() == inner->table_bytes() && store.temp_bytes() == 0);
  require(store.background_jobs() == nullptr && inner->background_jobs() != nullptr);
  require(store.leftovers().empty() && store.drop_all(ranges) && store.tablets().empty());
}

void check_log(Machine& machine) {
  LogRecovery recovery;
  const auto inner = machine.open_log(recovery);
  OwnSharedLog log(*inner);
  const LogPosition end = log.end();
  log.suspect(kRange);
  require(log.end() == end && log.room_bytes() >= inner->room_bytes());
}

void check_core(Machine& machine) {
  const OwnLiveness liveness;
  const auto raft =
      make_raft(kSelf, ReplicaId{1}, Incarnation{1}, RaftOptions(), liveness, machine.random, kSecond, alone());
  const OwnReplicatedLog core(*raft);
  require(core.has_room(1) && core.held_entry(LogIndex{1}) == nullptr && core.durable_on(kSelf) == LogIndex() &&
          !liveness.given_up(kSelf));
}

}  // namespace
}  // namespace cairn::released

int main() {
  using namespace cairn::released;
  Machine machine;
  check_store(machine);
  check_log(machine);
  check_core(machine);
}
