// Default implementations of the virtual functions that Tablet and TabletStore gained after the first release.
#include "storage/tablet/tablet.h"
#include "storage/tablet/tablet_store.h"

namespace cairn::storage {

Result<void> Tablet::apply_part(const AppliedPosition& position, std::string_view operations, size_t first, bool last) {
  if (first == 0 && last) return apply(position, operations);
  return Error{ErrorCode::kUnsupported, "this tablet applies only whole entries"};
}

Result<void> Tablet::apply_state(const AppliedPosition& /*position*/, std::string /*state*/) {
  return Error{ErrorCode::kUnsupported, "this tablet keeps no state other than its rows"};
}

const std::string& Tablet::state() const {
  static const std::string none;
  return none;
}

void Tablet::expect_rows(std::span<const std::string> row_keys) const {
  for (const std::string& key : row_keys) expect_place(hash64(key));
  for (const std::string& key : row_keys) expect_row(hash64(key));
}

std::shared_ptr<PinnedRows> Tablet::pin(std::span<const std::string> /*prefixes*/) { return nullptr; }

void Tablet::image(std::move_only_function<void(Result<std::shared_ptr<const TabletImage>>)> done) {
  done(Error{ErrorCode::kUnsupported, "this tablet makes no images"});
}

void Tablet::count(std::move_only_function<void(Result<RowSum>)> done) {
  done(Error{ErrorCode::kUnsupported, "this tablet does not count its rows"});
}

bool Tablet::take_due(uint64_t /*now_ms*/, size_t /*rows_max*/, std::vector<std::string>& /*keys*/) { return false; }

Result<void> TabletStore::create_all(std::span<const RangeId> ranges) {
  for (const RangeId range : ranges) CAIRN_TRY_VOID(create(range));
  return {};
}

Result<void> TabletStore::drop_all(std::span<const RangeId> ranges) {
  for (const RangeId range : ranges) CAIRN_TRY_VOID(drop(range));
  return {};
}

const std::vector<std::string>& TabletStore::leftovers() const {
  static const std::vector<std::string> none;
  return none;
}

void TabletStore::reshape(Reshape /*what*/, std::move_only_function<void(Result<void>)> done) {
  done(Error{ErrorCode::kUnsupported, "this store has only split() and merge()"});
}

}  // namespace cairn::storage
