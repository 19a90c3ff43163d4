// Which writes count as a conflict for a run on pinned rows.
#include "server/replica/waiting/written_keys.h"

#include <catch2/catch.hpp>
#include <string>

namespace cairn::server {
namespace {

TEST_CASE("only keys that were written during a background run conflict with it") {
  WrittenKeys written;
  const WrittenKeys::Run first = written.begin_tracking_writes();
  CHECK_FALSE(written.any_was_written(first));
  for (int i = 0; i < 100'000; ++i) written.record_write("visit:" + std::to_string(i));
  const WrittenKeys::Run second = written.begin_tracking_writes();
  CHECK(written.was_written_since("visit:7", first));
  CHECK_FALSE(written.was_written_since("visit:7", second));
  CHECK((written.any_was_written(first) && !written.any_was_written(second)));
  int conflicts = 0;
  for (int i = 0; i < 3000; ++i) conflicts += written.was_written_since("job:" + std::to_string(i), first) ? 1 : 0;
  CHECK(conflicts == 0);
}

TEST_CASE("staged rows conflict with a run that uses their key, but not with one that lists keys") {
  WrittenKeys written;
  const WrittenKeys::Run run = written.begin_tracking_writes();
  written.record_staged_write("large");
  CHECK(written.was_written_since("large", run));
  CHECK_FALSE(written.any_was_written(run));
}

TEST_CASE("a full table of written keys forgets no conflict") {
  WrittenKeys written(100);
  WrittenKeys::Run run = written.begin_tracking_writes();
  for (int i = 0; i < 1000; ++i) {  // Short runs that overlap never fill it.
    written.record_write("visit:" + std::to_string(i));
    REQUIRE((written.was_written_since("visit:" + std::to_string(i), run) && !written.was_written_since("other", run)));
    if (i % 10 == 0) written.end_tracking_writes(std::exchange(run, written.begin_tracking_writes()));
  }
  written.record_write("early");
  for (int i = 0; i < 200; ++i) written.record_write("late:" + std::to_string(i));
  CHECK(written.was_written_since("early", run));
  CHECK_FALSE(written.was_written_since("early", written.begin_tracking_writes()));
}

}  // namespace
}  // namespace cairn::server
