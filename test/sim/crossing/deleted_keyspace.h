// The last part of a life: its keyspace is deleted and made again, while connections still have the old one selected.
#pragma once

#include "test/sim/crossing/stage.h"

namespace cairn::sim::crossing {

// Commands that are under way at the deletion are answered all the same. Later commands of the old connections get
// errors, through every node, and reach neither the new keyspace nor any other range.
void delete_and_make_again(Stage& stage);

}  // namespace cairn::sim::crossing
