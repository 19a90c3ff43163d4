// Where backups are kept (docs/operating/backups.md).
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"

namespace cairn::config {

struct BackupSettings {
  std::string stores;  // see parse_stores()
  std::string credentials_file, ca_file, key_file;
  uint64_t bytes_per_second = 64U << 20;  // Limits this node's upload rate. 0 means no limit.
  uint64_t expire_after =
      0;  // The age in nanoseconds at which the stores delete objects. 0 means that it is not known.
};

struct NamedStore {
  std::string name;
  std::string place;  // an absolute path, or http[s]://HOST[:PORT]/BUCKET[/PREFIX]; no slash at its end
  bool is_directory() const { return place.starts_with('/'); }
};
Result<std::vector<NamedStore>> parse_stores(std::string_view text);  // Parses a list of NAME=PLACE items.

}  // namespace cairn::config
