#pragma once
#include "server/commands/events.h"
