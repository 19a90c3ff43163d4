#include "server/commands/rows/row_view.h"

#include "sharding/range_descriptor.h"
#include "storage/rows/row_page.h"

namespace cairn::server {

RowState RowView::scan(std::string_view prefix, const RowVisit& visit) {
  PageEnd end;
  return page({.prefix = std::string(prefix), .start_after = {}}, visit, end);
}

bool RowView::keys_of_one_moment(const std::vector<storage::RowPage>& pages, std::vector<PageKeys>& found) {
  return leader != nullptr ? leader->read_together(pages, found) : keys_of_pages(pages, found);
}

bool RowView::keys_of_pages(const std::vector<storage::RowPage>& pages, std::vector<PageKeys>& found) {
  found.assign(pages.size(), {});
  for (size_t i = 0; i < pages.size(); ++i) {
    const auto take = [&keys = found[i].keys](std::string_view key, std::string_view /*value*/) {
      keys.emplace_back(key);
      return true;
    };
    if (page(pages[i], take, found[i].end) != RowState::kFound) return false;
  }
  return true;
}

void RowView::capture_info_for_background() {
  if (server != nullptr && server->capture_info) captured_info = server->capture_info(range->keyspace_id, kSecond);
}

}  // namespace cairn::server
