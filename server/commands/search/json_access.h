// The types by which search reads JSON documents. The other headers of this folder only declare them, because they
// reach files in which `json` is the name of another library's type.
#pragma once

#include "server/commands/json/path.h"
#include "server/commands/json/value.h"

namespace cairn::server::search {

struct JsonPath {
  std::vector<json::Step> steps;
};

struct JsonRoot {
  json::Source& source;
  const json::Value& value;
};

}  // namespace cairn::server::search
