// Encodes and decodes a struct by one list of its fields: `void fields(auto& io, T& t) { io(t.a, t.b); }` in its
// namespace. Numbers, ids, enums and flags are varints, and strings and views are bytes. Lists, maps and optionals are
// a count and their items. FieldWriter explains the other things that a list can say.
//
// The same list runs with a FieldWriter and with a FieldReader. A writer gets const values, so a list assigns to a
// field only `if (io.kReads)`.
#pragma once

#include <array>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "base/codec.h"

namespace cairn {

// A number, enum or flag that takes as many bytes as its type, in little-endian order.
template <class T>
struct FixedField {
  T& value;
};
template <class T>
FixedField<T> as_fixed(T& value) {
  return {value};
}

// An optional whose presence follows from something else. An empty one is written as its default value.
template <class T>
struct PresentField {
  std::optional<T>& value;
};
template <class T>
PresentField<T> as_present(std::optional<T>& value) {
  return {value};
}

// Flags that are the bits of one number, from the lowest. That is a uint8_t, or a uint64_t for a varint.
template <class Word, size_t kCount>
struct BitsField {
  std::array<bool*, kCount> flags;
};
template <class Word>
auto as_bits(auto&... flags) {
  return BitsField<Word, sizeof...(flags)>{{&flags...}};
}

class FieldWriter {
 public:
  static constexpr bool kReads = false;
  std::string out;
  void operator()(const auto&... values) { (put(values), ...); }
  void added_later(const auto&... values) { (put(values), ...); }

  // A fixed value, such as the kind of a frame. The reader refuses any other.
  void constant(auto value) { put_fixed(out, value); }
  // The reader refuses the input unless the condition holds.
  void require(bool /*condition*/) {}
  // Returns whether optional last fields follow. The writer is told, and the reader sees whether bytes are left.
  bool continues(bool is_written) { return is_written; }
  // The same for fields that stand behind a byte of their own, which must differ from whatever else can come there.
  bool marked(uint8_t mark, bool is_written) {
    if (is_written) put_u8(out, mark);
    return is_written;
  }
  // A list or map of which the reader takes at most so many items.
  void at_most(uint64_t /*items_max*/, const auto& items) { put(items); }
  // A list whose items have the fields that `each` names.
  void list(auto& items, const auto& each) {
    put(items.size());
    until_end(items, each);
  }
  // A list or map without a count, which takes all remaining bytes.
  void until_end(auto& items, const auto& each) {
    for (auto& item : items) each(item);
  }
  void until_end(const auto& items) {
    for (const auto& item : items) put(item);
  }
  void rest(const std::string& text) { out += text; }  // A string without a length, likewise.
  void ignore_rest() {}                                // The reader skips what a later version has appended.

 private:
  void put(const std::string& text) { put_bytes(out, text); }
  void put(std::string_view text) { put_bytes(out, text); }
  template <class T>
  void put(const FixedField<T>& field) {
    put_fixed(out, field.value);
  }
  template <class T>
  void put(const PresentField<T>& field) {
    field.value ? put(*field.value) : put(T());
  }
  template <class Word, size_t kCount>
  void put(const BitsField<Word, kCount>& field) {
    uint64_t bits = 0;
    for (size_t bit = 0; bit < kCount; ++bit) bits |= uint64_t{*field.flags[bit]} << bit;
    sizeof(Word) == 1 ? put_u8(out, static_cast<uint8_t>(bits)) : put_varint(out, bits);
  }
  template <class First, class Second>
  void put(const std::pair<First, Second>& pair) {
    (*this)(pair.first, pair.second);
  }
  template <class Tag>
  void put(const Number<Tag>& id) {
    put_varint(out, id.value);
  }
  template <class T>
  void put(const std::optional<T>& value) {
    put(value.has_value());
    if (value) put(*value);
  }
  template <class T>
  void put(const std::vector<T>& items) {
    put(items.size());
    for (const T& item : items) put(item);
  }
  template <class Key, class T>
  void put(const std::map<Key, T>& items) {
    put(items.size());
    for (const auto& [key, item] : items) (*this)(key, item);
  }
  template <class T>
  void put(const T& value) {
    if constexpr (std::is_class_v<T>) {
      fields(*this, const_cast<T&>(value));
    } else {
      put_varint(out, static_cast<uint64_t>(value));
    }
  }
};

class FieldReader {
 public:
  static constexpr bool kReads = true;
  Decoder in;
  void operator()(auto&&... values) { (take(values), ...); }
  // For the last fields of the outermost struct. They keep their defaults if an earlier version has written the bytes.
  void added_later(auto&... values) {
    if (!in.at_end()) (take(values), ...);
  }

