#include "server/replica/evaluation/overlay.h"

#include <catch2/catch.hpp>
#include <deque>
#include <map>
#include <string>

#include "base/random.h"
#include "server/replica/evaluation/byte_queue.h"
#include "storage/rows/write_batch.h"

namespace cairn::server {
namespace {

// An overlay beside the plain list of its writes.
class CheckedOverlay {
 public:
  void evaluate(Random& random, uint64_t keys, uint64_t writes, bool rolls_back) {
    overlay_.begin();
    for (uint64_t i = 0; i < writes; ++i) {
      const std::string key = std::to_string(random.next() % keys);
      ++end_;
      overlay_.write({1, end_}, key, std::to_string(end_), end_ % 5 == 0);
      if (!rolls_back) pending_[end_] = key;
    }
    if (rolls_back) overlay_.rollback();
  }
  void apply_all_but(size_t writes) {
    const size_t end = end_ - std::min(end_, writes);
    overlay_.applied({1, end});
    pending_.erase(pending_.begin(), pending_.upper_bound(end));
  }
  void drop() {
    overlay_.drop();
    pending_.clear();
  }
  void check(uint64_t keys, bool scans) {
    std::map<std::string, size_t> newest;
    for (const auto& [end, key] : pending_) newest[key] = end;
    std::map<std::string, size_t> found;
    for (uint64_t key = 0; key < keys; ++key) {
      const Overlay::Row* row = overlay_.find(std::to_string(key));
      if (row == nullptr) continue;
      found[std::to_string(key)] = row->written.end;
      REQUIRE((row->value == std::to_string(row->written.end) && row->deleted == (row->written.end % 5 == 0)));
    }
    REQUIRE(found == newest);
    if (!scans) return;
    REQUIRE(std::ranges::equal(overlay_.sorted(), newest, [](const Overlay::SortedRow& row, const auto& expected) {
      return row.newest->key == expected.first && row.newest->written.end == expected.second;
    }));
    REQUIRE(overlay_.has_prefix("1") == (newest.lower_bound("1") != newest.lower_bound("2")));
  }

 private:
  Overlay overlay_;
  std::map<size_t, std::string> pending_;
  size_t end_ = 0;
};

TEST_CASE("the overlay shows the newest pending write of each row, by key and in order") {
  const uint64_t keys = GENERATE(3u, 100u, 20'000u);
  SeededRandom random(keys);
  CheckedOverlay overlay;
  for (uint64_t step = 0; step < std::max<uint64_t>(20, 30'000 / keys); ++step) {
    const uint64_t dice = random.next() % 20, writes = random.next() % (keys + 1);
    if (dice < 12) {
      overlay.evaluate(random, keys, writes, dice < 4);
    } else if (dice < 19) {
      overlay.apply_all_but(dice < 14 ? 0 : writes);
    } else {
      overlay.drop();
    }
    overlay.check(keys, random.next() % 8 == 0);
  }
}

TEST_CASE("the pieces of a byte queue keep their address and bytes until they are removed") {
  const uint64_t bytes_max = GENERATE(3u, 700u, 5000u, 70'000u);
  SeededRandom random(bytes_max);
  ByteQueue queue;
  std::deque<std::pair<const char*, std::string>> model;
  const auto intact = [](const auto& piece) {
    return std::string_view(piece.first, piece.second.size()) == piece.second;
  };
  for (int step = 0; step < 4000; ++step) {
    const uint64_t dice = random.below(400);
    if (model.empty() || dice < 220) {
      std::string bytes(random.chance(0.1) ? 4096 : 1 + random.below(bytes_max), static_cast<char>(step));
      char* const piece = queue.push_back(bytes.size());
      bytes.copy(piece, bytes.size());
      model.emplace_back(piece, std::move(bytes));
    } else if (dice < 310) {
      REQUIRE(intact(model.back()));
      queue.pop_back(model.back().second.size());
      model.pop_back();
    } else if (dice < 399) {
      REQUIRE(intact(model.front()));
      queue.pop_front(model.front().second.size());
      model.pop_front();
    } else {
      REQUIRE(std::ranges::all_of(model, intact));
      queue.clear();
      model.clear();
    }
  }
  CHECK(std::ranges::all_of(model, intact));
}

TEST_CASE("a log entry keeps only the last write of each row, in its original position") {
  Overlay overlay;
  storage::WriteBatch batch, expected;
  const auto put = [&](std::string_view key, const std::string& value) {
    batch.put(key, value);
    overlay.write({2, batch.bytes().size()}, key, value, false);
  };
  overlay.write({1, 99}, "a", "of the entry before", false);
  put("a", std::string(200, 'x'));
  put("b", "");
  batch.remove_prefix("a");
  put("a", "last");
  overlay.begin();
  const auto mark = batch.mark();
  put("b", "undone");
  overlay.rollback();
  batch.rollback(mark);
  overlay.strike_overwritten(2, batch.mutable_bytes());
  expected.put("b", "");
  expected.remove_prefix("a");
  expected.put("a", "last");
  CHECK(batch.bytes() == expected.bytes());
}

}  // namespace
}  // namespace cairn::server
