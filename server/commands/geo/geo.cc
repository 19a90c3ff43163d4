// The commands about places. They keep them in sorted sets.
#include <fmt/format.h>
#include <algorithm>

#include "server/commands/arguments.h"
#include "server/commands/geo/geo_commands.h"
#include "server/commands/geo/geometry.h"
#include "server/commands/sorted_set/sorted_set_rows.h"

namespace cairn::server {
namespace {

bool parse_point(Call& call, size_t at, GeoPoint& point) {
  if (!parse_score(call.argv[at], point.longitude) || !parse_score(call.argv[at + 1], point.latitude))
    return call.reject_with_error(kNotAFloat);
  return point.is_valid() || call.reject_with_error(fmt::format("ERR invalid longitude,latitude pair {:f},{:f}",
                                                                point.longitude, point.latitude));
}

bool parse_unit(Call& call, size_t at, double& meters) {
  constexpr std::pair<std::string_view, double> kUnits[] = {{"M", 1}, {"KM", 1000}, {"FT", 0.3048}, {"MI", 1609.34}};
  for (const auto& [word, length] : kUnits) {
    meters = length;
    if (call.is(at, word)) return true;
  }
  return call.reject_with_error("ERR unsupported unit provided. please use M, KM, FT, MI");
}

void write_point(RespWriter& reply, GeoPoint point) {
  reply.array(2);
  write_double(reply, format_float(point.longitude));
  write_double(reply, format_float(point.latitude));
}

void write_distance(RespWriter& reply, double distance) { reply.bulk(fmt::format("{:.4f}", distance)); }

template <class Write>
void reply_for_each_member_position(Call& call, Write write) {
  SortedSet set(call, call.argv[1]);
  if (!set.usable()) return;
  call.reply.array(call.argv.size() - 2);
  for (const std::string_view member : call.argv.subspan(2))
    write(set.score(member).transform(GeoPoint::from_zset_score));
}

enum class GeoForm : uint8_t { kRadius, kRadiusByMember, kSearch };

class GeoSearch {
 public:
  GeoSearch(Call& call, GeoForm form, bool may_store)
      : call_(call),
        asking_(call.ctx),
        form_(form),
        may_store_(may_store),
        at_(form == GeoForm::kSearch && may_store ? 3 : 2),
        set_(call, call.argv[at_ - 1]) {
    if (at_ == 3) target_ = call.argv[1];
  }

  void run() {
    if (!set_.usable() || !parse_fixed_arguments()) return;
    while (at_ < call_.argv.size()) {
      if (!parse_option()) return;
    }
    if (!check_options()) return;
    find();
    if (!order_ && limit_ != 0 && !any_) order_ = End::kLow;
    if (order_)
      std::ranges::stable_sort(
          found_, {}, [&](const Place& place) { return order_ == End::kLow ? place.distance : -place.distance; });
    if (limit_ != 0 && std::ssize(found_) > limit_) found_.resize(static_cast<size_t>(limit_));
    target_ ? store(*target_) : answer();
  }

 private:
  struct Place {
    std::string key;  // in the order of the sorted set
    double distance = 0;
  };

  // Whether the next argument is this word, with this many more behind it. It is consumed then.
  bool take(std::string_view word, size_t more = 0) {
    const bool found = at_ + more < call_.argv.size() && call_.is(at_, word);
    at_ += found;
    return found;
  }

  bool parse_center(bool by_member) {
    by_member_ = by_member;
    if (!by_member) return parse_point(call_, std::exchange(at_, at_ + 2), area_.center);
    const auto score = set_.score(call_.argv[at_++]);
    area_.center = GeoPoint::from_zset_score(score.value_or(0));
    return score || set_.size() == 0 || call_.reject_with_error("ERR could not decode requested zset member");
  }

  bool parse_shape(bool box) {
    box_ = area_.box = box;
    double width = 0, height = 0;
    if (!parse_score(call_.argv[at_++], width))
      return call_.reject_with_error(box ? "ERR need numeric width" : "ERR need numeric radius");
    if (box && !parse_score(call_.argv[at_++], height)) return call_.reject_with_error("ERR need numeric height");
    if (width < 0 || height < 0)
      return call_.reject_with_error(box ? "ERR height or width cannot be negative" : "ERR radius cannot be negative");
    if (!parse_unit(call_, at_++, unit_)) return false;
    area_.half_width = unit_ * (box ? width / 2 : width);
    area_.half_height = unit_ * (box ? height / 2 : width);
    return true;
  }

