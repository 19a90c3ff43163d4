// Functions that can pause at any depth of their stack, and go on later. server/runtime/thread_coroutines.h has the
// implementation, which the simulator uses too.
#pragma once

#include <memory>

#include "base/executor.h"

namespace cairn {

// The body runs only while somebody waits in resume(), so the two never race, and a simulated life stays repeatable.
// Each body has thread-local variables of its own. Thread safety: one thread at a time.
class Coroutine {
 public:
  virtual ~Coroutine() = default;  // Requires: the body has returned.
  // Runs the body until it calls suspend() or returns. True: it has returned.
  virtual bool resume() = 0;
  virtual void suspend() = 0;  // Only the body calls this.
};

class Coroutines {
 public:
  virtual ~Coroutines() = default;
  // The body begins at the first resume(). Null: too many coroutines exist. A coroutine may outlive this object.
  virtual std::unique_ptr<Coroutine> make(Task body) = 0;
};

}  // namespace cairn
