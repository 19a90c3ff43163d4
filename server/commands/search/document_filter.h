// The FILTER of FT.CREATE, which chooses the documents of an index among the keys with its prefixes. Pure.
#pragma once

#include "server/commands/search/document.h"
#include "server/commands/search/expression.h"

namespace cairn::server::search {

// Thread safety: immutable.
class DocumentFilter {
 public:
  // Parses the `filter_text` of the index. Requires: the paths of its fields are parsed.
  DocumentFilter(const Definition& index, Failure& failure);

  // None: the document exceeds a limit of expressions or paths. The call adds to `work`, in units of 0.1 us.
  std::optional<bool> passes(Document& document, uint64_t& work) const;

 private:
  size_t find_or_add_input_slot(const Definition& index, std::string_view name, Failure& failure);

  std::vector<Field> inputs_;  // The field for each slot of the expression. A field without a name is the key.
  Expression expression_;
};

}  // namespace cairn::server::search
