// Prometheus' remote write and read. A request is admitted on the admin thread and decoded in the background; the range
// loop only sends its parts.
#include <fmt/format.h>

#include <algorithm>
#include <atomic>

#include "base/ascii.h"
#include "base/memory_budget.h"
#include "server/admin/data_routes.h"
#include "server/coordination/clients/time_series_command_runner.h"
#include "server/node/node_admin.h"
#include "server/prometheus/remote.h"

namespace cairn::server {
namespace {
constexpr std::string_view kProtobuf = "application/x-protobuf";
// These limits of concurrent requests leave 16 HTTP connections free for operators.
constexpr size_t kRemoteWritesMax = 32, kRemoteReadsMax = 16;
// The limit of decompressed request bodies in flight, for writes and for reads.
constexpr size_t kRemoteBytesMax = size_t{128} << 20;
constexpr size_t kCopiesOfBody = 3;  // It is decompressed, decoded, and divided among the ranges.

// The requests of one route that are in progress. Only the admin thread admits a request.
struct InFlight {
  std::atomic<size_t> requests = 0, bytes = 0;
};

// Counts a request against the limits until its work ends, even if the client has disconnected.
class RemoteCall {
 public:
  RemoteCall(const AdminSources& of, CallPointer call, AdminDone done, std::shared_ptr<InFlight> flight, size_t bytes,
             MemoryReservation memory)
      : sources(of),
        call_(std::move(call)),
        done_(std::move(done)),
        flight_(std::move(flight)),
        bytes_(bytes),
        memory_(std::move(memory)) {
    ++flight_->requests;
    flight_->bytes += bytes_;
  }
  RemoteCall(const RemoteCall&) = delete;
  RemoteCall& operator=(const RemoteCall&) = delete;
  ~RemoteCall() {
    --flight_->requests;
    flight_->bytes -= bytes_;
  }

  const AdminRequest& request() const { return call_->request; }
  std::string_view body() const { return call_->request.body; }
  // A write of version 2 is larger when it is decoded than its body is.
  void count_at_least(size_t bytes) {
    if (bytes > bytes_) flight_->bytes += bytes - std::exchange(bytes_, bytes);
  }
  void answer(AdminReply reply) const { done_(std::move(reply)); }
  void fail(const Error& error) const { answer(series_error_to_problem(error).reply()); }
  void in_background(Task work) const {
    sources.background->submit(JobPriority::kHigh, [work = std::move(work)]() mutable {
      work();
      return false;
    });
  }
  // `use` runs on the range loop, and keeps this object alive.
  void with_keyspace(EquivalentCommand command, std::function<void(KeyspaceId)> use) const {
    sources.range_executor->post([this, command = std::move(command), use = std::move(use)] {
      open_series_keyspace(sources, call_, command, done_, use);
    });
  }

  const AdminSources& sources;

