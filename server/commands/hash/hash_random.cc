// HRANDFIELD, which picks fields of a hash uniformly at random.
#include <bit>
#include <limits>
#include <string>
#include <unordered_set>
#include <vector>

#include "base/codec.h"
#include "server/commands/arguments.h"
#include "server/commands/hash/hash_commands.h"
#include "server/commands/hash/hash_elements.h"
#include "server/commands/hash/hash_fields.h"
#include "storage/rows/row_page.h"

namespace cairn::server {
namespace {

constexpr uint64_t kPicksMax = 1u << 20;  // The limit on the count when fields may repeat.
constexpr std::string_view kOutOfRange = "ERR value is out of range";

// Fields are drawn one by one if that is less work than looking at all of them.
constexpr uint64_t kDrawnMax = 4000;
constexpr uint64_t kFieldsPerDraw = 32;

// ---- drawing one field of an exploded hash ----

// This is rejection sampling. The rows are sorted by hash32 of the name, and the hash space is divided into intervals
// (stretches) of 8 to 16 fields on average. A draw picks an interval and an index below kPlaces, and is repeated if no
// field has that index. So all fields are equally likely, unless an interval has more than kPlaces, which practically
// never happens.
constexpr uint64_t kFieldsPerStretch = 8;
constexpr uint64_t kPlaces = 48;
constexpr int kDrawsMax = 500;  // names may be chosen so that nearly all stretches are empty
constexpr int kMissesMax = 4;   // The missing rows of this many draws are fetched together.

class Drawer {
 public:
  Drawer(EvalContext& ctx, KeyAccess& key) : ctx_(ctx), prefix_(key.rows_prefix()) {
    const uint64_t stretches = std::bit_floor(std::max<uint64_t>(key.meta().count / kFieldsPerStretch, 1));
    width_ = std::max<uint64_t>((uint64_t{1} << 32) / stretches, 1);
    if (stretches == 1) places_ = std::max<uint64_t>(key.meta().count, 1);
  }

  // Sets `name` to the name of a random field.
  Answered draw(std::string& name) {
    int misses = 0;
    for (int i = 0; i < kDrawsMax && misses < kMissesMax; ++i) {
      const uint64_t first = (ctx_.rows.random() >> 32) / width_ * width_;
      const uint64_t place = ctx_.rows.random() % places_;
      const State state = look(first, first + width_, place, name);
      if (state == State::kMissing) ++misses;
      if (state == State::kFound) return misses == 0 ? Answered() : EvalStatus::kNeedsRows;
    }
    if (misses > 0) return EvalStatus::kNeedsRows;
    // Fall back to the first field after a random position, wrapping around at the end.
    constexpr uint64_t kEnd = uint64_t{1} << 32;
    State state = look(ctx_.rows.random() >> 32, kEnd, 0, name);
    if (state == State::kNone) state = look(0, kEnd, 0, name);
    if (state == State::kMissing) return EvalStatus::kNeedsRows;
    return state == State::kFound ? Answered() : fail(ctx_, kCorruptRow);
  }

 private:
  enum class State : uint8_t { kFound, kNone, kMissing };

  // Finds the name with the index `place` among the fields whose hash is in [first, end).
  State look(uint64_t first, uint64_t end, uint64_t place, std::string& name) {
    storage::RowPage page;
    page.prefix = prefix_;
    page.start_after = prefix_;
    put_big_u32(page.start_after, static_cast<uint32_t>(first));
    page.start_included = true;
    page.rows_max = place + 1;
    page.value_bytes_max = 0;
    std::optional<State> state;
    const auto see = [&](std::string_view row_key, std::string_view) {
      const std::string_view rest = row_key.substr(prefix_.size());
      if (rest.size() < 4 || get_big_u32(rest.data()) >= end) {
        state = State::kNone;
      } else if (place-- == 0) {
        name = rest.substr(4);
        state = State::kFound;
      }
      return !state;
    };
    // A page shows fewer rows than it has where deletions are pending.
    for (RowView::PageEnd reached;; page.rows_max *= 2) {
      if (ctx_.rows.page(page, std::ref(see), reached) == RowState::kNeedsRows) return State::kMissing;
      if (state || reached.complete) return state.value_or(State::kNone);
      page.start_after = std::exchange(reached, {}).reached;
      page.start_included = false;
    }
  }