  void constant(auto value) { require(in.fixed<decltype(value)>() == value); }
  void require(bool condition) {
    if (!condition) in.fail();
  }
  bool continues(bool /*is_written*/) const { return !in.at_end(); }
  bool marked(uint8_t mark, bool /*is_written*/) {
    return in.rest().starts_with(static_cast<char>(mark)) && in.u8() == mark;
  }
  void at_most(uint64_t items_max, auto& items) {
    uint64_t left = in.varint();
    for (require(left <= items_max); left > 0 && in.ok(); --left) take_item(items);
  }
  void list(auto& items, const auto& each) {
    for (uint64_t left = in.varint(); left > 0 && in.ok(); --left) each(items.emplace_back());
  }
  void until_end(auto& items, const auto& each) {
    while (!in.at_end()) each(items.emplace_back());
  }
  void until_end(auto& items) {
    while (!in.at_end()) take_item(items);
  }
  void rest(std::string& text) { text = in.raw(in.remaining()); }
  void ignore_rest() { in.raw(in.remaining()); }

 private:
  void take(std::string& text) { text = in.bytes(); }
  void take(std::string_view& text) { text = in.bytes(); }  // It points into the input.
  void take(FixedField<bool>& field) { field.value = in.u8() != 0; }
  template <class T>
  void take(FixedField<T>& field) {
    field.value = in.fixed<T>();
  }
  template <class T>
  void take(PresentField<T>& field) {
    take(field.value.emplace(T()));
  }
  template <class Word, size_t kCount>
  void take(BitsField<Word, kCount>& field) {
    const uint64_t bits = sizeof(Word) == 1 ? in.u8() : in.varint();
    for (size_t bit = 0; bit < kCount; ++bit) *field.flags[bit] = (bits >> bit & 1) != 0;
  }
  template <class First, class Second>
  void take(std::pair<First, Second>& pair) {
    (*this)(pair.first, pair.second);
  }
  template <class Tag>
  void take(Number<Tag>& id) {
    id = in.number<Tag>();
  }
  template <class T>
  void take(std::optional<T>& value) {
    if (in.varint() != 0) take(value.emplace(T()));
  }
  template <class T>
  void take(std::vector<T>& items) {
    at_most(UINT64_MAX, items);
  }
  template <class Key, class T>
  void take(std::map<Key, T>& items) {
    at_most(UINT64_MAX, items);
  }
  template <class T>
  void take_item(std::vector<T>& items) {
    take(items.emplace_back());
  }
  template <class Key, class T>
  void take_item(std::map<Key, T>& items) {
    Key key;
    take(key);
    take(items[key]);
  }
  template <class T>
  void take(T& value) {
    if constexpr (std::is_class_v<T>) {
      fields(*this, value);
    } else {
      value = static_cast<T>(in.varint());
    }
  }
};

std::string to_bytes(const auto&... values) {
  FieldWriter writer;
  writer(values...);
  return std::move(writer.out);
}

// Returns nullopt if the input is truncated or refused, or has bytes that the list does not take.
template <class T>
std::optional<T> from_bytes(std::string_view bytes) {
  FieldReader reader{Decoder(bytes)};
  T value;
  reader(value);
  return reader.in.ok() && reader.in.at_end() ? std::optional(std::move(value)) : std::nullopt;
}

template <class T>
std::string encode_fields(uint8_t format, const T& value) {
  return to_bytes(format, value);
}

// Returns nullopt if the format differs or the input is truncated. Ignores trailing bytes, which newer versions may
// add.
template <class T>
std::optional<T> decode_fields(uint8_t format, std::string_view bytes) {
  FieldReader reader{Decoder(bytes)};
  T value;
  if (reader.in.varint() != format) return std::nullopt;
  reader(value);
  return reader.in.ok() ? std::optional(std::move(value)) : std::nullopt;
}

}  // namespace cairn
