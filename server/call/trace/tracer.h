// What a session needs of its node to answer CAIRN.TRACE.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

#include "base/trace_id.h"

namespace cairn::server {

// Thread safety: on the range loop.
class Tracer {
 public:
  static constexpr size_t kOpenTracesMax = 32;  // A node traces this many commands of its own clients at once.

  virtual ~Tracer() = default;
  virtual TraceId begin_trace(uint64_t session) = 0;  // Returns 0 if too many traces are open.
  // Takes the reply of the command, collects its steps, and gives `done` the reply of CAIRN.TRACE. An error that came
  // before any step is passed on as it is. `done` runs once, maybe inside this call.
  virtual void collect_trace_and_reply(TraceId trace, std::string reply, int proto,
                                       std::function<void(std::string_view)> done) = 0;
  virtual void cancel(TraceId trace) = 0;  // Ends a trace whose reply nobody wants.
};

}  // namespace cairn::server
