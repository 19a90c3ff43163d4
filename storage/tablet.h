// The storage engine, as its users include it: TabletStore and Tablet, with all that their calls take and give.
#pragma once

#include "storage/io/async_reader.h"
#include "storage/io/paced_deleter.h"
#include "storage/rows/write_batch.h"
#include "storage/tablet/strategies.h"
#include "storage/tablet/tablet.h"
#include "storage/tablet/tablet_store.h"
#include "storage/version/dump.h"
