// A row key whose copies share their bytes. The bounds of each SSTable are copied into every version, edit and plan
// that mentions it, and a key may take many megabytes.
#pragma once

#include <compare>
#include <memory>
#include <string>
#include <string_view>

namespace cairn::storage {

class SharedKey {
 public:
  SharedKey() = default;
  SharedKey& operator=(std::string_view key) {
    bytes_ = std::make_shared<const std::string>(key);
    view_ = *bytes_;
    return *this;
  }
  // A moved-from key would keep a view of bytes that it no longer owns, so a move is a copy.
  SharedKey(const SharedKey&) = default;
  SharedKey& operator=(const SharedKey&) = default;
  ~SharedKey() = default;

  operator std::string_view() const { return view_; }  // NOLINT(google-explicit-constructor): it is used as a string
  std::string_view view() const { return view_; }
  bool empty() const { return view_.empty(); }

  friend bool operator==(const SharedKey& a, const SharedKey& b) { return a.view_ == b.view_; }
  friend bool operator==(const SharedKey& a, std::string_view b) { return a.view_ == b; }
  friend auto operator<=>(const SharedKey& a, const SharedKey& b) { return a.view_ <=> b.view_; }
  friend auto operator<=>(const SharedKey& a, std::string_view b) { return a.view_ <=> b; }

 private:
  std::shared_ptr<const std::string> bytes_;
  std::string_view view_;
};

}  // namespace cairn::storage
