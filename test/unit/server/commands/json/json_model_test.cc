// Random JSON commands are compared with a plain tree in memory. Pieces are tiny, and rows often come from disk.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <catch2/catch.hpp>
#include <set>

#include "server/commands/json/editor.h"
#include "server/commands/rows/row_format.h"
#include "test/support/session_harness.h"

namespace cairn::server {
namespace json_model {

struct Tree {
  enum class Type : uint8_t { kNull, kBoolean, kNumber, kString, kArray, kObject };
  Type type = Type::kNull;
  int64_t number = 0;
  std::string text = {};
  std::string name = {};  // The name under which an object holds this value.
  std::vector<Tree> items = {};

  size_t member(const std::string& wanted) const {
    return static_cast<size_t>(std::ranges::find(items, wanted, &Tree::name) - items.begin());
  }
  void become(Tree other) {
    other.name = name;
    *this = std::move(other);
  }
  std::string print() const {
    if (type == Type::kNull) return "null";
    if (type == Type::kBoolean) return number != 0 ? "true" : "false";
    if (type == Type::kNumber) return std::to_string(number);
    if (type == Type::kString) return '"' + text + '"';
    std::string inner;
    for (const Tree& item : items)
      inner += (inner.empty() ? "" : ",") + (type == Type::kObject ? '"' + item.name + "\":" : "") + item.print();
    return type == Type::kArray ? '[' + inner + ']' : '{' + inner + '}';
  }
  // This is the algorithm of RFC 7396.
  void merge(const Tree& patch) {
    if (patch.type != Type::kObject) return become(patch);
    if (type != Type::kObject) become({Type::kObject});
    for (const Tree& change : patch.items) {
      const size_t at = member(change.name);
      if (at == items.size()) items.push_back({.name = change.name});
      items[at].merge(change);
      if (change.type == Type::kNull) items.erase(items.begin() + static_cast<ptrdiff_t>(at));
    }
  }
};
using Type = Tree::Type;
using Location = std::vector<size_t>;

// A step has a text, and tells for each item whether it chooses it.
struct DrawnStep {
  std::string text;
  std::function<bool(const Tree& parent, int64_t index)> chooses;
  bool descends = false;
};

std::string integer_reply(int64_t number) { return fmt::format(":{}\r\n", number); }
const std::string kNil = "$-1\r\n";

class Model {
 public:
  Model(uint64_t seed, uint32_t piece_bytes) : random_(seed) { h_.sink.rows.json_piece_bytes = piece_bytes; }

  void run(size_t commands) {
    for (size_t i = 0; i < commands; ++i) {
      if (const size_t bytes = root_.print().size(); i == 0 || bytes < 30 || bytes > 6000) set_root();
      h_.sink.rows.cold = random_.chance(0.2);
      h_.sink.rows.cool();
      draw_path();
      command();
      h_.sink.rows.cold = false;
      expect({"JSON.GET", "d"}, test::bulk(root_.print()));
      if (i % 8 == 0) check_rows();
    }
  }

 private:
  using Change = std::function<std::string(Tree&)>;

  int64_t small() { return static_cast<int64_t>(random_.below(13)) - 5; }
  std::string name() { return {static_cast<char>('a' + random_.below(6))}; }

  Tree draw_value(int depth) {
    Tree tree{static_cast<Type>(random_.below(depth == 0 ? 4 : 6))};
    if (depth > 2) tree.type = random_.chance(0.5) ? Type::kArray : Type::kObject;
    if (tree.type == Type::kBoolean) tree.number = random_.chance(0.5) ? 1 : 0;
    if (tree.type == Type::kNumber) tree.number = small() * (random_.chance(0.2) ? 1000 : 1);
    if (tree.type == Type::kString) tree.text = name() + std::string(random_.below(random_.chance(0.2) ? 90 : 3), 's');
    for (uint64_t left = tree.type >= Type::kArray ? random_.below(9) : 0; left > 0; --left) {
      Tree item = draw_value(depth - 1);
      item.name = tree.type == Type::kObject ? name() : "";
      if (tree.type == Type::kArray || tree.member(item.name) == tree.items.size()) tree.items.push_back(item);
    }
    return tree;
  }

