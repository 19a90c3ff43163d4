// The catalog and the manifests of backups store some facts only as part of a text. Existing backups have the phrases
// below and released builds search for them, so they must not change. Only the functions here read them, and the
// records keep each result beside its text.
#pragma once

#include <cstdint>
#include <string_view>

namespace cairn::server {

inline constexpr std::string_view kBeforeRestore = "a restore of ";
inline constexpr std::string_view kBeforeFlush = "FLUSH";  // The names FLUSHDB and FLUSHALL begin with it.
inline constexpr std::string_view kBackupCancelled = "it was cancelled";
inline constexpr std::string_view kRetentionFailed = "; but old ones were not cleared: ";

// The event that has waited for a backup.
enum class BackupTrigger : uint8_t {
  kNone,      // An operator or a schedule has asked for the backup.
  kFlush,     // FLUSHDB or FLUSHALL.
  kRestore,   // A restore that replaces keyspaces. This is its safety backup.
  kDeletion,  // The deletion of a keyspace.
};

// `before` is as in BackupOrder.
inline BackupTrigger parse_backup_trigger(std::string_view before) {
  if (before.empty()) return BackupTrigger::kNone;
  if (before.starts_with(kBeforeRestore)) return BackupTrigger::kRestore;
  return before.starts_with(kBeforeFlush) ? BackupTrigger::kFlush : BackupTrigger::kDeletion;
}

// Whether the reason why a job has not succeeded says that an operator has cancelled it.
inline bool parse_backup_cancellation(std::string_view failure) { return failure.contains(kBackupCancelled); }

// Whether the reason why a verification has failed is corruption, and not a store that did not answer.
inline bool parse_backup_corruption(std::string_view failure) {
  return failure.contains("corrupt") || failure.contains("does not read as it was written");
}

// Returns the part of a job's result that says why old backups were not deleted, or an empty text.
inline std::string_view parse_retention_failure(std::string_view result) {
  const size_t at = result.find(kRetentionFailed);
  return at == std::string_view::npos ? std::string_view() : result.substr(at + kRetentionFailed.size());
}

}  // namespace cairn::server
