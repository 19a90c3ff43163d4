#include "server/commands/scripting/function_libraries.h"

#include "base/ascii.h"
#include "base/fields.h"

namespace cairn::server {
namespace {
constexpr uint8_t kLibrariesVersion = 1;
}  // namespace

void fields(auto& io, StoredLibrary& library) {
  io(library.declared.name, library.text, library.sha);
  io.list(library.declared.functions, [&](lua::Function& function) {
    bool is_described = function.description.has_value();
    io(function.name, as_fixed(function.flags), as_fixed(is_described));
    if (is_described) io(as_present(function.description));
  });
}

FunctionLibraries FunctionLibraries::decode(std::string_view row) {
  FunctionLibraries all;
  FieldReader reader{Decoder(row)};
  if (reader.in.u8() != kLibrariesVersion) return all;
  std::vector<StoredLibrary> stored;
  reader.until_end(stored);
  if (!reader.in.ok()) stored.pop_back();  // The last one is malformed.
  for (StoredLibrary& library : stored) {
    if (!all.add(std::move(library), false)) break;
  }
  return all;
}

std::string FunctionLibraries::encode() const {
  std::string row;
  if (!libraries_.empty()) put_u8(row, kLibrariesVersion);
  for (const auto& [name, library] : libraries_) row += to_bytes(library);
  return row;
}

std::pair<const StoredLibrary*, const lua::Function*> FunctionLibraries::find_function(
    std::string_view function) const {
  const auto owner = owners_.find(ascii_lower(function));
  if (owner == owners_.end()) return {};
  const StoredLibrary& library = libraries_.at(owner->second.first);
  return {&library, &library.declared.functions[owner->second.second]};
}

Result<void> FunctionLibraries::add(StoredLibrary library, bool replace) {
  const std::string name = library.declared.name;
  if (remove(name) && !replace) return Error{ErrorCode::kAlreadyExists, "ERR Library '" + name + "' already exists"};
  const auto& functions = libraries_.emplace(name, std::move(library)).first->second.declared.functions;
  for (size_t i = 0; i < functions.size(); ++i) {
    if (!owners_.try_emplace(ascii_lower(functions[i].name), name, i).second)
      return Error{ErrorCode::kAlreadyExists, "ERR Function " + functions[i].name + " already exists"};
  }
  return {};
}

bool FunctionLibraries::remove(std::string_view name) {
  const auto found = libraries_.find(name);
  if (found == libraries_.end()) return false;
  for (const lua::Function& function : found->second.declared.functions) owners_.erase(ascii_lower(function.name));
  libraries_.erase(found);
  return true;
}

}  // namespace cairn::server
