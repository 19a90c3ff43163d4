#include "server/replica/read_keys.h"

#include <algorithm>
#include <array>

#include "base/assert.h"
#include "base/codec.h"
#include "server/call/internal_commands.h"

namespace cairn::server {
namespace {
constexpr std::string_view kReadKeysAnswerTag = "+";
// The words are the name, the first key, the header, and the other keys. The first key routes the command.
constexpr size_t kReadKeysHeaderWord = 2;

const std::array<const CommandSpec*, 4>& key_command_specs() {
  static const std::array kSpecs{find_client_or_internal_command("MGET"), find_client_or_internal_command("EXISTS"),
                                 find_client_or_internal_command("TOUCH"), find_client_or_internal_command("GET")};
  return kSpecs;
}

void put_read_marks(std::string& out, const std::vector<ReadMark>& marks) {
  put_varint(out, marks.size());
  for (const ReadMark& mark : marks) {
    for (const uint64_t part :
         {uint64_t{mark.range.value}, mark.term, mark.leadership, mark.run, mark.seen_batch, mark.alive_until_ms})
      put_varint(out, part);
  }
}

std::vector<ReadMark> take_read_marks(Decoder& in) {
  const uint64_t count = in.varint();
  if (count > std::min(in.remaining(), kUnlockedKeysMax)) in.fail();
  std::vector<ReadMark> marks(in.ok() ? count : 0);
  for (ReadMark& mark : marks) mark = {{in.varint()}, in.varint(), in.varint(), in.varint(), in.varint(), in.varint()};
  return marks;
}
}  // namespace

std::optional<KeyCommand> key_command_of(const CommandSpec& spec) {
  const auto& specs = key_command_specs();
  const auto* const found = std::ranges::find(specs, spec.name, &CommandSpec::name);
  return found == specs.end() ? std::nullopt : std::optional(static_cast<KeyCommand>(found - specs.begin()));
}

const CommandSpec& spec_of(KeyCommand command) { return *key_command_specs().at(static_cast<size_t>(command)); }

std::vector<std::string_view> ReadKeysRequest::encode(std::string& header) const {
  CAIRN_ASSERT(!keys.empty() && keys.size() == commands.size());
  header.clear();
  put_u8(header, static_cast<uint8_t>(step));
  put_varint(header, time_ms);
  put_read_marks(header, marks);
  for (const KeyCommand command : commands) header.push_back(static_cast<char>(command));
  std::vector<std::string_view> argv;
  argv.reserve(kReadKeysHeaderWord + keys.size());
  argv = {kReadKeysCommand.name, keys.front(), header};
  argv.insert(argv.end(), keys.begin() + 1, keys.end());
  return argv;
}

std::optional<ReadKeysRequest> ReadKeysRequest::decode(Argv argv) {
  if (argv.size() <= kReadKeysHeaderWord) return std::nullopt;
  const size_t count = argv.size() - kReadKeysHeaderWord;
  Decoder in(argv[kReadKeysHeaderWord]);
  ReadKeysRequest request{.step = static_cast<Step>(in.u8()), .time_ms = in.varint(), .marks = take_read_marks(in)};
  if (!in.ok() || request.step > Step::kValidate || in.remaining() != count || count > kUnlockedKeysMax)
    return std::nullopt;
  request.commands.reserve(count);
  while (!in.at_end()) {
    if (request.commands.emplace_back(static_cast<KeyCommand>(in.u8())) > KeyCommand::kGet) return std::nullopt;
  }
  request.keys.assign(argv.begin() + kReadKeysHeaderWord, argv.end());
  request.keys.front() = argv[1];
  return request;
}

std::string ReadKeysAnswer::encode() const {
  constexpr size_t kUsualHeadBytes = 32;
  std::string out(kReadKeysAnswerTag);
  out.reserve(kUsualHeadBytes * (1 + marks.size()) + values.size());
  put_u8(out, static_cast<uint8_t>(status));
  for (const uint64_t part : {changed_key, time_ms, uint64_t{lookups.hits}, uint64_t{lookups.misses}})
    put_varint(out, part);
  put_read_marks(out, marks);
  out += values;
  return out;
}

ReadKeysAnswer ReadKeysAnswer::decode(std::string_view reply) {
  if (!reply.starts_with(kReadKeysAnswerTag)) return {};
  Decoder in(reply.substr(kReadKeysAnswerTag.size()));
  ReadKeysAnswer answer{
      .status = static_cast<Status>(in.u8()),
      .changed_key = in.varint(),
      .time_ms = in.varint(),
      .lookups = {.hits = static_cast<uint32_t>(in.varint()), .misses = static_cast<uint32_t>(in.varint())},
      .marks = take_read_marks(in),
      .values = std::string(in.rest())};
  if (!in.ok() || answer.status > Status::kNeedsLocks) return {};
  return answer;
}

// The u32 takes the place of "*1\r\n", ":1\r\n" or ":0\r\n".
bool convert_reply_to_value(KeyCommand command, std::string& values, size_t start) {
  if (command == KeyCommand::kGet && values[start] != '-') values.insert(start, "*1\r\n");
  const std::string_view reply = std::string_view(values).substr(start);
  const bool has_element = returns_value(command);
  if (has_element ? !reply.starts_with("*1\r\n") : reply != ":1\r\n" && reply != ":0\r\n") return false;
  const size_t number = has_element ? reply.size() - sizeof(uint32_t) : static_cast<size_t>(reply[1] - '0');
  write_fixed(&values[start], static_cast<uint32_t>(number));
  return true;
}

bool take_value(KeyCommand command, std::string_view& values, std::string& elements, int64_t& found) {
  if (values.size() < sizeof(uint32_t)) return false;
  const auto number = get_fixed<uint32_t>(values.data());
  values.remove_prefix(sizeof(uint32_t));
  if (!returns_value(command)) {
    found += number;
    return number <= 1;
  }
  if (number > values.size()) return false;
  elements.append(values.substr(0, number));
  values.remove_prefix(number);
  return true;
}

}  // namespace cairn::server
