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
#include "server/runtime/spare_memory_purger.h"

namespace cairn::server {
namespace {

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

void ProcessFields::extend(std::map<std::string, std::vector<std::pair<std::string, std::string>>>& sections) {
  const ProcessFacts process = process_facts();
  const AllocatorFacts allocator = allocator_facts();
  peak_rss_ = std::max(peak_rss_, process.rss_bytes);
  const config::NodeConfig& config = s_.config->current();
  const auto& net = s_.clients->metrics();
  const uint64_t up = (s_.clock->now() - started_) / kSecond;
  const double seconds = std::max(0.001, static_cast<double>(last_.at - before_.at) * 1e-9);
  const auto rate = [&](uint64_t now, uint64_t then) {  // a reset of the statistics in between counts as nothing
    return before_.at == 0 || now < then ? 0.0 : static_cast<double>(now - then) / seconds;
  };
  const auto ratio = [](uint64_t part, uint64_t whole) {
    return static_cast<double>(part) / static_cast<double>(std::max<uint64_t>(whole, 1));
  };
  const auto excess = [](uint64_t bytes, uint64_t over) { return std::to_string(static_cast<int64_t>(bytes - over)); };
  const auto add = [&](const char* section, std::string_view name, std::string value) {
    sections[section].emplace_back(name, std::move(value));
  };
  add("server", "os", system_name());
  add("server", "process_id", std::to_string(getpid()));
  add("server", "uptime_in_seconds", std::to_string(up));
  add("server", "uptime_in_days", std::to_string(up / 86400));
  add("server", "executable", executable());
  add("server", "config_file", s_.config->file());
  add("server", "io_threads_active", s_.clients->sockets().has_threads() ? "1" : "0");
  add("server", "cairn_version", std::string(kVersion));
  if (config.insecure) add("server", "insecure", "1");
  add("clients", "maxclients", std::to_string(s_.clients->clients_max()));

  add("memory", "used_memory", std::to_string(process.rss_bytes));
  add("memory", "used_memory_human", human_bytes(process.rss_bytes));
  add("memory", "used_memory_rss", std::to_string(process.rss_bytes));
  add("memory", "used_memory_rss_human", human_bytes(process.rss_bytes));
  add("memory", "used_memory_peak", std::to_string(peak_rss_));
  add("memory", "used_memory_peak_human", human_bytes(peak_rss_));
  add("memory", "used_memory_peak_perc", fmt::format("{:.2f}%", 100 * ratio(process.rss_bytes, peak_rss_)));
  add("memory", "total_system_memory", std::to_string(system_memory()));
  add("memory", "total_system_memory_human", human_bytes(system_memory()));
  add("memory", "maxmemory", "0");
  add("memory", "maxmemory_human", "0B");
  add("memory", "maxmemory_policy", "noeviction");
  const uint64_t allocated = allocator.allocated > 0 ? allocator.allocated : process.rss_bytes;
  add("memory", "mem_fragmentation_ratio", fmt::format("{:.2f}", ratio(process.rss_bytes, allocated)));
  add("memory", "mem_fragmentation_bytes", excess(process.rss_bytes, allocated));
  add("memory", "allocator_frag_ratio", fmt::format("{:.2f}", ratio(allocator.active, allocator.allocated)));
  add("memory", "allocator_frag_bytes", excess(allocator.active, allocator.allocated));
  add("memory", "allocator_rss_ratio", fmt::format("{:.2f}", ratio(allocator.resident, allocator.active)));
  add("memory", "allocator_rss_bytes", excess(allocator.resident, allocator.active));
  add("memory", "rss_overhead_ratio", fmt::format("{:.2f}", ratio(process.rss_bytes, allocator.resident)));
  add("memory", "rss_overhead_bytes", excess(process.rss_bytes, allocator.resident));
  add("memory", "allocator_allocated", std::to_string(allocator.allocated));
  add("memory", "allocator_active", std::to_string(allocator.active));
  add("memory", "allocator_resident", std::to_string(allocator.resident));
  add("memory", "mem_allocator_free", std::to_string(allocator.free()));

  add("stats", "total_connections_received", std::to_string(net.accepted.get()));
  add("stats", "instantaneous_ops_per_sec", fmt::format("{:.0f}", rate(last_.commands, before_.commands)));
  add("stats", "total_net_input_bytes", std::to_string(net.bytes_in.get()));
  add("stats", "total_net_output_bytes", std::to_string(net.bytes_out.get()));
  add("stats", "instantaneous_input_kbps", fmt::format("{:.2f}", rate(last_.bytes_in, before_.bytes_in) / 1024));
  add("stats", "instantaneous_output_kbps", fmt::format("{:.2f}", rate(last_.bytes_out, before_.bytes_out) / 1024));
  add("stats", "rejected_connections", std::to_string(net.rejected.get()));
  add("stats", "slowlog_length", std::to_string(s_.slow_log->entries().size()));
  add("cpu", "used_cpu_sys", fmt::format("{:.6f}", process.cpu_system_s));
  add("cpu", "used_cpu_user", fmt::format("{:.6f}", process.cpu_user_s));
}

}  // namespace cairn::server
