#include "server/cluster/wire/replica_report.h"

#include <algorithm>

#include "server/cluster/wire/frame_codec.h"

namespace cairn::server {
namespace {
constexpr uint64_t kReportedEventsMax = 1024;

// ACL LOG entries are encoded in place of a replica report. An empty role marks them.
void encode_acl_denials(std::string& out, const std::vector<ReportedDenial>& denials) {
  put_bytes(out, {});
  for (const ReportedDenial& d : denials) {
    for (const uint64_t n : {d.node, d.count, d.age_ms}) put_varint(out, n);
    for (const std::string* text : {&d.reason, &d.context, &d.object, &d.user, &d.client}) put_bytes(out, *text);
  }
}

std::vector<ReportedDenial> decode_acl_denials(Decoder& in) {
  std::vector<ReportedDenial> denials;
  while (in.ok() && !in.at_end() && denials.size() < kReportedEventsMax) {
    ReportedDenial& d = denials.emplace_back();
    for (uint64_t* n : {&d.node, &d.count, &d.age_ms}) *n = in.varint();
    for (std::string* text : {&d.reason, &d.context, &d.object, &d.user, &d.client}) *text = in.bytes();
  }
  return denials;
}

enum class ReportSubject : uint8_t { kDenials = 1, kTrace = 2 };
constexpr uint8_t kReportDetails = 1;  // This byte stands between the events and the details.

// The details stand behind the events, where older builds stop reading.
void encode_report_extension(std::string& out, const ReplicaReport& report) {
  put_u8(out, kReportDetails);
  for (const ReplicaReport::Event& e : report.events) {
    for (const uint64_t n : {e.index, e.range, e.at, e.message}) put_varint(out, n);
  }
  put_varint(out, report.terms.size());
  for (const uint64_t term : report.terms) put_varint(out, term);
  for (const uint64_t n : {report.clock, report.dropped, uint64_t{report.under_way}}) put_varint(out, n);
}

void decode_report_extension(Decoder& in, ReplicaReport& report) {
  for (ReplicaReport::Event& e : report.events) {
    for (uint64_t* n : {&e.index, &e.range, &e.at, &e.message}) *n = in.varint();
  }
  report.terms.resize(count(in));
  for (uint64_t& term : report.terms) term = in.varint();
  for (uint64_t* n : {&report.clock, &report.dropped}) *n = in.varint();
  report.under_way = in.varint() != 0;
}

bool needs_report_extension(const ReplicaReport& report) {
  const auto has_index = [](const ReplicaReport::Event& event) { return event.index != 0; };
  return report.clock != 0 || !report.terms.empty() || std::ranges::any_of(report.events, has_index);
}
}  // namespace

std::string ReportRequestFrame::encode() const {
  std::string out = begin(FrameKind::kReportRequest);
  put_varint(out, request);
  put_varint(out, range.value);
  if (of_denials) put_u8(out, static_cast<uint8_t>(ReportSubject::kDenials));
  if (trace == 0) return out;
  put_u8(out, static_cast<uint8_t>(ReportSubject::kTrace));
  put_u32(out, trace);
  return out;
}

std::optional<ReportRequestFrame> ReportRequestFrame::decode(std::string_view frame) {
  Decoder in(frame);
  if (!expect(in, FrameKind::kReportRequest)) return std::nullopt;
  ReportRequestFrame read{in.varint(), RangeId{in.varint()}};
  if (!in.ok() || in.at_end()) return finish(in, read);
  const auto subject = static_cast<ReportSubject>(in.u8());
  read.of_denials = subject == ReportSubject::kDenials;
  if (subject == ReportSubject::kTrace) read.trace = in.u32();
  return read.of_denials || read.trace != 0 ? finish(in, read) : std::nullopt;
}

std::string ReportFrame::encode() const {
  std::string out = begin(FrameKind::kReport);
  put_varint(out, request);
  if (!report && !denials.empty()) encode_acl_denials(out, denials);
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
  if (needs_report_extension(r)) encode_report_extension(out, r);
  return out;
}

// Bytes behind the details, or in their place, are those of a later version.
std::optional<ReportFrame> ReportFrame::decode(std::string_view frame) {
  Decoder in(frame);
  if (!expect(in, FrameKind::kReport)) return std::nullopt;
  ReportFrame read{in.varint(), std::nullopt};
  if (in.at_end()) return finish(in, read);
  const std::string_view role = in.bytes();
  if (role.empty()) {
    read.denials = decode_acl_denials(in);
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
  if (in.ok() && !in.at_end() && in.u8() == kReportDetails) decode_report_extension(in, r);
  return in.ok() ? std::optional(std::move(read)) : std::nullopt;
}

std::string TracedEntryFrame::encode() const {
  std::string out = begin(FrameKind::kTracedEntry);
  put_u32(out, trace);
  for (const uint64_t n : {range.value, term.value, index.value}) put_varint(out, n);
  return out;
}

std::optional<TracedEntryFrame> TracedEntryFrame::decode(std::string_view frame) {
  Decoder in(frame);
  if (!expect(in, FrameKind::kTracedEntry)) return std::nullopt;
  const TracedEntryFrame read{in.u32(), in.number<RangeIdTag>(), in.number<TermTag>(), in.number<LogIndexTag>()};
  return read.trace != 0 && read.index.value != 0 ? finish(in, read) : std::nullopt;
}

}  // namespace cairn::server
