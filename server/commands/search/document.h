// One hash, as an index or a query sees it.
#pragma once

#include <functional>
#include <optional>
#include <string_view>

namespace cairn::server::search {

// A read may have to go to the disk, so callers ask only for what they need. Values stay valid as long as the document.
class Document {
 public:
  using FieldVisit = std::function<void(std::string_view name, std::string_view value)>;

  virtual ~Document() = default;
  virtual std::string_view key() const = 0;
  virtual std::optional<std::string_view> value(std::string_view field) = 0;
  // The views that `visit` gets last only for its call.
  virtual void visit_fields(const FieldVisit& visit) = 0;
};

}  // namespace cairn::server::search
