// The keys of a running source, by SCAN and DUMP. They are of no one moment if it is written meanwhile.
#pragma once

#include "server/transfer/comparison.h"
#include "server/transfer/live/source_client.h"
#include "server/transfer/source_file.h"

namespace cairn::server::transfer {

struct Scanned {
  SourceFile file;                          // an RDB file that has no name
  bool exact_expiries = true;               // before Redis 7.0 only the time that is left can be asked for
  std::map<KeyName, uint64_t> prints = {};  // with `only`: a hash of each key that exists
  // The source's refusal to show its functions. Empty: it has shown them, or says that it has none.
  std::string functions_refused = {};
  bool has_functions = false;  // The source says so. Without that, a refusal may mean that it knows no functions.
};

// Returns a warning or nothing. It fails if functions would be lost and the user has not allowed that.
Result<std::string> judge_functions(const Scanned& scanned, const Choices& choices);

// `only`: these keys, and no libraries. Null: all.
Result<Scanned> scan_source(const SourceAccess& access, const std::string& directory, const Clock& clock,
                            const std::vector<KeyName>* only = nullptr);

}  // namespace cairn::server::transfer