  bool parse_polygon() {
    constexpr int64_t kVerticesMax = 10'000;
    int64_t count = 0;
    if (!call_.parse_integer_argument(at_++, count, "ERR invalid number of vertices")) return false;
    if (count < 3 || count > std::ssize(call_.argv.subspan(at_)) / 2)
      return call_.reject_with_error("ERR GEOSEARCH BYPOLYGON must have at least 3 vertices");
    if (count > kVerticesMax)
      return call_.reject_with_error(fmt::format("ERR a polygon has {} vertices at most", kVerticesMax));
    std::vector<GeoPoint> vertices;
    for (; count > 0; --count, at_ += 2) {
      if (!parse_point(call_, at_, vertices.emplace_back())) return false;
    }
    area_ = GeoArea::from_polygon(std::move(vertices));
    return true;
  }

  bool parse_fixed_arguments() {
    if (form_ == GeoForm::kSearch) return true;
    if (form_ == GeoForm::kRadius || set_.size() > 0)
      return parse_center(form_ == GeoForm::kRadiusByMember) && parse_shape(false);
    at_ += 3;
    return true;
  }

  bool parse_option() {
    const std::pair<std::string_view, bool*> flags[] = {
        {"WITHDIST", &with_distance_}, {"WITHHASH", &with_score_}, {"WITHCOORD", &with_point_}, {"ANY", &any_}};
    for (const auto& [word, flag] : flags) {
      if (take(word)) return *flag = true;
    }
    if (take("ASC") || take("DESC")) {
      order_ = call_.is(at_ - 1, "ASC") ? End::kLow : End::kHigh;
      return true;
    }
    if (take("COUNT", 1))
      return call_.parse_integer_argument(at_++, limit_) &&
             (limit_ > 0 || call_.reject_with_error("ERR COUNT must be > 0"));
    if (form_ == GeoForm::kSearch) return parse_search_option();
    if (!may_store_ || !(take("STORE", 1) || take("STOREDIST", 1))) return call_.reject_with_error(kSyntaxError);
    store_distance_ = call_.is(at_ - 1, "STOREDIST");
    target_ = call_.argv[at_++];
    return true;
  }

  bool parse_search_option() {
    if (may_store_ && take("STOREDIST")) return store_distance_ = true;
    if (!by_member_ && !box_ && take("BYPOLYGON", 2)) return parse_polygon();
    if (!area_.vertices.empty()) return call_.reject_with_error(kSyntaxError);
    if (by_member_ != false && take("FROMMEMBER", 1)) return parse_center(true);
    if (by_member_ != true && take("FROMLONLAT", 2)) return parse_center(false);
    if (box_ != true && take("BYRADIUS", 2)) return parse_shape(false);
    if (box_ != false && take("BYBOX", 3)) return parse_shape(true);
    return call_.reject_with_error(kSyntaxError);
  }

  bool check_options() {
    const bool search = form_ == GeoForm::kSearch;
    if (target_ && extras() > 0) {
      return call_.reject_with_error(
          fmt::format("ERR {} is not compatible with WITHDIST, WITHHASH and WITHCOORD options",
                      search ? "GEOSEARCHSTORE" : "STORE option in GEORADIUS"));
    }
    if (search && area_.vertices.empty() && (!by_member_ || !box_)) {
      return call_.reject_with_error(fmt::format("ERR exactly one of {} can be specified for {}",
                                                 by_member_ ? "BYRADIUS and BYBOX" : "FROMMEMBER or FROMLONLAT",
                                                 call_.argv[0]));
    }
    return !any_ || limit_ != 0 || call_.reject_with_error("ERR the ANY argument requires COUNT argument");
  }

  size_t extras() const { return size_t{with_distance_} + with_score_ + with_point_; }

  void find() {
    constexpr uint64_t kPlacesAtFirst = 256;
    constexpr size_t kEdgesPerRow = 64;  // Testing this many edges of a polygon costs about as much as reading a row.
    const auto wants_more = [&] { return !any_ || std::ssize(found_) < limit_; };
    for (const auto& [first, end] : area_.covering_score_ranges()) {
      if (!wants_more()) return;
      set_.visit_order_keys(
          {encode_score_member_key(first), encode_score_member_key(end), End::kLow, 0, kPlacesAtFirst},
          [&](std::string_view key) {
            const auto meters =
                area_.meters_from_center_if_inside(GeoPoint::from_zset_score(decode_score_from_key(key)));
            if (!area_.vertices.empty() && !call_.spend(WorkBudget::kRow * (area_.vertices.size() / kEdgesPerRow)))
              return false;
            if (!meters) return true;
            found_.push_back({std::string(key), *meters / unit_});
            return call_.spend(WorkBudget::kRow) && call_.reserve_memory(key.size()) && wants_more();
          });
    }
  }

