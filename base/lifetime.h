// Lets a callback that comes late find out that the object which it would use is gone.
#pragma once

#include <memory>
#include <utility>

namespace cairn {

// An object keeps a Lifetime as a member. A guarded callback does nothing once the Lifetime is ended or destroyed.
// Thread safety: guarded callbacks must run on the thread that ends the Lifetime.
class Lifetime {
 public:
  bool over() const { return !token_; }
  void end() { token_.reset(); }
  std::weak_ptr<bool> watch() const { return token_; }
  auto guard(auto callback) const {
    return [token = watch(), callback = std::move(callback)](auto... arguments) mutable {
      if (!token.expired()) callback(std::move(arguments)...);
    };
  }

 private:
  std::shared_ptr<bool> token_ = std::make_shared<bool>();
};

}  // namespace cairn
