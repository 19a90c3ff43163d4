// The version of this tree. The program and the package take it from here, and a test holds the Helm chart to it.
#pragma once

namespace cairn {

// The version is 0.LEVEL.N: the highest cluster level of the build, and the number of earlier releases with that level.
inline constexpr const char* kVersion = "0.34.0";
// The Redis release whose commands and replies clients may expect.
inline constexpr const char* kRedisVersion = "7.4.7";

}  // namespace cairn
