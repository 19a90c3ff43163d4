// Reads the files of a checkpoint where they are, without a store.
#pragma once

#include "storage/rows/row_family.h"
#include "storage/tablet/snapshots/tablet_image.h"

namespace cairn::storage {

// `manifest`: see TabletImage::encode_manifest(). The image has no position. `fs` outlives it.
Result<std::shared_ptr<const TabletImage>> open_saved_image(FileSystem& fs, const std::string& dir,
                                                            std::string_view manifest, const RowFamilies& families);

}  // namespace cairn::storage
