#include "storage/tablet/write_pacer.h"

#include <cmath>

namespace cairn::storage {
namespace {

constexpr double kRunsThatDoubleTheDelay = 5;

double delay_for_compactions(uint64_t unmerged_runs) {
  if (unmerged_runs <= kUnmergedRunsWithoutDelay) return 0;
  const auto excess = static_cast<double>(unmerged_runs - kUnmergedRunsWithoutDelay);
  return std::min(std::exp2(excess / kRunsThatDoubleTheDelay), kSlowestForCompactionsNsPerByte);
}

double delay_for_flushes(const WritePressure& pressure) {
  if (pressure.sealed_bytes == 0) return 0;
  if (pressure.used_bytes >= pressure.limit_bytes) return kSlowestNsPerByte;
  const auto room = static_cast<double>(pressure.limit_bytes - pressure.used_bytes);
  const double expected = static_cast<double>(pressure.sealed_bytes) / std::max(pressure.flush_rate, 1.0) * 1e9;
  const double remaining = std::max(expected - static_cast<double>(pressure.flushing), expected / 4);
  return std::min(remaining / room, kSlowestNsPerByte);
}

}  // namespace

double write_delay_ns_per_byte(const WritePressure& pressure) {
  return std::max(delay_for_flushes(pressure), delay_for_compactions(pressure.unmerged_runs));
}

}  // namespace cairn::storage
