// Takes the snapshots of one tablet. Installations is the receiving side. Internal to storage/.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "base/result.h"
#include "base/types.h"
#include "storage/tablet/snapshots/checkpoint.h"

namespace cairn::storage {

class TabletImage;
class TabletImpl;

// A snapshot consists of SSTables only, so each request waits until all entries applied before it are flushed.
//
// Invariant: requests are answered in order, each with the SSTables as of the entry that was applied last before it.
// Thread safety: the event loop only. The tablet owns this object.
class TabletSnapshots {
 public:
  using ImageDone = std::move_only_function<void(Result<std::shared_ptr<const TabletImage>>)>;
  using CheckpointDone = std::move_only_function<void(Result<Checkpoint>)>;

  // `flushed_state` refers to the tablet's copy of Tablet::state() as of its last flush.
  TabletSnapshots(TabletImpl& tablet, const std::string& flushed_state)
      : tablet_(tablet), flushed_state_(flushed_state) {}

  // These three implement Tablet::image(), Tablet::checkpoint() and Tablet::examine().
  void take_image(ImageDone done);
  void take_checkpoint(CheckpointDone done);
  void check_for_corruption(const std::string& file);

  // The tablet calls this after every single flush, so that no image contains entries newer than its request.
  void answer_flushed_requests();
  void fail_requests(const Error& error);

 private:
  struct Request {
    LogIndex applied_index;
    ImageDone done;
  };

  TabletImpl& tablet_;
  const std::string& flushed_state_;
  std::vector<Request> requests_;  // The oldest comes first.
};

}  // namespace cairn::storage
