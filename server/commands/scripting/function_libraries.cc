#include "server/commands/scripting/function_libraries.h"

#include "base/ascii.h"
#include "base/codec.h"

namespace cairn::server {
namespace {
constexpr uint8_t kLibrariesVersion = 1;

StoredLibrary decode_stored_library(Decoder& in) {
  StoredLibrary library;
  for (std::string* part : {&library.declared.name, &library.text, &library.sha}) *part = in.bytes();
  for (uint64_t left = in.varint(); left > 0 && in.ok(); --left) {
    lua::Function& function = library.declared.functions.emplace_back();
    function.name = in.bytes();
    function.flags = in.u8();
    if (in.u8() != 0) function.description = in.bytes();
  }
  return library;
}
}  // namespace

FunctionLibraries FunctionLibraries::decode(std::string_view row) {
  FunctionLibraries all;
  Decoder in(row);
  if (in.u8() != kLibrariesVersion) return all;
  while (in.ok() && !in.at_end()) {
    StoredLibrary library = decode_stored_library(in);
    if (in.ok() && !all.add(std::move(library), false)) break;
  }
  return all;
}

std::string FunctionLibraries::encode() const {
  std::string row;
  if (!libraries_.empty()) put_u8(row, kLibrariesVersion);
  for (const auto& [name, library] : libraries_) {
    for (const std::string* part : {&name, &library.text, &library.sha}) put_bytes(row, *part);
    put_varint(row, library.declared.functions.size());
    for (const lua::Function& function : library.declared.functions) {
      put_bytes(row, function.name);
      put_u8(row, function.flags);
      put_u8(row, function.description.has_value());
      if (function.description) put_bytes(row, *function.description);
    }
  }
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
