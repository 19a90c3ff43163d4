// Reads the file of S3 credentials, which has the format of ~/.aws/credentials. Pure.
#pragma once

#include <string>
#include <string_view>

#include "base/result.h"

namespace cairn::server::backup {

struct BucketLogin {
  std::string key_id, secret, token, region = "us-east-1", addressing_style = "path";
  friend bool operator==(const BucketLogin&, const BucketLogin&) = default;
};

// Returns the section that has the name of the store, or else [default]. A line that is not understood is an error,
// because it may be meant as a heading. No error quotes the file, which has secrets.
Result<BucketLogin> parse_bucket_login(std::string_view store, std::string_view text);

}  // namespace cairn::server::backup
