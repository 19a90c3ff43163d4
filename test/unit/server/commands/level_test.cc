#include "server/commands/rows/level.h"

#include <catch2/catch.hpp>
#include <string>

#include "base/version.h"

namespace cairn::server {

TEST_CASE("the version names the level of the build", "[level]") {
  CHECK(std::string(kVersion).starts_with("0." + std::to_string(kBuildLevel) + "."));
}

}  // namespace cairn::server
