// Sums up the first pass of an export through a snapshot of the cluster: how many keys there are, and what an RDB file
// cannot hold. The head of the file depends on that, so it must be known before the first byte. Pure.
#pragma once

#include <map>

#include "server/coordination/cut/key_pages.h"

namespace cairn::server {

class Directory;
namespace rdb {
struct Dialect;
}

// The prefixes of the keyspace's keys that an export writes into database 0, where applications use them.
std::vector<std::string> prefixes_exported_into_first_database(const Directory& directory, KeyspaceId keyspace);

class ExportPrecheck {
 public:
  explicit ExportPrecheck(const rdb::Dialect& dialect) : dialect_(dialect) {}

  // `has_rules`: the page was requested with ExportPageRequest::ruled_prefixes.
  void tally_key_page(const sharding::RangeDescriptor& range, const KeyPage& page, bool has_rules);
  // Decides which function libraries go into the file. Call it once, before the functions below that describe the file.
  void sort_libraries(const Directory& directory);
  uint64_t keys() const { return keys_; }
  uint64_t count_unexportable_keys() const;

  // One printable line for each kind of data that the file would lose.
  struct Losses {
    std::vector<std::string> unwritten;    // Cairn writes these into no file, though some servers can hold them.
    std::vector<std::string> unsupported;  // The server of this dialect cannot hold these.
  };
  Losses describe_unexportable_data(const Directory& directory) const;
  // Returns one printable line for each thing that whoever loads the file should know.
  std::vector<std::string> notes_for_loading_file(const Directory& directory) const;
  // Returns the bytes of the file that stand in front of its keys. Redis logs `remarks` when it loads the file.
  std::string rdb_file_header(uint64_t wall_ms, std::span<const std::string> remarks) const;

 private:
  struct Tally {
    uint64_t count = 0;
    std::string first;  // Names the first key or index that was counted, as an example.
  };

  const rdb::Dialect& dialect_;
  uint64_t keys_ = 0, highest_number_ = 0;
  std::map<KeyPage::Odd::Kind, Tally> odd_;
  std::string library_records_;
  std::vector<std::string> valkey_libraries_;  // The names of the libraries that Redis cannot load.
};

}  // namespace cairn::server
