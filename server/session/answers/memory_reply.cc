// MEMORY STATS and DOCTOR: what of INFO memory answers them. MEMORY USAGE runs on the key's leader.
#include <algorithm>
#include <array>
#include <charconv>

#include "base/units.h"
#include "server/session/connection_commands.h"
#include "server/session/session.h"

namespace cairn::server {

uint64_t info_number(const InfoSections& sections, std::string_view name) {
  for (const auto& [section, fields] : sections) {
    for (const auto& [field, value] : fields) {
      if (field != name) continue;
      uint64_t number = 0;
      std::from_chars(value.data(), value.data() + value.size(), number);
      return number;
    }
  }
  return 0;
}

void answer_memory(const ConnectionCall& call) {
  constexpr std::array<std::string_view, 1> kWanted{"memory"};
  const InfoSections facts = call.sink.info_sections(kWanted);
  const uint64_t clients = info_number(facts, "mem_clients_normal");
  const uint64_t memory = info_number(facts, "used_memory");
  const uint64_t peak = std::max(memory, info_number(facts, "used_memory_peak"));
  const uint64_t memtables = info_number(facts, "mem_memtables");
  const uint64_t cache = info_number(facts, "mem_block_cache");
  if (call.subcommand_name() == "STATS") {
    const std::pair<std::string_view, uint64_t> fields[] = {
        {"peak.allocated", peak}, {"total.allocated", memory}, {"clients.normal", clients},
        {"memtables", memtables}, {"block.cache", cache},      {"dataset.bytes", memtables + cache},
    };
    call.reply.map(std::size(fields));
    for (const auto& [name, value] : fields) {
      call.reply.bulk(name);
      call.reply.integer(static_cast<int64_t>(value));
    }
    return;
  }
  // DOCTOR
  std::string text;
  if (memory * 10 < peak * 7) {
    text += "Memory is at " + size_text(memory) + ", its peak was " + size_text(peak) +
            ": what was freed is kept for the next peak.\n";
  }
  if (clients > memory / 4 && clients > 64u << 20) {
    text += "Buffers of " + std::to_string(call.hub.sessions().size()) + " connections take " + size_text(clients) +
            ": look for large omem, obl and qbuf in CLIENT LIST.\n";
  }
  if (memtables + cache + clients < memory / 2 && memory > 256u << 20) {
    text += "Memtables (" + size_text(memtables) + "), cached blocks (" + size_text(cache) + ") and connections (" +
            size_text(clients) + ") are less than half of " + size_text(memory) +
            ": the rest is logs in memory, filters and indexes, and free space of the allocator.\n";
  }
  call.reply.verbatim(text.empty() ? "Nothing about the memory of this node looks unusual.\n" : text);
}

}  // namespace cairn::server
