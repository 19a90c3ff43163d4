// Reads and changes some bytes of a string at the cost of those bytes, whichever form the string has.
#pragma once

#include <boost/container/small_vector.hpp>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "server/commands/key_access.h"
#include "server/commands/rows/string_layout.h"

namespace cairn::server {

inline constexpr std::string_view kTooManyPatches =
    "ERR the command would write more than 41943040 bytes of a bitmap; nothing was changed";

class StringRows;

struct ByteRange {
  uint64_t offset = 0;
  uint64_t size = 0;
  bool written = false;
};

// It works on pages. A page is a patch, a chunk, or the whole string, depending on how the change will be stored.
class StringEditor {
 public:
  // `key` is a loaded string, or absent.
  StringEditor(EvalContext& ctx, KeyAccess& key) : ctx_(ctx), key_(key) {}

  // Loads the byte ranges, so that they can be read and written. The string grows to the end of the last written one.
  Answered load(std::span<const ByteRange> ranges);
  // These two require loaded ranges. Bytes behind the end of the string read as zero.
  char byte_at(uint64_t offset);
  void write(uint64_t offset, std::string_view bytes);
  // Stores the string with its expiry. The KeyAccess is out of date afterwards. Requires: some range is written.
  void save();

  uint64_t length() const { return length_; }
  bool grows() const { return length_ > key_.text_size(); }

 private:
  enum class Pages : uint8_t { kWhole, kPatches };
  struct Page {
    uint64_t number = 0;
    std::string_view stored = {};  // The page's stored bytes. Any bytes after them are zero.
    bool has_patch = false;
    size_t patch_row_bytes = 0;
    std::string changed = {};  // Empty: nothing was written.
  };

  Pages choose_write_granularity(uint64_t written_bytes) const;
  bool counts_patches_twice() const;
  bool packs_patches() const;
  bool fits_log_entry(std::span<const ByteRange> ranges) const;
  void update_layout_for_edit();
  void collect_affected_pages(std::span<const ByteRange> ranges);
  KeyState read_pages();
  Answered load_whole_string(bool writes);
  Page& page_at(uint64_t offset);
  std::string& mutable_page_bytes(Page& page) const;
  void save_patch(StringRows& rows, Page& page);

  EvalContext& ctx_;
  KeyAccess& key_;
  uint64_t length_ = 0;
  Pages kind_ = Pages::kWhole;
  std::string_view whole_;
  std::string* whole_copy_ = nullptr;  // This is value_scratch(), once the whole string is written to.
  StringLayout layout_;                // It has the lengths from before the change, until save().
  uint64_t page_bytes_ = 0;
  boost::container::small_vector<Page, 2> pages_;  // They are sorted by their numbers.
};

}  // namespace cairn::server
