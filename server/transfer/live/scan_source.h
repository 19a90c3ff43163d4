// Reads the keys of a running source by SCAN and DUMP. If the source takes writes meanwhile, the result shows no single
// moment.
#pragma once

#include "server/transfer/comparison.h"
#include "server/transfer/live/live_import.h"
#include "server/transfer/live/source_client.h"
#include "server/transfer/source_file.h"

namespace cairn::server::transfer {

struct Scanned {
  SourceFile file;  // The keys, in a temporary RDB file.
  // False for a source older than Redis 7.0, which tells only the time that a key has left.
  bool exact_expiries = true;
  // If the scan was limited to some keys, this has a hash of each one that exists.
  std::map<KeyName, uint64_t> prints = {};
  // The source's refusal to show its functions. Empty: it has shown them, or says that it has none.
  std::string functions_refused = {};
  // The source says that it has functions. If it does not say so, a refusal may mean that it knows no FUNCTION command.
  bool has_functions = false;
  std::set<uint64_t> databases = {};  // All databases that were scanned, including the empty ones.
  // Only scan_source_for_import() sets the next two.
  std::map<uint64_t, std::set<std::string>> indexes = {};  // The names of the indexes of each database.
  std::string definitions_refused = {};  // The source's refusal to show its indexes or rules, if there was one.
};

// Returns a warning or nothing. It fails if functions would be lost and the user has not allowed that.
Result<std::string> check_for_unreadable_functions(const Scanned& scanned, const Choices& choices);

// Scans all keys and libraries, or only the keys in `only` if that is not null. The file is made in `directory`.
Result<Scanned> scan_source_into_temp_file(const SourceAccess& access, const std::string& directory, const Clock& clock,
                                           const std::vector<KeyName>* only = nullptr);

// Scans all keys, libraries and rules of time series. Fails if the source has something that the file lacks, unless the
// cluster has it already or the user has allowed the loss.
Result<SourceFile> scan_source_for_import(const LiveJob& job);

}  // namespace cairn::server::transfer