  EvalContext& ctx_;
  const std::string prefix_;
  uint64_t width_;  // The width of one interval of the hash space.
  uint64_t places_ = kPlaces;
};

// ---- which fields ----

using Names = std::vector<std::string>;

// Fills `names` with `wanted` random field names. With `repeats`, a name may occur several times.
Answered draw_random_field_names(EvalContext& ctx, KeyAccess& key, uint64_t wanted, bool repeats, Names& names) {
  Drawer drawer(ctx, key);
  std::unordered_set<std::string> known;
  bool needs_rows = false;
  for (uint64_t missed = 0; names.size() + missed < wanted;) {
    std::string name;
    const Answered answered = drawer.draw(name);
    if (answered == EvalStatus::kDone) return answered;
    if (answered) {
      needs_rows = true;
      ++missed;
    } else if (repeats || known.insert(name).second) {
      names.push_back(std::move(name));
    }
  }
  if (needs_rows) return EvalStatus::kNeedsRows;
  return std::nullopt;
}

// Returns the indexes of randomly chosen fields, in the order of the reply.
std::vector<uint64_t> pick_random_field_indexes(RowView& rows, uint64_t fields, uint64_t wanted, bool repeats) {
  std::vector<uint64_t> places(repeats ? wanted : fields);
  if (repeats) {
    for (uint64_t& place : places) place = rows.random() % fields;
    return places;
  }
  // The first steps of a Fisher-Yates shuffle.
  for (uint64_t i = 0; i < fields; ++i) places[i] = i;
  if (wanted >= fields) return places;
  for (uint64_t i = 0; i < wanted; ++i) std::swap(places[i], places[i + rows.random() % (fields - i)]);
  places.resize(wanted);
  return places;
}

// Fills `names` with the names of the fields at the indexes `indexes`.
Answered read_field_names_at_indexes(EvalContext& ctx, KeyAccess& key, const std::vector<uint64_t>& indexes,
                                     Names& names) {
  std::vector<std::pair<uint64_t, uint64_t>> order;  // place, position in the reply
  for (uint64_t i = 0; i < indexes.size(); ++i) order.emplace_back(indexes[i], i);
  std::sort(order.begin(), order.end());
  names.resize(indexes.size());
  uint64_t place = 0;
  auto next = order.begin();
  HashRows hash(key);
  const auto begin = [&](size_t) {
    place = 0;
    next = order.begin();
  };
  return visit_elements(ctx, hash, Values::kSkip, begin, [&](std::string_view name, std::string_view) {
    for (; next != order.end() && next->first == place; ++next) names[next->second] = name;
    ++place;
  });
}

// ---- the reply ----

struct Picked {
  std::string_view name;
  std::optional<ElementValue> value;
};

// RESP3 pairs name and value in arrays of their own; RESP2 has one flat array.
EvalStatus reply_with_picked_fields(EvalContext& ctx, const KeyAccess& key, const std::vector<Picked>& picked,
                                    bool values) {
  RespWriter& reply = ctx.reply;
  const bool nested = values && reply.proto() == 3;
  uint64_t bytes = 0;
  for (const Picked& field : picked) bytes += field.name.size() + (values ? field.value->size() : 0);
  if (!reply.has_room(bytes)) return refuse_long_reply(ctx);
  const size_t start = reply.size();
  bool needs_rows = false;
  reply.array(picked.size() * (values && !nested ? 2 : 1));
  for (const Picked& field : picked) {
    if (nested) reply.array(2);
    reply.bulk(field.name);
    if (!values) continue;
    std::string_view text;
    const Answered answered = element_text(ctx, key.key_prefix(), key.meta().version, *field.value, text);
    if (answered == EvalStatus::kDone) {
      reply.rollback(start);
      return fail(ctx, kCorruptRow);
    }
    needs_rows = needs_rows || answered.has_value();
    reply.bulk(text);
  }
  if (needs_rows) return EvalStatus::kNeedsRows;
  return reply.has_room(0) ? EvalStatus::kDone : refuse_long_reply(ctx, start);
}

EvalStatus answer_fields_by_name(EvalContext& ctx, KeyAccess& key, const Names& names, bool values) {
  std::vector<Picked> picked;
  picked.reserve(names.size());
  bool needs_rows = false;
  for (const std::string& name : names) {
    picked.push_back({name, std::nullopt});
    if (!values) continue;
    const Answered answered = find_element(ctx, key, name, picked.back().value);
    if (answered == EvalStatus::kDone) return *answered;
    needs_rows = needs_rows || answered.has_value();
    if (!answered && !picked.back().value) return fail(ctx, kCorruptRow);
  }
  if (needs_rows) return EvalStatus::kNeedsRows;
  return reply_with_picked_fields(ctx, key, picked, values);
}

EvalStatus answer_random_fields_from_rows(EvalContext& ctx, KeyAccess& key, uint64_t wanted, bool repeats,
                                          bool values) {
  const uint64_t fields = key.meta().count;
  Names names;
  const bool draws = wanted <= kDrawnMax && wanted * kFieldsPerDraw < fields;
  const Answered answered = draws ? draw_random_field_names(ctx, key, wanted, repeats, names)
                                  : read_field_names_at_indexes(
                                        ctx, key, pick_random_field_indexes(ctx.rows, fields, wanted, repeats), names);
  return answered ? *answered : answer_fields_by_name(ctx, key, names, values);
}

EvalStatus answer_random_inline_fields(EvalContext& ctx, const KeyAccess& key, const std::vector<HashField>& fields,
                                       uint64_t wanted, bool repeats, bool values) {
  std::vector<Picked> picked;
  for (const uint64_t place : pick_random_field_indexes(ctx.rows, fields.size(), wanted, repeats)) {
    picked.push_back({fields[place].name, std::nullopt});
    picked.back().value.emplace().whole = fields[place].value;
  }
  return reply_with_picked_fields(ctx, key, picked, values);
}

// Returns false after answering an error.
bool parse_hrandfield_options(EvalContext& ctx, Argv argv, int64_t& count, bool& values) {
  constexpr int64_t kMax = std::numeric_limits<int64_t>::max();
  if (argv.size() == 2) return true;
  if (!read_integer(ctx, argv[2], count)) return false;
  values = argv.size() == 4;
  std::string_view error;
  if (count < -kMax) {
    error = "ERR value is out of range, value must between -9223372036854775807 and 9223372036854775807";
  } else if (argv.size() > 4 || (values && !equals_ignoring_case(argv[3], "WITHVALUES"))) {
    error = kSyntaxError;
  } else if (values && (count < -kMax / 2 || count > kMax / 2)) {
    error = kOutOfRange;
  }
  if (!error.empty()) ctx.reply.error(error);
  return error.empty();
}

}  // namespace

EvalStatus evaluate_hrandfield(EvalContext& ctx, Argv argv) {
  int64_t count = 1;
  bool values = false;
  if (!parse_hrandfield_options(ctx, argv, count, values)) return EvalStatus::kDone;
  KeyAccess key(ctx, argv[1], ctx.slot);
  if (const Answered answered = load_hash(ctx, key)) return *answered;
  std::vector<HashField> fields;
  if (!key.exploded() && !decode_fields(key.meta().payload, fields)) return fail(ctx, kCorruptRow);
  const uint64_t known = key.exploded() ? key.meta().count : fields.size();
  if (argv.size() == 2) {
    if (known == 0) return answer(ctx, std::nullopt);
    if (!key.exploded()) return answer(ctx, fields[ctx.rows.random() % known].name);
    std::string name;
    if (const Answered answered = Drawer(ctx, key).draw(name)) return *answered;
    return answer(ctx, std::string_view(name));
  }
  const bool repeats = count < 0;
  const uint64_t wanted = repeats ? 0 - static_cast<uint64_t>(count) : static_cast<uint64_t>(count);
  if (known == 0 || wanted == 0) {
    ctx.reply.array(0);
    return EvalStatus::kDone;
  }
  if (repeats && wanted > kPicksMax) return fail(ctx, kOutOfRange);
  if (key.exploded()) return answer_random_fields_from_rows(ctx, key, wanted, repeats, values);
  return answer_random_inline_fields(ctx, key, fields, wanted, repeats, values);
}

}  // namespace cairn::server
