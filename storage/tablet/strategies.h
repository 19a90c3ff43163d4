// The compaction strategies of tablets. The first release offers them to all who include storage/tablet.h.
#pragma once

#include "storage/compaction/full.h"
#include "storage/compaction/strategy.h"
