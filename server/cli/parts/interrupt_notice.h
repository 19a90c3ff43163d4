// What a command says when SIGINT or SIGTERM ends it.
#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <thread>

namespace cairn::server {

// While this exists, the signals print `advice` before they end the process. Only one exists at a time.
class InterruptNotice {
 public:
  // `undo` runs first, on another thread. The sentence that it returns is printed too. A second signal does not wait
  // for it.
  explicit InterruptNotice(std::string_view advice, std::function<std::string()> undo = {});
  ~InterruptNotice();
  InterruptNotice(const InterruptNotice&) = delete;
  InterruptNotice& operator=(const InterruptNotice&) = delete;

 private:
  std::thread watcher_;
};

}  // namespace cairn::server
