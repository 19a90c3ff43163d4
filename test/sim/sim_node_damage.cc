// What the faults of the simulator do to the log and the manifest of a machine that is off.
#include <algorithm>

#include "storage/log/log_format.h"
#include "storage/log/sector_stamps.h"
#include "test/sim/sim_node.h"

namespace cairn::sim {
namespace {
std::string noise(Random& random, size_t bytes) {
  std::string text(bytes, '\0');
  for (char& byte : text) byte = static_cast<char>(random.next());
  return text;
}

bool overwrite(storage::FileSystem& fs, const std::string& path, uint64_t offset, std::string_view bytes) {
  const auto file = fs.open(path, storage::OpenMode::kReadWrite);
  return file && (*file)->write_durable(offset, bytes);
}
}  // namespace

std::vector<SimMachine::LogBatch> SimMachine::log_batches() {
  const std::string dir = storage::join_path(options_.data_dir, "log/0");
  const auto names = fs_.list(dir);
  std::vector<LogBatch> batches;
  if (!names) return {};
  for (const std::string& name : *names) {
    const auto sequence = storage::parse_segment_name(name);
    const std::string path = storage::join_path(dir, name);
    const auto bytes = sequence ? storage::read_file(fs_, path) : Result<std::string>(std::string());
    if (!sequence || !bytes) continue;
    const storage::SegmentScan scan = storage::scan_segment(*bytes, *sequence);
    for (const auto& batch : scan.batches) {
      if (!batches.empty() && batch.header.sequence <= batches.back().number) continue;
      batches.push_back({path, batch.offset, batch.header.length, batch.header.sequence, scan.stamped});
    }
  }
  return batches;
}

// Only one write is under way at a time, so each batch vouches for all earlier ones.
std::vector<SimMachine::LogBatch> SimMachine::vouched_batches() {
  std::vector<LogBatch> batches = log_batches();
  if (!batches.empty()) batches.pop_back();
  return batches;
}

bool SimMachine::flip_bit_of_log() {
  const auto batches = vouched_batches();
  if (life_ || batches.empty()) return false;
  const LogBatch& chosen = batches[disk_random_.below(batches.size())];
  return fs_.flip_bit(chosen.path, (chosen.offset + disk_random_.below(chosen.bytes)) * 8 + disk_random_.below(8))
      .has_value();
}

bool SimMachine::cut_log() {
  const auto batches = vouched_batches();
  if (life_ || batches.empty()) return false;
  // Within the newest file that has any.
  const LogBatch& last = batches.back();
  const auto first =
      std::ranges::find_if(batches, [&](const LogBatch& batch) { return batch.path == last.path; })->offset;
  auto file = fs_.open(last.path, storage::OpenMode::kReadWrite);
  return file && (*file)->truncate(first + disk_random_.below(last.offset + last.bytes - first)) && (*file)->sync();
}

bool SimMachine::spoil_manifest() {
  const std::string dir = storage::join_path(options_.data_dir, "shard-0");
  const auto current = storage::read_file(fs_, storage::join_path(dir, "CURRENT"));
  if (life_ || !current || current->empty()) return false;
  const std::string path = storage::join_path(dir, current->substr(0, current->size() - 1));
  const auto status = fs_.status(path);
  return status && status->bytes > 0 && fs_.flip_bit(path, disk_random_.below(status->bytes * 8));
}

bool SimMachine::lose_segments() {
  const std::vector<LogBatch> batches = log_batches();
  if (life_ || batches.empty()) return false;
  const std::string dir = storage::join_path(options_.data_dir, "log/0");
  const uint64_t kind = disk_random_.below(4);
  if (kind == 0) return storage::remove_tree(fs_, dir) && fs_.sync_dir(storage::parent_dir(dir));
  for (const std::string& name : fs_.list(dir).value_or(std::vector<std::string>())) {
    const std::string path = storage::join_path(dir, name);
    const bool is_lost = kind == 1 || (kind == 2 ? path >= batches.back().path : path == batches.back().path);
    if (is_lost && storage::parse_segment_name(name)) (void)fs_.remove(path);
  }
  return fs_.sync_dir(dir).has_value();
}

bool SimMachine::damage_last_batch() {
  const std::vector<LogBatch> batches = log_batches();
  if (life_ || batches.empty() || !batches.back().stamped) return false;
  const LogBatch& last = batches.back();
  const uint64_t kind = disk_random_.below(4);
  if (kind == 0) return fs_.flip_bit(last.path, last.offset * 8 + disk_random_.below(last.bytes * 8)).has_value();
  if (kind == 1) return overwrite(fs_, last.path, last.offset, noise(disk_random_, storage::kSectorBytes));
  uint64_t from = last.offset;
  for (size_t i = batches.size() - 1, more = disk_random_.below(30); more > 0 && i > 0; --more, --i) {
    if (batches[i - 1].path == last.path) from = batches[i - 1].offset;
  }
  return overwrite(fs_, last.path, from, std::string(last.offset + storage::align_up(last.bytes) - from, '\0'));
}

bool SimMachine::garble_next_batch() {
  const std::vector<LogBatch> batches = log_batches();
  if (life_ || batches.empty()) return false;
  const LogBatch& last = batches.back();
  const uint64_t next = last.offset + storage::align_up(last.bytes);
  const auto status = fs_.status(last.path);
  if (!status || next >= status->bytes) return false;
  garbled = true;
  return overwrite(fs_, last.path, next, noise(disk_random_, storage::kSectorBytes));
}

}  // namespace cairn::sim
