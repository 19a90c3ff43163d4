// What the kernel says of this process.
#pragma once

#include <cstdint>

namespace cairn::server {

struct ProcessFacts {
  uint64_t rss_bytes = 0;
  double cpu_user_s = 0, cpu_system_s = 0;
};
ProcessFacts process_facts();
uint64_t count_open_files();  // Before Linux 6.2 this takes time for each connection, so INFO must not call it.
uint64_t resident_bytes();

// How many files and sockets this process may have open. raise: as many as the system lets it.
void raise_descriptor_limit();
uint64_t descriptor_limit();
// Of these, those that are not set aside for files and peers: a quarter, 512 at most.
uint64_t descriptors_for_clients();
// Returns how many SSTable files may be open beside so many client connections.
uint64_t descriptors_for_tables(uint64_t clients);

}  // namespace cairn::server