  void answer() {
    call_.reply.array(found_.size());
    for (const Place& place : found_) {
      if (extras() > 0) call_.reply.array(1 + extras());
      if (!call_.reply_bulk(member_of(place.key))) return;
      if (with_distance_) write_distance(call_.reply, place.distance);
      if (with_score_) call_.reply.integer(static_cast<int64_t>(decode_score_from_key(place.key)));
      if (with_point_) write_point(call_.reply, GeoPoint::from_zset_score(decode_score_from_key(place.key)));
    }
  }

  void store(std::string_view target) {
    std::vector<std::string> keys;
    keys.reserve(found_.size());
    for (Place& place : found_)
      keys.push_back(store_distance_ ? encode_score_member_key(place.distance, member_of(place.key))
                                     : std::move(place.key));
    store_sorted_set_and_reply(call_, target, keys, form_ == GeoForm::kSearch ? "geosearchstore" : "georadiusstore");
  }

  Call& call_;
  const Asking asking_;
  const GeoForm form_;
  const bool may_store_;
  size_t at_;  // the next argument
  SortedSet set_;
  GeoArea area_;
  double unit_ = 1;
  std::optional<bool> by_member_, box_;
  std::optional<End> order_;
  int64_t limit_ = 0;
  bool any_ = false, with_distance_ = false, with_score_ = false, with_point_ = false, store_distance_ = false;
  std::optional<std::string_view> target_;
  std::vector<Place> found_;
};

}  // namespace

void run_geoadd(Call& call) {
  AddOptions options;
  size_t at = 2;
  for (; call.is(at, "NX") || call.is(at, "XX") || call.is(at, "CH"); ++at) {
    options.only_new |= call.is(at, "NX");
    options.only_old |= call.is(at, "XX");
    options.count_changed |= call.is(at, "CH");
  }
  const size_t left = call.argv.size() - at;
  if (left == 0 || left % 3 != 0 || (options.only_new && options.only_old)) return call.reply.error(kSyntaxError);
  std::vector<std::pair<double, std::string_view>> members;
  for (GeoPoint point; at < call.argv.size(); at += 3) {
    if (!parse_point(call, at, point)) return;
    members.emplace_back(point.to_zset_score(), call.argv[at + 2]);
  }
  add_scored_members_and_reply(call, options, members);
}

void run_geopos(Call& call) {
  reply_for_each_member_position(
      call, [&](std::optional<GeoPoint> point) { point ? write_point(call.reply, *point) : call.reply.null_array(); });
}

void run_geohash(Call& call) {
  reply_for_each_member_position(
      call, [&](std::optional<GeoPoint> point) { point ? call.reply.bulk(point->geohash()) : call.reply.null(); });
}

void run_geodist(Call& call) {
  double unit = 1;
  if (call.argv.size() > 5) return call.reply.error(kSyntaxError);
  if (call.argv.size() == 5 && !parse_unit(call, 4, unit)) return;
  SortedSet set(call, call.argv[1]);
  if (!set.usable()) return;
  const auto from = set.score(call.argv[2]), to = set.score(call.argv[3]);
  if (!from || !to) return call.reply.null();
  write_distance(call.reply, GeoPoint::from_zset_score(*from).meters_to(GeoPoint::from_zset_score(*to)) / unit);
}

void run_georadius(Call& call) { GeoSearch(call, GeoForm::kRadius, true).run(); }
void run_georadius_ro(Call& call) { GeoSearch(call, GeoForm::kRadius, false).run(); }
void run_georadiusbymember(Call& call) { GeoSearch(call, GeoForm::kRadiusByMember, true).run(); }
void run_georadiusbymember_ro(Call& call) { GeoSearch(call, GeoForm::kRadiusByMember, false).run(); }
void run_geosearch(Call& call) { GeoSearch(call, GeoForm::kSearch, false).run(); }
void run_geosearchstore(Call& call) { GeoSearch(call, GeoForm::kSearch, true).run(); }

}  // namespace cairn::server
