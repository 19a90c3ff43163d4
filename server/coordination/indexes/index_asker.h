// The parts of the data plane that are needed to ask ranges about an index.
#pragma once

namespace cairn::server {

class Loop;
class RangeRouter;
class Ranges;

struct IndexAsker {
  const Loop& loop;
  const Ranges& ranges;
  RangeRouter& router;
};

}  // namespace cairn::server
