#include "server/commands/dump/cbor.h"

#include <algorithm>
#include <array>
#include <bit>
#include <cmath>

#include "server/commands/json/text_parser.h"

namespace cairn::server::rdb {
namespace {

enum class CborNumber : uint8_t { kUnsigned, kSigned, kFloat, kBrainFloat };
struct TypedArray {
  uint64_t tag = 0;
  CborNumber kind = CborNumber::kUnsigned;
  size_t width = 0;  // The bytes of one element.
};
// RFC 8746 has no tag for floats in the format BF16, so RedisJSON uses the private tag 65536.
constexpr auto kTypedArrays = std::to_array<TypedArray>({{64, CborNumber::kUnsigned, 1},
                                                         {69, CborNumber::kUnsigned, 2},
                                                         {70, CborNumber::kUnsigned, 4},
                                                         {71, CborNumber::kUnsigned, 8},
                                                         {72, CborNumber::kSigned, 1},
                                                         {77, CborNumber::kSigned, 2},
                                                         {78, CborNumber::kSigned, 4},
                                                         {79, CborNumber::kSigned, 8},
                                                         {84, CborNumber::kFloat, 2},
                                                         {85, CborNumber::kFloat, 4},
                                                         {86, CborNumber::kFloat, 8},
                                                         {65536, CborNumber::kBrainFloat, 2}});

// Returns the value of a float of IEEE 754 that has 2, 4 or 8 bytes.
double ieee754_bits_to_double(uint64_t bits, size_t width) {
  if (width == 8) return std::bit_cast<double>(bits);
  if (width == 4) return std::bit_cast<float>(static_cast<uint32_t>(bits));
  const int exponent = static_cast<int>(bits >> 10 & 31);
  const auto fraction = static_cast<double>(bits & 1023);
  const double size = exponent == 0    ? std::ldexp(fraction, -24)
                      : exponent == 31 ? HUGE_VAL
                                       : std::ldexp(fraction + 1024, exponent - 25);
  return (bits & 0x8000) != 0 ? -size : size;
}

// The first fault drops the rest of the input, which ends every loop.
class CborParser {
 public:
  explicit CborParser(std::string_view bytes) : in_(bytes) {}

  Result<json::Parsed> parse() {
    read_value();
    need(in_.ok() && in_.at_end());
    if (!fault_.empty()) return Error{ErrorCode::kInvalidArgument, std::string(fault_)};
    return builder_.finish();
  }

 private:
  enum class Major : uint8_t { kUnsigned, kNegative, kBytes, kText, kArray, kMap, kTag, kSimple };
  struct Head {
    Major major = Major::kUnsigned;
    size_t width = 0;  // The bytes of the argument behind the first byte.
    uint64_t argument = 0;
  };

  bool need(bool condition, std::string_view fault = "ERR the CBOR is malformed, or has a value that JSON lacks") {
    if (!condition && fault_.empty()) fault_ = fault;
    if (!condition) in_.fail();
    return in_.ok();
  }

  // RedisJSON writes no item of indefinite length.
  Head read_head() {
    const unsigned first = in_.u8(), low = first % 32;
    Head head{static_cast<Major>(first / 32), 0, low};
    if (low < 24 || !need(low < 28)) return head;
    head.width = size_t{1} << (low - 24);
    head.argument = 0;
    for (const char byte : in_.raw(head.width)) head.argument = head.argument << 8 | static_cast<uint8_t>(byte);
    return head;
  }

  std::string_view text_of(const Head& head) {
    const std::string_view text = in_.raw(head.argument);
    const bool ascii = std::ranges::all_of(text, [](char byte) { return (byte & 0x80) == 0; });
    need(head.major == Major::kText && (ascii || json::is_utf8(text)));
    return text;
  }

  void read_value() {
    const Head head = read_head();
    if (!in_.ok()) return;
    switch (head.major) {
      case Major::kUnsigned: builder_.whole(head.argument); break;
      case Major::kNegative:
        if (need(head.argument <= INT64_MAX)) builder_.whole(-1 - json::Whole{head.argument});
        break;
      case Major::kBytes: need(false); break;
      case Major::kText: builder_.string(text_of(head)); break;
      case Major::kArray: read_items(json::Kind::kArray, head.argument); break;
      case Major::kMap: read_items(json::Kind::kObject, head.argument); break;
      case Major::kTag: read_typed_array(head.argument); break;
      case Major::kSimple: add_simple(head); break;
    }
    check_size();
  }

  bool check_size() { return need(builder_.size() <= json::kDocumentBytesMax, json::kTooLarge); }

  void read_items(json::Kind container, uint64_t count) {
    if (!need(builder_.begin_container(container), json::kTooDeep)) return;
    for (; count > 0 && in_.ok(); --count) {
      if (container == json::Kind::kObject) builder_.add_member_name(text_of(read_head()));
      read_value();
    }
    if (in_.ok()) builder_.end_container();
  }

  void add_simple(const Head& head) {
    constexpr uint64_t kFalse = 20, kTrue = 21, kNull = 22;
    if (head.width >= 2) return add_float(ieee754_bits_to_double(head.argument, head.width));
    if (!need(head.width == 0 && head.argument >= kFalse && head.argument <= kNull)) return;
    head.argument == kNull ? builder_.null() : builder_.boolean(head.argument == kTrue);
  }

  // JSON has no infinity and no NaN. RedisJSON reads them as null.
  void add_float(double number) { std::isfinite(number) ? builder_.real(number) : builder_.null(); }

  void read_typed_array(uint64_t tag) {
    const auto* array = std::ranges::find(kTypedArrays, tag, &TypedArray::tag);
    const Head head = read_head();
    const std::string_view bytes = in_.raw(head.argument);
    if (!need(array != kTypedArrays.end() && head.major == Major::kBytes && bytes.size() % array->width == 0) ||
        !need(builder_.begin_container(json::Kind::kArray), json::kTooDeep))
      return;
    for (size_t at = 0; at < bytes.size() && check_size(); at += array->width) {
      uint64_t bits = 0;
      bytes.copy(reinterpret_cast<char*>(&bits), array->width, at);
      const size_t unused_bits = 64 - 8 * array->width;
      switch (array->kind) {
        case CborNumber::kUnsigned: builder_.whole(bits); break;
        case CborNumber::kSigned: builder_.whole(static_cast<int64_t>(bits << unused_bits) >> unused_bits); break;
        case CborNumber::kFloat: add_float(ieee754_bits_to_double(bits, array->width)); break;
        case CborNumber::kBrainFloat: add_float(ieee754_bits_to_double(bits << 16, sizeof(float))); break;
      }
    }
    builder_.end_container();
  }

  Decoder in_;
  json::Builder builder_;
  std::string_view fault_;
};

}  // namespace

Result<json::Parsed> parse_cbor(std::string_view bytes) { return CborParser(bytes).parse(); }

}  // namespace cairn::server::rdb