  DrawnStep draw_step() {
    const int64_t a = small(), b = small(), stride = 1 + static_cast<int64_t>(random_.below(3));
    const auto from_end = [](const Tree& array, int64_t i) { return i < 0 ? i + std::ssize(array.items) : i; };
    const auto item = [](const Tree& parent, int64_t i) -> const Tree& { return parent.items[static_cast<size_t>(i)]; };
    const std::string key = name();
    switch (random_.below(9)) {
      case 0:
      case 1:
        return {fmt::format("[{}]", a),
                [=](const Tree& of, int64_t i) { return of.type == Type::kArray && i == from_end(of, a); }};
      case 2:
        return {fmt::format("[{}:{}:{}]", a, b, stride), [=](const Tree& of, int64_t i) {
                  const int64_t first = std::max<int64_t>(from_end(of, a), 0);
                  return of.type == Type::kArray && i >= first && i < from_end(of, b) && (i - first) % stride == 0;
                }};
      case 3:
        return {fmt::format("[?(@ >= {} || @.{})]", a, key), [=](const Tree& of, int64_t i) {
                  const Tree& it = item(of, i);
                  return (it.type == Type::kNumber && it.number >= a) || it.member(key) < it.items.size();
                }};
      case 4:
      case 5:
      case 6: return {"[*]", [](const Tree& /*of*/, int64_t /*i*/) { return true; }};
      default: return {"['" + key + "']", [=](const Tree& of, int64_t i) { return item(of, i).name == key; }};
    }
  }

  void find(const Tree& tree, std::span<const DrawnStep> steps, Location& here) {
    if (steps.empty()) return matches_.push_back(here);
    for (const bool deeper : {false, true}) {
      for (size_t i = 0; i < tree.items.size() && (!deeper || steps[0].descends); ++i) {
        here.push_back(i);
        if (deeper || steps[0].chooses(tree, static_cast<int64_t>(i)))
          find(tree.items[i], steps.subspan(deeper ? 0 : 1), here);
        here.pop_back();
      }
    }
  }

  // Most paths name something.
  void draw_path() {
    do {
      std::vector<DrawnStep> steps;
      path_ = "$";
      for (uint64_t left = random_.chance(0.1) ? 0 : random_.between(1, 3); left > 0; --left) {
        steps.push_back(draw_step());
        steps.back().descends = random_.chance(0.2);
        path_ += (steps.back().descends ? ".." : "") + steps.back().text;
      }
      matches_.clear();
      Location here;
      find(root_, steps, here);
    } while (matches_.empty() && random_.chance(0.9));
  }

  Tree& at(const Location& location) {
    Tree* tree = &root_;
    for (const size_t index : location) tree = &tree->items[index];
    return *tree;
  }

  // Returns the distinct matches that pass and lie in no other one, from the last to the first.
  std::vector<Location> outermost(const std::function<bool(const Tree&)>& passes = {}) {
    std::vector<Location> kept;
    for (const Location& one : std::set(matches_.begin(), matches_.end())) {
      const auto holds = [&](const Location& outer) { return std::ranges::mismatch(outer, one).in1 == outer.end(); };
      if ((!passes || passes(at(one))) && std::ranges::none_of(kept, holds)) kept.push_back(one);
    }
    return {kept.rbegin(), kept.rend()};
  }

  // Each answer sees the document as it was. Each value changes once.
  std::vector<std::string> change_each(Type type, const Change& change) {
    std::vector<std::string> answers;
    for (const Location& location : matches_) {
      Tree copy = at(location);
      answers.push_back(copy.type == type ? change(copy) : kNil);
    }
    for (const Location& location : std::set<Location, std::greater<>>(matches_.begin(), matches_.end())) {
      if (at(location).type == type) change(at(location));
    }
    return answers;
  }

  void expect(const std::vector<std::string>& words, const std::string& reply) {
    if (words.size() > 2) last_ = fmt::format("{}", fmt::join(words, " "));
    if (const std::string got = h_(words); got != reply) FAIL(last_ << "\n" << got << "the model has\n" << reply);
  }