 private:
  const CallPointer call_;
  const AdminDone done_;
  const std::shared_ptr<InFlight> flight_;
  size_t bytes_;
  const MemoryReservation memory_;
};
using RemotePointer = std::shared_ptr<RemoteCall>;

bool is_remote_write_v2(const AdminRequest& request) {
  return ascii_lower(*request.header("content-type")).contains("io.prometheus.write.v2.request");
}

// A sender forgets what was acknowledged, so there is no success unless all samples, histograms and exemplars are
// stored. Prometheus sends metadata by default and again every minute, so that is no error. Version 2 also wants
// counts.
AdminReply count_samples_and_build_reply(PrometheusMetrics& metrics, const prometheus::WriteRequest& request,
                                         bool version_two, series::Refusals refusals) {
  refusals.count_refused_samples(request.refusals.samples, request.refusals.why);
  metrics.stored.add(request.samples - refusals.samples);
  metrics.refused.add(refusals.samples);
  metrics.skipped.add(request.skipped);
  std::string problem;
  if (refusals.samples != 0) {
    problem = fmt::format("{} of {} samples were refused, and the others are stored: {}", refusals.samples,
                          request.samples, refusals.why);
  } else if (request.skipped_data != 0) {
    problem =
        fmt::format("{} exemplars or native histograms were refused, and all samples are stored", request.skipped_data);
  }
  AdminReply reply = problem.empty() ? AdminReply{204, "", ""} : Problem{.status = 400, .detail = problem}.reply();
  if (!version_two) return reply;
  reply.headers.emplace_back("X-Prometheus-Remote-Write-Samples-Written",
                             std::to_string(request.samples - refusals.samples));
  reply.headers.emplace_back("X-Prometheus-Remote-Write-Histograms-Written", "0");
  reply.headers.emplace_back("X-Prometheus-Remote-Write-Exemplars-Written", "0");
  return reply;
}

void serve_remote_write(const RemotePointer& call) {
  const bool version_two = is_remote_write_v2(call->request());
  auto decoded = prometheus::decode_remote_write_request(
      call->body(), version_two ? prometheus::WriteVersion::kTwo : prometheus::WriteVersion::kOne);
  if (!decoded) return call->fail(decoded.error());
  size_t decoded_bytes = 0;
  for (const series::SampleBatch& sample_batch : decoded->sample_batches) decoded_bytes += sample_batch.bytes.size();
  call->count_at_least(decoded_bytes);
  const auto request = std::make_shared<const prometheus::WriteRequest>(std::move(*decoded));
  const auto stored = [call, request, version_two](const Result<series::Refusals>& refusals) {
    if (!refusals) return call->fail(refusals.error());
    call->answer(count_samples_and_build_reply(*call->sources.prometheus, *request, version_two, *refusals));
  };
  call->with_keyspace({{"TS.ADD", "prom:", "0", "0"}, true}, [call, request, stored](KeyspaceId keyspace) {
    call->sources.node->time_series_runner().store_sample_batches(keyspace, {request, &request->sample_batches},
                                                                  stored);
  });
}

struct RemoteRead {
  std::vector<series::Search> searches;
  std::vector<series::SamplePages> results = {};
  size_t bytes_left = kReplyBytesMax;
};

void run_next_remote_read_query(const RemotePointer& call, KeyspaceId keyspace,
                                const std::shared_ptr<RemoteRead>& read) {
  if (read->results.size() == read->searches.size()) {
    return call->in_background([call, results = std::move(read->results)] {
      call->answer({200,
                    std::string(kProtobuf),
                    prometheus::encode_remote_read_response(results),
                    {{"Content-Encoding", "snappy"}}});
    });
  }
  const auto found = [call, keyspace, read](Result<series::SamplePages> pages) {
    if (!pages) return call->fail(pages.error());
    for (const std::string& page : *pages) read->bytes_left -= page.size();
    read->results.push_back(std::move(*pages));
    run_next_remote_read_query(call, keyspace, read);
  };
  call->sources.node->time_series_runner().find_series_and_samples(keyspace, read->searches[read->results.size()],
                                                                   read->bytes_left, found);
}

void serve_remote_read(const RemotePointer& call) {
  auto searches = prometheus::decode_remote_read_request(call->body());
  if (!searches) return call->fail(searches.error());
  const auto read = std::make_shared<RemoteRead>(RemoteRead{std::move(*searches)});
  call->with_keyspace({{"TS.MRANGE", "-", "+", "FILTER", "a=b"}},
                      [call, read](KeyspaceId keyspace) { run_next_remote_read_query(call, keyspace, read); });
}

// Answers 415 for an unsupported protocol version or for zstd, which makes the sender fall back to a supported format.
std::optional<Problem> problem_if_unsupported_format(const AdminRequest& request, bool writes) {
  const std::string type = ascii_lower(*request.header("content-type"));
  if (type.contains("proto=") && !type.contains("prometheus.writerequest") &&
      !type.contains("prometheus.readrequest") && !(writes && is_remote_write_v2(request)))
    return Problem{.status = 415,
                   .detail = "only versions 1 and 2 of remote write, and version 1 of remote read, are served"};
  const std::string* encoding = request.header("content-encoding");
  if (encoding != nullptr && ascii_lower(*encoding) != "snappy")
    return Problem{.status = 415, .detail = "the Content-Encoding is not snappy"};
  return std::nullopt;
}

Handler make_throttled_remote_handler(const AdminSources& sources, size_t requests_max,
                                      void (*work)(const RemotePointer&)) {
  return [&sources, requests_max, work, flight = std::make_shared<InFlight>()](CallPointer call, AdminDone done) {
    if (const auto refused = problem_if_unsupported_format(call->request, work == &serve_remote_write))
      return done(refused->reply());
    const Result<size_t> bytes = prometheus::uncompressed_body_size(call->request.body);
    if (!bytes) return done(series_error_to_problem(bytes.error()).reply());
    // A request that is alone always gets its memory, because its sender would otherwise repeat it for ever.
    MemoryReservation memory;
    const uint64_t needed = kCopiesOfBody * *bytes, granted = flight->requests == 0 ? needed : 0;
    if (flight->requests >= requests_max || flight->bytes + *bytes > kRemoteBytesMax ||
        !MemoryBudget::or_unlimited(sources.memory).try_reserve(memory, MemoryConsumer::kQueries, needed, granted)) {
      sources.prometheus->busy.add();
      AdminReply reply = Problem{.status = 503, .detail = "too many such requests are under way"}.reply();
      reply.headers.emplace_back("Retry-After", "1");
      return done(std::move(reply));
    }
    const auto remote =
        std::make_shared<RemoteCall>(sources, std::move(call), std::move(done), flight, *bytes, std::move(memory));
    remote->in_background([remote, work] { work(remote); });
  };
}
}  // namespace

void add_prometheus_routes(RouteTable& table, const AdminSources& sources) {
  const auto add = [&](std::string_view path, std::string_view id, std::string_view summary, Answer success,
                       Handler run) {
    table.push_back({.method = "POST",
                     .path = path,
                     .id = id,
                     .summary = summary,
                     .access = Access::kViewer,
                     .runs_on = RunsOn::kAdminThread,
                     .parameters = {{.name = "name", .help = "name of the keyspace", .example = "default"}},
                     .body = R"({"type": "string", "description": "protobuf in snappy's block format"})",
                     .body_type = kProtobuf,
                     .answers = documented_series_responses(success),
                     .run = std::move(run)});
  };
  add("/v1/keyspaces/{name}/prometheus/write", "writePrometheus", "Prometheus' remote write",
      {204, "", "", "All samples are stored"},
      make_throttled_remote_handler(sources, kRemoteWritesMax, &serve_remote_write));
  add("/v1/keyspaces/{name}/prometheus/read", "readPrometheus", "Prometheus' remote read",
      {200, kProtobuf, "", "The samples of each query"},
      make_throttled_remote_handler(sources, kRemoteReadsMax, &serve_remote_read));
}

}  // namespace cairn::server
