// What a command says when SIGINT or SIGTERM ends it.
#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <thread>

namespace cairn::server {

// While this exists, the signals print `advice` before they end the process. Only one exists at a time.
class SigintMessage {
 public:
  // `undo` runs first, on another thread. The sentence that it returns is printed too. A second signal does not wait
  // for it.
  explicit SigintMessage(std::string_view advice, std::function<std::string()> undo = {});
  ~SigintMessage();
  SigintMessage(const SigintMessage&) = delete;
  SigintMessage& operator=(const SigintMessage&) = delete;

 private:
  std::thread watcher_;
};

}  // namespace cairn::server
