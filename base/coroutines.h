// Functions that can pause at any depth of their stack, and go on later. server/runtime/thread_coroutines.h has the
// implementation, which the simulator uses too.
#pragma once

#include <memory>

#include "base/executor.h"

namespace cairn {

// The body runs only while its caller blocks in resume(), so the two never race and simulation runs stay deterministic.
// Each body has its own thread-local variables. Only one thread may use a coroutine at a time.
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
