#include "server/daemon/process_fields.h"

#include <fmt/format.h>
#include <sys/sysinfo.h>
#include <sys/utsname.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>

#include "base/version.h"
#include "server/commands/rows/size_limit.h"
#include "server/observe/process_facts.h"
#include "server/runtime/control_groups.h"

namespace cairn::server {
namespace {
constexpr Duration kAllocatorFactsKept = 100 * kMillisecond;

std::string system_name() {
  utsname name{};
  return ::uname(&name) == 0 ? fmt::format("{} {} {}", name.sysname, name.release, name.machine) : "unknown";
}

std::string executable() {
  char path[4096];
  const ssize_t length = ::readlink("/proc/self/exe", path, sizeof path);
  return length > 0 ? std::string(path, static_cast<size_t>(length)) : "";
}

uint64_t system_memory() {
  struct sysinfo facts {};
  return ::sysinfo(&facts) == 0 ? uint64_t{facts.totalram} * facts.mem_unit : 0;
}

}  // namespace

config::MachineMemory machine_memory() { return {system_memory(), control_group_memory_limit()}; }

void ProcessFields::sample() {
  before_ = last_;
  const auto& net = s_.clients->metrics();
  last_ = {s_.clock->now(), s_.stats->commands.get(), net.bytes_in.get(), net.bytes_out.get()};
  peak_rss_ = std::max(peak_rss_, resident_bytes());
}

void ProcessFields::extend(std::string_view section, InfoFields& fields) {
  if (section == "server") return add_server_fields(fields);
  if (section == "memory") return add_memory_fields(fields);
  if (section == "stats") return add_traffic_fields(fields);
  if (section == "clients") fields.emplace_back("maxclients", std::to_string(s_.clients->clients_max()));
  if (section != "cpu") return;
  const ProcessFacts process = process_facts();
  fields.emplace_back("used_cpu_sys", fmt::format("{:.6f}", process.cpu_system_s));
  fields.emplace_back("used_cpu_user", fmt::format("{:.6f}", process.cpu_user_s));
}

void ProcessFields::add_server_fields(InfoFields& fields) const {
  const uint64_t up = (s_.clock->now() - started_) / kSecond;
  fields.emplace_back("os", system_name());
  fields.emplace_back("process_id", std::to_string(getpid()));
  fields.emplace_back("uptime_in_seconds", std::to_string(up));
  fields.emplace_back("uptime_in_days", std::to_string(up / 86400));
  fields.emplace_back("executable", executable());
  fields.emplace_back("config_file", s_.config->file());
  fields.emplace_back("io_threads_active", s_.clients->sockets().has_threads() ? "1" : "0");
  fields.emplace_back("cairn_version", std::string(kVersion));
  if (s_.config->current().insecure) fields.emplace_back("insecure", "1");
}

void ProcessFields::add_memory_fields(InfoFields& fields) {
  const uint64_t rss = resident_bytes(), total = system_memory();
  // The allocator sums up all its arenas for these figures, which takes as long as the rest of INFO.
  if (const Instant now = s_.clock->now(); now >= allocator_until_) {
    allocator_ = allocator_facts();
    allocator_until_ = now + kAllocatorFactsKept;
  }
  const AllocatorFacts& allocator = allocator_;
  peak_rss_ = std::max(peak_rss_, rss);
  const auto ratio = [](uint64_t part, uint64_t whole) {
    return static_cast<double>(part) / static_cast<double>(std::max<uint64_t>(whole, 1));
  };
  const auto excess = [](uint64_t bytes, uint64_t over) { return std::to_string(static_cast<int64_t>(bytes - over)); };
  fields.emplace_back("used_memory", std::to_string(rss));
  fields.emplace_back("used_memory_human", human_bytes(rss));
  fields.emplace_back("used_memory_rss", std::to_string(rss));
  fields.emplace_back("used_memory_rss_human", human_bytes(rss));
  fields.emplace_back("used_memory_peak", std::to_string(peak_rss_));
  fields.emplace_back("used_memory_peak_human", human_bytes(peak_rss_));
  fields.emplace_back("used_memory_peak_perc", fmt::format("{:.2f}%", 100 * ratio(rss, peak_rss_)));
  fields.emplace_back("total_system_memory", std::to_string(total));
  fields.emplace_back("total_system_memory_human", human_bytes(total));
  fields.emplace_back("maxmemory", "0");
  fields.emplace_back("maxmemory_human", "0B");
  fields.emplace_back("maxmemory_policy", "noeviction");
  const uint64_t allocated = allocator.allocated > 0 ? allocator.allocated : rss;
  fields.emplace_back("mem_fragmentation_ratio", fmt::format("{:.2f}", ratio(rss, allocated)));
  fields.emplace_back("mem_fragmentation_bytes", excess(rss, allocated));
  fields.emplace_back("allocator_frag_ratio", fmt::format("{:.2f}", ratio(allocator.active, allocator.allocated)));
  fields.emplace_back("allocator_frag_bytes", excess(allocator.active, allocator.allocated));
  fields.emplace_back("allocator_rss_ratio", fmt::format("{:.2f}", ratio(allocator.resident, allocator.active)));
  fields.emplace_back("allocator_rss_bytes", excess(allocator.resident, allocator.active));
  fields.emplace_back("rss_overhead_ratio", fmt::format("{:.2f}", ratio(rss, allocator.resident)));
  fields.emplace_back("rss_overhead_bytes", excess(rss, allocator.resident));
  fields.emplace_back("allocator_allocated", std::to_string(allocator.allocated));
  fields.emplace_back("allocator_active", std::to_string(allocator.active));
  fields.emplace_back("allocator_resident", std::to_string(allocator.resident));
  fields.emplace_back("mem_allocator_free", std::to_string(allocator.free()));
}

void ProcessFields::add_traffic_fields(InfoFields& fields) const {
  const auto& net = s_.clients->metrics();
  const double seconds = std::max(0.001, static_cast<double>(last_.at - before_.at) * 1e-9);
  const auto rate = [&](uint64_t now, uint64_t then) {  // a reset of the statistics in between counts as nothing
    return before_.at == 0 || now < then ? 0.0 : static_cast<double>(now - then) / seconds;
  };
  fields.emplace_back("total_connections_received", std::to_string(net.accepted.get()));
  fields.emplace_back("instantaneous_ops_per_sec", fmt::format("{:.0f}", rate(last_.commands, before_.commands)));
  fields.emplace_back("total_net_input_bytes", std::to_string(net.bytes_in.get()));
  fields.emplace_back("total_net_output_bytes", std::to_string(net.bytes_out.get()));
  fields.emplace_back("instantaneous_input_kbps", fmt::format("{:.2f}", rate(last_.bytes_in, before_.bytes_in) / 1024));
  fields.emplace_back("instantaneous_output_kbps",
                      fmt::format("{:.2f}", rate(last_.bytes_out, before_.bytes_out) / 1024));
  fields.emplace_back("rejected_connections", std::to_string(net.rejected.get()));
  fields.emplace_back("slowlog_length", std::to_string(s_.slow_log->entries().size()));
}

}  // namespace cairn::server
