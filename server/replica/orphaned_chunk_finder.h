// Finds chunk rows that no meta row or element row refers to. Pure.
#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "server/commands/rows/row_format.h"
#include "storage/rows/row_page.h"

namespace cairn::server {

// Takes the rows of a range in key order. The chunks of a key come before the rows that refer to them, so the rows may
// be read page by page while clients write: chunks that have lost their reference meanwhile are deleted already.
// Invariant: it reports no chunks of a key whose rows it cannot decode.
class OrphanedChunkFinder {
 public:
  // Chunks with a version above `last_version` may belong to a command that is still running, and are not reported.
  explicit OrphanedChunkFinder(uint64_t last_version) : last_version_(last_version) {}

  // Returns a request for the rows between the two keys, which leaves out what the finder does not need.
  static storage::RowPage make_page_request(std::string start_after, std::string end);
  void track_chunks_and_references(std::string_view row_key, std::string_view value);
  void end_of_rows() { collect_orphans_of_key(nullptr); }
  // Returns the row prefix of each orphaned value that was found since the last call.
  std::vector<std::string> take_prefixes() { return std::exchange(prefixes_, {}); }

 private:
  void collect_orphans_of_key(const MetaRow* meta);

  uint64_t last_version_;
  std::string key_prefix_;
  // The long values of that key to which no element row has referred so far: the version of their hash, or 0 for a
  // string, and their own version.
  std::set<std::pair<uint64_t, uint64_t>> unreferenced_;
  std::vector<std::string> prefixes_;
};

}  // namespace cairn::server
