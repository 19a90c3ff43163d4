#include "server/cluster/state/restore_fence.h"

#include "base/fields.h"

namespace cairn::server {

RestoreFence RestoreFence::of_row(std::string_view row) {
  return cairn::decode_fields<RestoreFence>(kRowFormat, row).value_or(RestoreFence());
}

}  // namespace cairn::server
