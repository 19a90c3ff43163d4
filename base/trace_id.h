// The id under which all nodes record the steps of one traced command.
#pragma once

#include <cstdint>

namespace cairn {

using TraceId = uint32_t;  // The client's node draws it at random. 0 means that nobody traces.

}  // namespace cairn
