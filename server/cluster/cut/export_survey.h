// What a first pass through a cut has found, and what follows from it for a file. Pure.
#pragma once

#include <map>

#include "server/cluster/cut/key_pages.h"

namespace cairn::server {

class Directory;
namespace rdb {
struct Dialect;
}

class ExportSurvey {
 public:
  explicit ExportSurvey(const rdb::Dialect& dialect) : dialect_(dialect) {}

  void add(const sharding::RangeDescriptor& range, const KeyPage& page);
  uint64_t keys() const { return keys_; }
  uint64_t keys_left_out() const;

  // Each is one printable line.
  std::vector<std::string> losses(const Directory& directory) const;
  std::vector<std::string> notes(const Directory& directory) const;
  // All that stands in front of the keys. Redis logs `remarks` when it loads the file.
  std::string head(const Directory& directory, uint64_t wall_ms, std::span<const std::string> remarks) const;

 private:
  struct Tally {
    uint64_t count = 0;
    std::string first;
  };

  const rdb::Dialect& dialect_;
  uint64_t keys_ = 0, highest_number_ = 0;
  std::map<KeyPage::Odd::Kind, Tally> odd_;
};

}  // namespace cairn::server
