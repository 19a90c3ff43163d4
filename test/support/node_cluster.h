// The former name of TestCluster. Only retained_copies_test.cc still uses it.
#pragma once

#include "test/support/test_cluster.h"

namespace cairn::test {

using NodeCluster = TestCluster;

}  // namespace cairn::test
