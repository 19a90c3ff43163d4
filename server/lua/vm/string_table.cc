// Lua keeps one copy of each string in a hash table, and 5.1 hashes at most 32 bytes of a string. Long names that
// differ only in an id then share one chain, there and in every Lua table, and a script takes quadratic time for them.
//
// Lua has no interface for its hash. So the linker sends its calls of luaS_newlstr here
// (cmake/CairnDependencies.cmake), and long strings are filed under a hash of all their bytes. Lua computes a hash
// nowhere else, and later uses the stored one. The structures below describe the beginnings of Lua's own, which have
// not changed since 5.1.0.
#include <cstring>
#include <lua.hpp>

#include "base/assert.h"
#include "base/checksum.h"

namespace cairn::server::lua {

struct InternedString {
  InternedString* next;
  uint8_t type, color, keyword;
  uint32_t hash;
  size_t size;  // The bytes follow this field.
};

InternedString* intern_by_sampled_bytes(lua_State* state, const char* bytes,
                                        size_t size) asm("__real__Z12luaS_newlstrP9lua_StatePKcm");
InternedString* intern_by_all_bytes(lua_State* state, const char* bytes,
                                    size_t size) asm("__wrap__Z12luaS_newlstrP9lua_StatePKcm");

namespace {
static_assert(LUA_VERSION_NUM == 501 && sizeof(InternedString) % alignof(double) == 0);

constexpr size_t kSampledFrom = 32;  // Lua hashes all bytes of a shorter string.
constexpr uint8_t kWhites = 3;       // Two bits take turns in marking what the garbage collector has not reached.

struct [[gnu::may_alias]] StringTable {
  InternedString** chains;
  uint32_t strings;
  int chain_count;  // A power of two.
  void *allocator, *allocator_data;
  uint8_t living_white;

  InternedString*& chain_of(uint32_t hash) const { return chains[hash & static_cast<uint32_t>(chain_count - 1)]; }
};

struct [[gnu::may_alias]] ThreadHead {
  void* next;
  uint8_t type, color, status;
  void *top, *base;
  StringTable* table;
};
}  // namespace

InternedString* intern_by_all_bytes(lua_State* state, const char* bytes, size_t size) {
  if (size < kSampledFrom) return intern_by_sampled_bytes(state, bytes, size);
  const StringTable& table = *reinterpret_cast<const ThreadHead*>(state)->table;
  const auto hash = static_cast<uint32_t>(hash64({bytes, size}));
  for (InternedString* known = table.chain_of(hash); known != nullptr; known = known->next) {
    if (known->hash != hash || known->size != size || std::memcmp(known + 1, bytes, size) != 0) continue;
    // The collector may have found the string unused, and would free it in its next steps.
    if ((known->color & ~table.living_white & kWhites) != 0) known->color ^= kWhites;
    return known;
  }
  // Lua allocates the string and may enlarge the table. It cannot find an equal string, because there is none.
  InternedString* fresh = intern_by_sampled_bytes(state, bytes, size);
  CAIRN_ASSERT_MSG(fresh->type == LUA_TSTRING && fresh->size == size, "this Lua has other structures than 5.1");
  InternedString** link = &table.chain_of(fresh->hash);
  while (*link != fresh) link = &(*link)->next;
  *link = fresh->next;
  fresh->hash = hash;
  fresh->next = table.chain_of(hash);
  return table.chain_of(hash) = fresh;
}

}  // namespace cairn::server::lua
