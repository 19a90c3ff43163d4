// The rows of one time series during one evaluation (docs/internals/formats/series_rows.md). It keeps samples in
// order and knows nothing of other keys; rules.h does.
#pragma once

#include "server/commands/series/block_rows.h"
#include "server/resp/error_texts.h"

namespace cairn::server::series {

inline constexpr std::string_view kNotASeries = "ERR TSDB: the key is not a TSDB key";

// Changes gather in the object until save(). So an evaluation has one object for a key at a time.
class Series {
 public:
  // kNamed: the command names the key, and deletes it if it has expired. kOther: it only looks at the key, as
  // KeyAccess::peek() does.
  enum class Reach : uint8_t { kNamed, kOther };
  // The callback returns false to stop, and must not write rows.
  using Pieces = std::function<bool(std::span<const Sample>)>;
  struct Removed {
    uint64_t count = 0;
    uint64_t first_ms = kTimeMax;
    uint64_t last_ms = 0;
  };

  // Reads the meta row. `key` outlives this.
  Series(Call& call, std::string_view key, Reach reach = Reach::kNamed);
  Series(const Series&) = delete;
  Series& operator=(const Series&) = delete;
  ~Series() = default;

  bool exists() const { return exists_; }  // Whether the key exists, with any type.
  bool found() const { return found_; }    // Whether the key is a time series.
  bool usable();                           // False: rows are missing, or an error was answered.
  Call& call() const { return call_; }
  std::string_view key() const { return key_; }
  const Head& head() const { return head_; }
  BlockRows& blocks() { return blocks_; }

  // create() and create_as_copy() require an absent key. The copy has all but the sealed blocks, which the caller
  // copies to head().version.
  void create(const Options& options, Settings settings);
  void create_as_copy(Series& original);
  void set_expiry(uint64_t expire_ms) { expire_ms_ = expire_ms; }
  void set_options(const Options& options);
  const Settings& settings();
  Settings& mutable_settings();
  void update_next_bucket_close();  // Call it after a sample has closed a bucket, or the newest sample has gone.

  uint64_t retained_from_ms() const;  // The series' RETENTION hides the samples before this time.
  uint64_t visible_from_ms() const;   // As retained_from_ms(), but it also follows the keyspace's retention.
  std::optional<Sample> newest_visible_sample() const;
  // Visits the stored samples of an interval, also those that RETENTION hides. The times rise within each piece.
  void scan_samples(uint64_t from_ms, uint64_t to_ms, End from, const Pieces& visit);
  Samples open_block_samples();  // Returns the samples that are in no sealed block.

  // Why no sample may have this time, or empty if one may.
  std::string_view check_timestamp_allowed(uint64_t ms) const;
  // Returns the error of the policy, or nothing. Requires: check_timestamp_allowed() is empty.
  std::string_view upsert_sample(Sample sample, Policy policy);
  Removed remove_visible_samples(uint64_t from_ms, uint64_t to_ms);  // Removes the visible samples of the interval.
  void save();  // Writes all changes. The object must not be used afterwards.

 private:
  // Late samples change this block in memory, so that several of them pack it once.
  struct Edit {
    std::optional<BlockRows::Name> sealed;  // None: the edit is of the open block.
    uint64_t from_ms = 0;                   // The block owns at least the times from this one on.
    Samples samples;
    bool changed = false;
  };

  std::string auxiliary_row_key(char name) const;
  std::optional<std::string_view> read_auxiliary_row(char name);
  std::string_view read_open_block_prefix();
  Samples decode_open_block();
  void append_to_open_block(Sample sample);
  void seal_open_block_if_due(uint64_t ms);
  void rewrite_open_block(std::span<const Sample> samples);
  Edit& load_block_for_edit(uint64_t ms);
  void write_back_edited_block();
  void scan_sealed_blocks(uint64_t from_ms, uint64_t to_ms, End from, const Pieces& visit);
  Removed erase_stored_samples(uint64_t from_ms, uint64_t to_ms);
  void erase_from_sealed_blocks(uint64_t from_ms, uint64_t to_ms, Removed& removed);
  Samples reopen_last_block();
  void erase_beyond_old_retention(uint64_t retained_before_ms);
  void extend_idle_expiry();
  void trim_blocks_beyond_retention();
  void spill_open_block_tail_if_large();

  Call& call_;
  const std::string_view key_;
  std::string key_prefix_;
  Head head_;
  BlockRows blocks_{call_, head_, key_prefix_};
  uint64_t expire_ms_ = 0;
  bool exists_ = false, found_ = false, created_ = false, changed_ = false, settings_changed_ = false;
  bool has_open_row_ = false;
  size_t seals_ = 0;
  std::optional<std::string_view> earlier_;  // The row of the open block, once it was read.
  std::optional<Settings> settings_;
  std::optional<Edit> edit_;
};

}  // namespace cairn::server::series
