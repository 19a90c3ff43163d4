#include "server/cluster/wire/replica_report.h"

#include "server/cluster/wire/frame_codec.h"

namespace cairn::server {
namespace {
constexpr uint64_t kReportedEventsMax = 1024;

// They stand where a report would, behind an empty role.
void put_denials(std::string& out, const std::vector<ReportedDenial>& denials) {
  put_bytes(out, {});
  for (const ReportedDenial& d : denials) {
    for (const uint64_t n : {d.node, d.count, d.age_ms}) put_varint(out, n);
    for (const std::string* text : {&d.reason, &d.context, &d.object, &d.user, &d.client}) put_bytes(out, *text);
  }
}

std::vector<ReportedDenial> get_denials(Decoder& in) {
  std::vector<ReportedDenial> denials;
  while (in.ok() && !in.at_end() && denials.size() < kReportedEventsMax) {
    ReportedDenial& d = denials.emplace_back();
    for (uint64_t* n : {&d.node, &d.count, &d.age_ms}) *n = in.varint();
    for (std::string* text : {&d.reason, &d.context, &d.object, &d.user, &d.client}) *text = in.bytes();
  }
  return denials;
}
}  // namespace

std::string ReportRequestFrame::encode() const {
  std::string out = begin(FrameKind::kReportRequest);
  put_varint(out, request);
  put_varint(out, range.value);
  if (of_denials) put_u8(out, 1);
  return out;
}

std::optional<ReportRequestFrame> ReportRequestFrame::decode(std::string_view frame) {
  Decoder in(frame);
  if (!expect(in, FrameKind::kReportRequest)) return std::nullopt;
  ReportRequestFrame read{in.varint(), RangeId{in.varint()}};
  read.of_denials = in.ok() && !in.at_end();
  if (read.of_denials && in.u8() != 1) return std::nullopt;
  return finish(in, read);
}

std::string ReportFrame::encode() const {
  std::string out = begin(FrameKind::kReport);
  put_varint(out, request);
  if (!report && !denials.empty()) put_denials(out, denials);
  if (!report) return out;
  const ReplicaReport& r = *report;
  put_bytes(out, r.role);
  for (const uint64_t n : {r.node.value, r.term, r.leader, r.first, r.last, r.commit, r.applied}) put_varint(out, n);
  put_varint(out, r.events.size());
  for (const ReplicaReport::Event& e : r.events) {
    for (const uint64_t n : {e.seq, e.time_ms, e.last_ms, e.count, e.term, e.to, e.from}) put_varint(out, n);
    put_bytes(out, e.kind);
    put_bytes(out, e.text);
  }
  return out;
}

// Bytes behind the events are those of a later version.
std::optional<ReportFrame> ReportFrame::decode(std::string_view frame) {
  Decoder in(frame);
  if (!expect(in, FrameKind::kReport)) return std::nullopt;
  ReportFrame read{in.varint(), std::nullopt};
  if (in.at_end()) return finish(in, read);
  const std::string_view role = in.bytes();
  if (role.empty()) {
    read.denials = get_denials(in);
    return finish(in, read);
  }
  ReplicaReport& r = read.report.emplace();
  r.role = role;
  for (uint64_t* n : {&r.node.value, &r.term, &r.leader, &r.first, &r.last, &r.commit, &r.applied}) *n = in.varint();
  const uint64_t events = count(in);
  if (events > kReportedEventsMax) return std::nullopt;
  r.events.resize(events);
  for (ReplicaReport::Event& e : r.events) {
    for (uint64_t* n : {&e.seq, &e.time_ms, &e.last_ms, &e.count, &e.term, &e.to, &e.from}) *n = in.varint();
    e.kind = in.bytes();
    e.text = in.bytes();
  }
  return in.ok() ? std::optional(std::move(read)) : std::nullopt;
}

}  // namespace cairn::server
