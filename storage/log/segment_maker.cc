#include "storage/log/segment_maker.h"

#include <algorithm>

#include "storage/log/log_format.h"
#include "storage/log/sector_stamps.h"

namespace cairn::storage {
namespace {
constexpr uint64_t kFillSliceBytes = 512u << 10;
}

SegmentMaker::SegmentMaker(FileSystem& fs, std::string dir, SegmentOrder order)
    : fs_(fs),
      dir_(std::move(dir)),
      path_(join_path(dir_, segment_name(order.sequence))),
      temporary_(path_ + ".tmp"),
      order_(std::move(order)) {}

std::string SegmentMaker::header() const {
  return encode_segment_header(
      {.incompatible = order_.stamped ? kLogFeatureStamps : 0, .sequence = order_.sequence, .bytes = order_.bytes});
}

bool SegmentMaker::step() {
  auto done = order_.recycle != 0 ? take_over() : fill();
  while (done && !*done && hurries_) done = fill();
  if (done && !*done) return true;
  if (done) done = finish();
  if (done) return false;
  file_.reset();
  // The half-made file has no use; should its removal fail, recovery does it.
  if (order_.recycle == 0) (void)fs_.remove(temporary_);
  result_ = Result<PreparedSegment>(with_context(std::move(done).error(), "preparing a log segment"));
  return false;
}

Result<bool> SegmentMaker::fill() {
  if (!file_) {
    CAIRN_TRY(const bool stale, fs_.exists(temporary_));
    if (stale) CAIRN_TRY_VOID(fs_.remove(temporary_));
    CAIRN_TRY(file_, fs_.open(temporary_, OpenMode::kCreateNew));
    // A file system learns only from an empty file that it is a log, which must be overwritten in place.
    CAIRN_TRY_VOID(fs_.open(temporary_, OpenMode::kLog));
    CAIRN_TRY_VOID(file_->write_at(0, header()));
    const size_t slice = std::min(kFillSliceBytes, order_.bytes);
    filler_ = order_.stamped ? unwritten_sectors(slice, order_.sequence) : std::string(slice, '\0');
    filled_ = kLogAlign;
  }
  const uint64_t part = std::min(kFillSliceBytes, order_.bytes - filled_);
  CAIRN_TRY_VOID(file_->write_at(filled_, std::string_view(filler_).substr(0, part)));
  // Each part by itself: writes of the log would wait for all that the device has been given at once.
  CAIRN_TRY_VOID(file_->sync());
  filled_ += part;
  if (filled_ < order_.bytes) return false;
  file_.reset();
  CAIRN_TRY_VOID(fs_.rename(temporary_, path_));
  CAIRN_TRY_VOID(fs_.sync_dir(dir_));
  return true;
}

Result<bool> SegmentMaker::take_over() {
  // The new name first: until the header follows, it contradicts the name and the file counts as empty.
  CAIRN_TRY_VOID(fs_.rename(join_path(dir_, segment_name(order_.recycle)), path_));
  CAIRN_TRY_VOID(fs_.sync_dir(dir_));
  CAIRN_TRY(file_, fs_.open(path_, OpenMode::kReadWrite));
  CAIRN_TRY_VOID(file_->write_durable(0, header()));
  file_.reset();
  return true;
}

Result<bool> SegmentMaker::finish() {
  CAIRN_TRY(auto file, fs_.open(path_, OpenMode::kLog));
  CAIRN_TRY_VOID(save_inventory(fs_, order_.inventory_path, order_.inventory));
  result_ = Result<PreparedSegment>(PreparedSegment{order_.sequence, order_.bytes, order_.recycle != 0,
                                                    std::shared_ptr<File>(std::move(file)), order_.stamped});
  return true;
}

}  // namespace cairn::storage
