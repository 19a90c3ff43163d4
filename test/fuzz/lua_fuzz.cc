// Any bytes as a script, as a library, and as the input of the decoders and the matcher. Every run ends, with one whole
// reply or with none, and the next script finds the globals as they were.
#include <string>

#include "server/lua/vm/engine.h"
#include "server/resp/reply_parser.h"
#include "test/fuzz/check.h"

namespace {
using namespace cairn::server;
using cairn::fuzz::check;

constexpr std::string_view kDecoders = R"(
  local half = math.floor(#ARGV[1] / 2)
  local left, right = ARGV[1]:sub(1, half), ARGV[1]:sub(half + 1)
  return {{pcall(cjson.decode, ARGV[1])}, {pcall(cmsgpack.unpack, ARGV[1])}, {pcall(struct.unpack, left, right)},
          {pcall(string.gsub, right, left, '%1')}})";
constexpr std::string_view kWitness = "return cjson.encode{('a'):upper(), 1/3, rawget(_G, 'x') or string.x or #KEYS}";

// A command's last word is its reply, if it is one. So scripts reach the conversion of every type.
class EchoHost final : public lua::Host {
 public:
  bool call(lua::Words argv, int, std::string& reply) override {
    size_t length = 0;
    const bool is_reply = reply_length(argv.back(), length) == ReplyState::kComplete;
    reply += is_reply ? argv.back().substr(0, length) : "*2\r\n%1\r\n+a\r\n,1.5\r\n~1\r\n=5\r\ntxt:a\r\n";
    return argv[0] != "del";
  }
  bool spend(uint64_t steps) override { return (steps_ += steps) < 300'000; }
  void log(int, std::string_view) override {}
  std::string check_command(lua::Words) override { return {}; }
  uint64_t random() override { return 1; }

 private:
  uint64_t steps_ = 0;
};

std::string run_checked(std::string_view text, std::string_view function, std::string_view argument) {
  EchoHost host;
  std::string out;
  RespWriter reply(out, argument.size() % 2 == 0 ? 2 : 3);
  const lua::Words words(&argument, 1);
  size_t length = 0;
  if (lua::run_lua_program({text, lua::sha1_hex(text), function}, words, words, host, reply) ==
      lua::Outcome::kStopped) {
    check(out.empty(), "a stopped run wrote something");
  } else {
    check(reply_length(out, length) == ReplyState::kComplete && length == out.size(), "not one whole reply");
  }
  return out;
}
}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string_view input(reinterpret_cast<const char*>(data), size);
  if (lua::compile_script_and_get_flags(input)) run_checked(input, {}, input);
  if (const auto library = lua::load_library_for_validation(input))
    run_checked(input, library->functions[0].name, input);
  run_checked(kDecoders, {}, input);
  check(run_checked(kWitness, {}, {}) == "$24\r\n[\"A\",0.33333333333333,1]\r\n", "a run left something behind");
  return 0;
}
