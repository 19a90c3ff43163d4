// Sends operators' requests for ranges and nodes, and names the job that carries each of them out.
#pragma once

#include "server/admin/admin_api.h"
#include "server/cluster/wire/requests.h"

namespace cairn::server {

// Answers with a refusal, with the effect of a dry run, or with 202 and a job. `request` is a split, merge, move,
// transfer, drain, resume or decommission, or the cancellation of a range's order. Thread safety: on the range loop.
void submit_request_as_job(const AdminSources& sources, const Request& request, bool dry_run, const AdminDone& done);

}  // namespace cairn::server
