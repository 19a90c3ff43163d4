// One hash or JSON document, as an index or a query sees it.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <string_view>

namespace cairn::server::search {

struct JsonRoot;

// A read may have to go to the disk, so callers ask only for what they need. Values stay valid as long as the document.
class Document {
 public:
  using FieldVisit = std::function<void(std::string_view name, std::string_view value)>;
  using JsonWalk = std::function<void(const JsonRoot& root)>;

  virtual ~Document() = default;
  virtual std::string_view key() const = 0;

  // These two read a hash. The views that `visit` gets last only for its call.
  virtual std::optional<std::string_view> read_field_value(std::string_view field) = 0;
  virtual void visit_fields(const FieldVisit& visit) = 0;

  // Gives a JSON document to `walk`, and returns the error of the source. Each walk has its own limit of steps, so its
  // outcome does not depend on earlier walks.
  virtual std::string walk_json(const JsonWalk& /*walk*/) { return {}; }

  // A query reads all fields to find out that its index has taken the document. These two let it do so only once.
  virtual bool is_known_as_indexed() const { return false; }
  virtual void note_as_indexed() {}
};

}  // namespace cairn::server::search
