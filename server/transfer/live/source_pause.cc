#include "server/transfer/live/source_pause.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

namespace cairn::server::transfer {
namespace {
Error switch_interrupted_error() { return {ErrorCode::kUnavailable, "the switch was interrupted"}; }
}  // namespace

Result<void> SourcePause::pause_writes_on_master(SourceClient& master, const std::string& address, uint64_t seconds) {
  const std::lock_guard lock(mutex_);
  if (abandoned_) return switch_interrupted_error();
  paused_.push_back(address);
  auto paused = master.call_and_flatten_reply({"CLIENT", "PAUSE", std::to_string(seconds * 1000), "WRITE"});
  if (paused) return {};
  if (paused.error().code == ErrorCode::kUnsupported) paused_.pop_back();  // The source has refused it.
  paused.error().message += ". Stop its writes yourself, and add --pause 0";
  return paused.error();
}

Result<void> SourcePause::make_pause_permanent() {
  constexpr uint64_t kCenturyMs = uint64_t{100} * 365 * 24 * 3600 * 1000;
  const std::lock_guard lock(mutex_);
  if (abandoned_) return switch_interrupted_error();
  for (const std::string& address : paused_) {
    CAIRN_TRY(SourceClient master, SourceClient::connect_and_log_in(access_, address));
    CAIRN_TRY_VOID(master.call_and_flatten_reply({"CLIENT", "PAUSE", std::to_string(kCenturyMs), "WRITE"}));
  }
  return {};
}

Result<void> SourcePause::keep_source_paused() {
  const std::lock_guard lock(mutex_);
  kept_ = !abandoned_;
  return kept_ ? Result<void>() : switch_interrupted_error();
}

std::string SourcePause::unpause_unless_kept() {
  const std::lock_guard lock(mutex_);
  return unpause_unless_kept_locked();
}

std::string SourcePause::unpause_and_forbid_pausing() {
  const std::lock_guard lock(mutex_);
  abandoned_ = true;
  return unpause_unless_kept_locked();
}

std::string SourcePause::unpause_unless_kept_locked() {
  if (paused_.empty()) return {};
  if (kept_) {
    return "The source stays paused, because the cluster may have begun to take writes. If it does, the switch is "
           "complete. If not, send CLIENT UNPAUSE to the source";
  }
  std::vector<std::string> still_paused;
  for (const std::string& address : std::exchange(paused_, {})) {
    auto master = SourceClient::connect_and_log_in(access_, address);
    if (!master || !master->call_and_flatten_reply({"CLIENT", "UNPAUSE"})) still_paused.push_back(address);
  }
  return still_paused.empty() ? "The source takes writes again"
                              : fmt::format("The source may still be paused: send CLIENT UNPAUSE to {}",
                                            fmt::join(still_paused, " and "));
}

}  // namespace cairn::server::transfer
