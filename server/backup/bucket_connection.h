// An HTTP or HTTPS connection to an object store, through libcurl.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "server/backup/object_store.h"

namespace cairn::server::backup {

struct BucketRequest {
  std::string method;
  std::string origin, target;        // For example "https://host:1" and "/bucket?query".
  std::vector<std::string> headers;  // Each is NAME:VALUE.
  std::string_view body;
};

struct BucketReply {
  long status = 0;
  std::string body;
  std::map<std::string, std::string, std::less<>> headers;  // The names are in lower case.

  std::string header(std::string_view name) const;  // Returns an empty string if there is no such header.
};

// Loads libcurl. It must have succeeded before a BucketConnection is made.
Result<void> load_libcurl();

// It uses no proxy and follows no redirect. Thread safety: one thread at a time.
class BucketConnection {
 public:
  // The connection trusts the system's certificate authorities, and also those in `ca_file` unless that is empty.
  BucketConnection(std::string ca_file, GoOn check_cancelled);

  // Fails with kUnavailable if another try may succeed. The server may then have received the request.
  Result<BucketReply> send(const BucketRequest& request);

 private:
  int perform(const BucketRequest& request, bool uses_ca_file, BucketReply& reply);  // Returns a CURLcode.

  const std::string ca_file_;
  GoOn go_on_;
  bool uses_ca_file_;  // Whether the server's certificate is checked against `ca_file_` first.
  const std::unique_ptr<void, void (*)(void*)> curl_;
};

}  // namespace cairn::server::backup
