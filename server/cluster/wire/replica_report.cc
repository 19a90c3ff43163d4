#include "server/cluster/wire/replica_report.h"

#include <algorithm>

#include "base/fields.h"
#include "server/cluster/wire/frame_codec.h"

namespace cairn::server {
namespace {
constexpr uint64_t kReportedEventsMax = 1024;

constexpr uint8_t kAsksForDenials = 1, kAsksForTrace = 2;  // A request may end with one of these subjects.
constexpr uint8_t kReportDetails = 1;                      // This byte stands between the events and the details.

bool needs_report_extension(const ReplicaReport& report) {
  const auto has_index = [](const ReplicaReport::Event& event) { return event.index != 0; };
  return report.clock != 0 || !report.terms.empty() || std::ranges::any_of(report.events, has_index);
}

// The details stand behind the events. Bytes behind the details, or in their place,
// are those of a later version.
void fields_behind_role(auto& io, ReplicaReport& r) {
  io(r.node, r.term, r.leader, r.first, r.last, r.commit, r.applied);
  io.at_most(kReportedEventsMax, r.events);
  if (io.marked(kReportDetails, needs_report_extension(r))) {
    for (ReplicaReport::Event& e : r.events) io(e.index, e.range, e.at, e.message);
    io.at_most(kListMax, r.terms);
    io(r.clock, r.dropped, r.under_way);
  }
  io.ignore_rest();
}
}  // namespace

void fields(auto& io, ReportRequestFrame& f) {
  io.constant(FrameKind::kReportRequest);
  io(f.request, f.range);
  if (io.marked(kAsksForDenials, f.of_denials) && io.kReads) f.of_denials = true;
  if (!io.marked(kAsksForTrace, f.trace != 0)) return;
  io(as_fixed(f.trace));
  io.require(f.trace != 0 && !f.of_denials);
}
std::string ReportRequestFrame::encode() const { return to_bytes(*this); }
std::optional<ReportRequestFrame> ReportRequestFrame::decode(std::string_view frame) {
  return from_bytes<ReportRequestFrame>(frame);
}

void fields(auto& io, ReplicaReport::Event& e) {
  io(e.seq, e.time_ms, e.last_ms, e.count, e.term, e.to, e.from, e.kind, e.text);
}

void fields(auto& io, ReportFrame& f) {
  io.constant(FrameKind::kReport);
  io(f.request);
  if (!io.continues(f.report || !f.denials.empty())) return;
  // ACL LOG entries stand in place of a replica report. An empty role marks them.
  std::string_view role = f.report ? f.report->role : std::string_view();
  io(role);
  if (io.kReads && !role.empty()) f.report.emplace(ReplicaReport()).role = role;
  if (f.report) return fields_behind_role(io, *f.report);
  io.until_end(f.denials, [&](ReportedDenial& d) {
    io.require(f.denials.size() <= kReportedEventsMax);
    io(d.node, d.count, d.age_ms, d.reason, d.context, d.object, d.user, d.client);
  });
}
std::string ReportFrame::encode() const { return to_bytes(*this); }
std::optional<ReportFrame> ReportFrame::decode(std::string_view frame) { return from_bytes<ReportFrame>(frame); }

void fields(auto& io, TracedEntryFrame& f) {
  io.constant(FrameKind::kTracedEntry);
  io(as_fixed(f.trace), f.range, f.term, f.index);
  io.require(f.trace != 0 && f.index.value != 0);
}
std::string TracedEntryFrame::encode() const { return to_bytes(*this); }
std::optional<TracedEntryFrame> TracedEntryFrame::decode(std::string_view frame) {
  return from_bytes<TracedEntryFrame>(frame);
}

}  // namespace cairn::server
