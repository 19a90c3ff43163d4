#include "server/commands/dump/module_parts.h"

#include <fmt/format.h>

#include <bit>

#include "server/commands/dump/module_series.h"

namespace cairn::server::rdb {

std::string describe_module_if_unsupported(uint64_t id) {
  const std::string name = module_name(id);
  const uint64_t version = id & kModuleVersionMask;
  const bool json = name == to_string(ValueType::kJson), series = name == to_string(ValueType::kSeries);
  if (json && (version == kJsonAsText || version == kJsonAsCbor)) return {};
  if (series && version >= kSeriesVersionMin && version <= kSeriesVersionMax) return {};
  return fmt::format("{}{}{}", kModuleData, name, json || series ? fmt::format(" in version {}", version) : "");
}

void ModuleParts::read_next_opcode() {
  const uint64_t mark = in_.length();
  mark_ = in_.fail_unless(mark <= kModuleText) ? static_cast<ModuleMark>(mark) : kModuleEnd;
}

uint64_t ModuleParts::read_integer() {
  if (!need(mark_ == kModuleSigned || mark_ == kModuleUnsigned)) return 0;
  const uint64_t value = in_.length();
  read_next_opcode();
  return value;
}

double ModuleParts::read_double() {
  if (!need(mark_ == kModuleDouble)) return 0;
  const auto value = std::bit_cast<double>(in_.u64());
  read_next_opcode();
  return value;
}

std::string ModuleParts::read_string() {
  if (!need(mark_ == kModuleText)) return {};
  const uint64_t long_texts = in_.long_texts();
  std::string value = in_.read_string(admit_);
  read_next_opcode();
  need(in_.long_texts() == long_texts);
  return value;
}

void ModuleParts::skip_next_value() {
  if (mark_ == kModuleEnd) return void(need(false));
  if (mark_ == kModuleSigned || mark_ == kModuleUnsigned) in_.length();
  if (mark_ == kModuleFloat || mark_ == kModuleDouble) in_.skip(mark_ == kModuleFloat ? sizeof(float) : sizeof(double));
  if (mark_ == kModuleText) in_.read_string(admit_);
  read_next_opcode();
}

bool ModuleParts::expect_end_and_skip_remainder() {
  need(mark_ == kModuleEnd);
  while (mark_ != kModuleEnd) skip_next_value();
  return ok();
}

}  // namespace cairn::server::rdb
