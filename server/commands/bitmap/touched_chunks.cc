#include "server/commands/bitmap/touched_chunks.h"

#include <algorithm>

namespace cairn::server {

TouchedChunks::TouchedChunks(KeyAccess& key, size_t bytes_min)
    : key_(key), chunk_bytes_(key.meta().chunk_bytes), length_(std::max(key.text_size(), bytes_min)) {}

void TouchedChunks::touch(uint64_t bit) {
  if (bit / 8 < length_) numbers_.push_back(bit / 8 / chunk_bytes_);
}

KeyState TouchedChunks::read(WorkBudget& work) {
  std::ranges::sort(numbers_);
  numbers_.erase(std::ranges::unique(numbers_).begin(), numbers_.end());
  if (!work.spend(numbers_.size() * WorkBudget::of_scanned(chunk_bytes_))) return KeyState::kNeedsRows;
  KeyState result = KeyState::kFound;
  for (const size_t number : numbers_) {  // Missing chunks come with one fetch.
    const size_t start = number * chunk_bytes_;
    const size_t size = std::min(chunk_bytes_, key_.text_size() - std::min(key_.text_size(), start));
    const KeyState state = key_.read_part(start, size, stored_.emplace_back());
    if (result == KeyState::kFound) result = state;
  }
  if (result != KeyState::kFound) return result;
  text.reserve(numbers_.size() * chunk_bytes_);
  for (size_t i = 0; i < numbers_.size(); ++i) {
    text += stored_[i];
    text.resize(i * chunk_bytes_ + std::min(chunk_bytes_, length_ - numbers_[i] * chunk_bytes_));
  }
  return result;
}

uint64_t TouchedChunks::place_of(uint64_t bit) const {
  if (bit / 8 >= length_) return 8 * text.size();
  const auto index = std::ranges::lower_bound(numbers_, bit / 8 / chunk_bytes_) - numbers_.begin();
  return 8 * chunk_bytes_ * static_cast<size_t>(index) + bit % (8 * chunk_bytes_);
}

KeyState TouchedChunks::write() {
  for (size_t i = 0; i < numbers_.size(); ++i) {
    const std::string_view chunk = std::string_view(text).substr(i * chunk_bytes_, chunk_bytes_);
    if (chunk == stored_[i]) continue;
    if (const KeyState state = key_.put_part(numbers_[i] * chunk_bytes_, chunk); state != KeyState::kFound)
      return state;
  }
  return KeyState::kFound;
}

}  // namespace cairn::server
