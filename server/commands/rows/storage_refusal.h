// Why a range stores no more data, and what may still be done then (docs/operating/troubleshooting.md). Pure.
#pragma once

#include <cstdint>
#include <string_view>

namespace cairn::server {

enum class StorageRefusal : uint8_t { kNone, kOwnDisk, kOtherDisks, kUnwritable };

// Empty for StorageRefusal::kNone.
constexpr std::string_view error_for(StorageRefusal cause) {
  switch (cause) {
    case StorageRefusal::kNone: break;
    case StorageRefusal::kOwnDisk:
      return "MISCONF the disk of the node that leads this range is full: writes are refused until there is space";
    case StorageRefusal::kOtherDisks:
      return "MISCONF the disks of other nodes with copies of this range are full: writes are refused until there is "
             "space";
    case StorageRefusal::kUnwritable:
      return "MISCONF rows of this range cannot be written to disk: writes are refused until they can";
  }
  return {};
}

// The state of the space that a full disk reserves for deletions.
enum class DeletionRoom : uint8_t {
  kLeft,
  kComing,  // It is used up, and a compaction or a shorter log frees more. Deletions wait for that.
  kSpent,   // It is used up, and nothing can be freed yet. Deletions continue, since only they can change that.
};

}  // namespace cairn::server
