#include "server/node/duties/scrub_scheduler.h"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>

#include "server/node/data_plane/data_plane.h"
#include "server/ranges/retained_copies.h"
#include "storage/tablet/tablet_store.h"

namespace cairn::server {
namespace {

constexpr Duration kLookForFilesEvery = 5 * kSecond;
constexpr std::string_view kScrubMagic = "cairn scrub 1\nended_ms ";

std::string scrub_time_file_path(const std::string& data_dir) { return storage::join_path(data_dir, "SCRUB"); }

}  // namespace

// A missing or corrupt file is no error, because it only makes the next scrub early or late.
void ScrubScheduler::load() {
  base_ms_ = env_.clock->wall_ms();
  const auto text = storage::read_file(*env_.fs, scrub_time_file_path(state_.options.data_dir));
  if (text && text->starts_with(kScrubMagic)) {
    uint64_t ended_ms = 0;
    const char* end = text->data() + text->size();
    const auto parsed = std::from_chars(text->data() + kScrubMagic.size(), end, ended_ms);
    if (parsed.ec == std::errc{} && parsed.ptr + 1 == end && *parsed.ptr == '\n') {
      base_ms_ = std::min(base_ms_, ended_ms);
      return;
    }
  }
  save_last_scrub_time();  // Save the start of the interval, so that a node that restarts often is still scrubbed.
}

void ScrubScheduler::save_last_scrub_time() {
  env_.background->submit(
      JobPriority::kLow, [fs = env_.fs, log = env_.log, path = scrub_time_file_path(state_.options.data_dir),
                          text = fmt::format("{}{}\n", kScrubMagic, base_ms_)] {
        if (const auto saved = storage::write_file_atomic(*fs, path, text); !saved) {
          log(LogLevel::kWarn, "the time of the scrub could not be saved: " + to_string(saved.error()));
        }
        return false;
      });
}

bool ScrubScheduler::try_start_scrub(const std::vector<RangeId>& ranges) {
  if (status().state == storage::ScrubStatus::State::kRunning) return false;
  of_all_ = ranges.size() == data_plane_.replicas().size();
  std::vector<RangeId> tablets = ranges;
  for (const auto& [tablet, shape] : data_plane_.ranges().retained_copies().all()) {
    if (of_all_) tablets.push_back(tablet);
  }
  (void)data_plane_.store().scrub(tablets);
  return true;
}

bool ScrubScheduler::cancel() {
  if (!data_plane_.store().cancel_scrub()) return false;
  base_ms_ = env_.clock->wall_ms();  // Restart the interval, so that the next scrub does not begin at once.
  of_all_ = false;
  return true;
}

storage::ScrubStatus ScrubScheduler::status() const { return data_plane_.store().scrub_status(); }

void ScrubScheduler::look_for_missing_sstables_if_due() {
  if (loop_.now() < look_at_) return;
  look_at_ = loop_.now() + kLookForFilesEvery;
  data_plane_.store().look_for_missing_tables();
}

// Starts a scrub when the interval is over. The times are staggered, so that nodes which were set up together do not
// scrub together.
void ScrubScheduler::tick() {
  using State = storage::ScrubStatus::State;
  look_for_missing_sstables_if_due();
  const storage::ScrubStatus status = this->status();
  if (status.state == State::kRunning) return;
  if (of_all_ && status.state == State::kDone) {
    of_all_ = false;
    base_ms_ = status.ended_ms;
    save_last_scrub_time();
    if (status.errors > 0) loop_.note(LogLevel::kError, fmt::format("scrub: {} corrupt SSTables", status.errors));
  }
  const uint64_t interval_ms = state_.options.scrub_interval / kMillisecond;
  if (interval_ms == 0 || data_plane_.replicas().empty()) return;
  const uint64_t now_ms = env_.clock->wall_ms();
  if (now_ms < base_ms_) base_ms_ = now_ms;  // the clock went back
  const uint64_t earlier_ms = interval_ms / 32 * (state_.identity.node.value % 8);
  if (now_ms - base_ms_ + earlier_ms < interval_ms) return;
  std::vector<RangeId> ranges;
  for (const auto& [range, replica] : data_plane_.replicas()) ranges.push_back(range);
  if (try_start_scrub(ranges)) loop_.note(LogLevel::kInfo, fmt::format("scrub of {} ranges begins", ranges.size()));
}

}  // namespace cairn::server