  void expect_each(std::vector<std::string> words, Type type, const Change& change) {
    words.insert(words.begin() + 1, {"d", path_});
    const std::vector<std::string> answers = change_each(type, change);
    expect(words, fmt::format("*{}\r\n{}", answers.size(), fmt::join(answers, "")));
  }

  void set_root() {
    root_ = draw_value(3);
    expect({"JSON.SET", "d", "$", root_.print()}, "+OK\r\n");
  }

  void assign(bool merges) {
    const Tree value = draw_value(2);
    if (matches_.empty()) return expect({"JSON.SET", "d", path_, value.print(), "XX"}, kNil);
    for (const Location& location : std::set<Location, std::greater<>>(matches_.begin(), matches_.end()))
      merges ? at(location).merge(value) : at(location).become(value);
    expect({merges ? "JSON.MERGE" : "JSON.SET", "d", path_, value.print()}, "+OK\r\n");
  }

  void add_member() {
    if (matches_.empty() || at(matches_[0]).type != Type::kObject) return;
    std::string path = "$";
    Location here;
    for (const size_t index : matches_[0]) {
      const Tree& parent = at(here);
      path += parent.type == Type::kArray ? fmt::format("[{}]", index) : "." + parent.items[index].name;
      here.push_back(index);
    }
    Tree value = draw_value(2);
    value.name = name();
    const bool is_new = at(here).member(value.name) == at(here).items.size();
    if (is_new) at(here).items.push_back(value);
    expect({"JSON.SET", "d", path + "." + value.name, value.print(), "NX"}, is_new ? "+OK\r\n" : kNil);
  }

  void remove() {
    if (path_ == "$") return;
    const std::vector<Location> going = outermost();
    for (const Location& location : going) {
      std::vector<Tree>& items = at({location.begin(), location.end() - 1}).items;
      items.erase(items.begin() + static_cast<ptrdiff_t>(location.back()));
    }
    expect({"JSON.DEL", "d", path_}, integer_reply(std::ssize(going)));
    if (going.empty() || !root_.items.empty()) return;
    REQUIRE(test::rows_of(h_) == 0);
    set_root();
  }

  void clear() {
    const auto cleared =
        outermost([](const Tree& it) { return !it.items.empty() || (it.type == Type::kNumber && it.number != 0); });
    for (const Location& location : cleared) at(location).become({at(location).type});
    expect({"JSON.CLEAR", "d", path_}, integer_reply(std::ssize(cleared)));
  }

  void increment() {
    const int64_t more = small();
    auto answers = change_each(Type::kNumber, [&](Tree& it) { return std::to_string(it.number += more); });
    std::ranges::replace(answers, kNil, std::string("null"));
    expect({"JSON.NUMINCRBY", "d", path_, std::to_string(more)},
           test::bulk(fmt::format("[{}]", fmt::join(answers, ","))));
  }

  void insert(bool at_end) {
    const int64_t index = small() / 2;
    const auto place = [=](const Tree& it) {
      return at_end ? std::ssize(it.items) : index < 0 ? index + std::ssize(it.items) : index;
    };
    const std::vector<Tree> values{draw_value(1), draw_value(2)};
    std::vector<std::string> words{at_end ? "JSON.ARRAPPEND" : "JSON.ARRINSERT", values[0].print(), values[1].print()};
    if (!at_end) words.insert(words.begin() + 1, std::to_string(index));
    const auto misses = [&](const Tree& it) {
      return it.type == Type::kArray && (place(it) < 0 || place(it) > std::ssize(it.items));
    };
    if (!outermost(misses).empty()) {
      words.insert(words.begin() + 1, {"d", path_});
      return expect(words, "-ERR index out of bounds\r\n");
    }
    expect_each(words, Type::kArray, [&](Tree& it) {
      it.items.insert(it.items.begin() + place(it), values.begin(), values.end());
      return integer_reply(std::ssize(it.items));
    });
  }

  void shorten(bool pops) {
    const int64_t start = small(), stop = small();
    const auto within = [](const Tree& it, int64_t i) {
      return std::max<int64_t>(i < 0 ? i + std::ssize(it.items) : i, 0);
    };
    const auto pop = [&](Tree& it) {
      if (it.items.empty()) return kNil;
      const auto item = it.items.begin() + std::min(within(it, start), std::ssize(it.items) - 1);
      std::string reply = test::bulk(item->print());
      it.items.erase(item);
      return reply;
    };
    if (pops) return expect_each({"JSON.ARRPOP", std::to_string(start)}, Type::kArray, pop);
    expect_each({"JSON.ARRTRIM", std::to_string(start), std::to_string(stop)}, Type::kArray, [&](Tree& it) {
      std::vector<Tree> kept;
      for (int64_t i = within(it, start); i <= within(it, stop) && i < std::ssize(it.items); ++i)
        kept.push_back(it.items[static_cast<size_t>(i)]);
      it.items = kept;
      return integer_reply(std::ssize(kept));
    });
  }

  void read() {
    Tree found{Type::kArray};
    for (const Location& location : matches_) found.items.push_back(at(location));
    expect({"JSON.GET", "d", path_}, test::bulk(found.print()));
    const std::string wanted = draw_value(0).print();
    expect_each({"JSON.ARRINDEX", wanted}, Type::kArray, [&](const Tree& it) {
      const auto item = std::ranges::find(it.items, wanted, &Tree::print);
      return integer_reply(item == it.items.end() ? -1 : item - it.items.begin());
    });
    expect_each({"JSON.OBJKEYS"}, Type::kObject, [](const Tree& it) {
      std::string reply = fmt::format("*{}\r\n", it.items.size());
      for (const Tree& item : it.items) reply += test::bulk(item.name);
      return reply;
    });
  }

  void command() {
    const std::string tail(random_.below(40), 't');
    switch (const uint64_t kind = random_.below(13)) {
      case 0:
      case 1: return assign(kind == 1);
      case 2: return add_member();
      case 3: return remove();
      case 4: return clear();
      case 5: return increment();
      case 6:
      case 7: return insert(kind == 7);
      case 8:
      case 9: return shorten(kind == 9);
      case 10:
        return expect_each({"JSON.TOGGLE"}, Type::kBoolean, [](Tree& it) { return integer_reply(it.number ^= 1); });
      case 11:
        return expect_each({"JSON.STRAPPEND", '"' + tail + '"'}, Type::kString,
                           [&](Tree& it) { return integer_reply(std::ssize(it.text += tail)); });
      default: return read();
    }
  }

  // The stored pieces are those that the head counts, and those that the root reaches.
  void check_rows() {
    MetaRow meta;
    uint64_t pieces = 0, bytes = 0;
    for (const auto& [key, value] : h_.sink.rows.rows()) {
      if (sharding::is_meta_row(key)) {
        REQUIRE(decode_meta_row(value, meta));
      } else if (!value.empty()) {
        ++pieces;
        bytes += value.size();
      }
    }
    Decoder in(meta.payload.substr(kCollectionNumbersBytes + 1));
    const json::Head head = json::Head::decode(in.bytes()).value();
    for (; !in.at_end(); ++pieces) {
      in.bytes();
      bytes += in.bytes().size();
    }
    REQUIRE(pieces == meta.count - 1);
    REQUIRE(bytes == head.piece_bytes);
    expect({"JSON.DEBUG", "MEMORY", "d"}, integer_reply(static_cast<int64_t>(bytes + head.root.size())));
  }

  SeededRandom random_;
  test::SessionHarness h_;
  Tree root_;
  std::string path_, last_;
  std::vector<Location> matches_;
};

void compare(uint64_t first_seed, size_t commands) {
  for (const uint32_t piece_bytes : {8U, 24U, 70U, 300U, 4096U})
    Model(first_seed + piece_bytes, piece_bytes).run(commands / 5);
}

}  // namespace json_model

TEST_CASE("random JSON commands equal a model") { json_model::compare(1, 10'000); }
TEST_CASE("200,000 random JSON commands equal a model", "[.json-model]") { json_model::compare(10'000, 200'000); }

}  // namespace cairn::server
