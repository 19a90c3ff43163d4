#include "server/commands/geo/geometry.h"

#include <algorithm>
#include <cmath>
#include <numbers>

namespace cairn::server {
namespace {
constexpr int kBits = 26;
constexpr double kEarthRadius = 6372797.560856;
constexpr double kHalfEquator = 20037726.37;
constexpr double kRadiansPerDegree = std::numbers::pi / 180;

// A coordinate from -limit to limit, cut into 2^bits cells.
struct Axis {
  double limit;

  uint32_t cell(double degrees, int bits) const {
    return static_cast<uint32_t>((degrees + limit) / (2 * limit) * (1u << bits));
  }
  double edge(double cell, int bits) const { return -limit + cell / (1u << bits) * (2 * limit); }
  double middle(uint32_t cell) const { return std::min((edge(cell, kBits) + edge(cell + 1.0, kBits)) / 2, limit); }
};
constexpr Axis kLongitude{180}, kLatitude{85.05112878};  // as far as the Web Mercator map goes

// Runs of 1, 2, 4, 8, 16 and 32 set bits.
constexpr uint64_t alternating(int run) { return ~uint64_t{0} / ((uint64_t{1} << run) + 1); }

uint64_t spread_to_even_bits(uint64_t bits) {
  for (int run = 16; run > 0; run /= 2) bits = (bits | bits << run) & alternating(run);
  return bits;
}

uint32_t gather_even_bits(uint64_t bits) {
#pragma GCC unroll 5
  for (int step = 0; step < 5; ++step) {
    bits &= alternating(1 << step);
    bits |= bits >> (1 << step);
  }
  return static_cast<uint32_t>(bits);
}

uint64_t interleave_geohash_bits(uint32_t column, uint32_t row) {
  return spread_to_even_bits(column) << 1 | spread_to_even_bits(row);
}

double latitude_distance_meters(GeoPoint a, GeoPoint b) {
  return kEarthRadius * std::fabs(b.latitude * kRadiansPerDegree - a.latitude * kRadiansPerDegree);
}

// The extent of a search area along one axis.
struct Extent {
  Axis axis;
  double center, reach;

  uint32_t neighbour(int step, int bits) const {
    const uint32_t own = axis.cell(center, bits);
    return step == 0 ? own : (own + static_cast<uint32_t>(step)) % (1u << bits);
  }
  bool within_neighbours(int bits) const {
    return axis.edge(neighbour(-1, bits), bits) <= center - reach &&
           axis.edge(neighbour(1, bits) + 1, bits) >= center + reach;
  }
  bool needs(int step, int bits) const {
    if (step == 0 || bits < 2) return true;
    const uint32_t own = axis.cell(center, bits);
    return step < 0 ? axis.edge(own, bits) >= center - reach : axis.edge(own + 1, bits) <= center + reach;
  }
};

// Cells are at least about as wide as the radius. They narrow towards the poles.
int geohash_bits_for_radius(double radius, double latitude) {
  int bits = -1 - (std::fabs(latitude) > 66) - (std::fabs(latitude) > 80);
  for (; radius < kHalfEquator && bits < kBits; ++bits) radius *= 2;
  return std::max(bits, 1);
}

// A point is inside if a ray from it to the east crosses an odd number of edges.
bool polygon_contains(const std::vector<GeoPoint>& vertices, GeoPoint point) {
  bool inside = false;
  GeoPoint from = vertices.back();
  for (const GeoPoint to : vertices) {
    if ((from.latitude > point.latitude) != (to.latitude > point.latitude)) {
      const double share = (point.latitude - to.latitude) / (from.latitude - to.latitude);
      inside ^= point.longitude < to.longitude + share * (from.longitude - to.longitude);
    }
    from = to;
  }
  return inside;
}

// Returns the smallest cells of which three by three cover the vertices.
std::vector<std::pair<double, double>> polygon_score_ranges(const std::vector<GeoPoint>& vertices) {
  const auto [west, east] = std::ranges::minmax(vertices, {}, &GeoPoint::longitude);
  const auto [south, north] = std::ranges::minmax(vertices, {}, &GeoPoint::latitude);
  int bits = kBits;
  const auto column = [&](GeoPoint point) { return kLongitude.cell(point.longitude, bits); };
  const auto row = [&](GeoPoint point) { return kLatitude.cell(point.latitude, bits); };
  while (column(east) - column(west) > 2 || row(north) - row(south) > 2) --bits;
  const double width = std::ldexp(1, 2 * (kBits - bits));
  std::vector<std::pair<double, double>> ranges;
  for (uint32_t x = column(west); x <= column(east); ++x) {
    for (uint32_t y = row(south); y <= row(north); ++y) {
      const double first = width * static_cast<double>(interleave_geohash_bits(x, y));
      ranges.emplace_back(first, first + width);
    }
  }
  return ranges;
}
}  // namespace

bool GeoPoint::is_valid() const {
  return std::fabs(longitude) <= kLongitude.limit && std::fabs(latitude) <= kLatitude.limit;
}

double GeoPoint::to_zset_score() const {
  return static_cast<double>(
      interleave_geohash_bits(kLongitude.cell(longitude, kBits), kLatitude.cell(latitude, kBits)));
}

GeoPoint GeoPoint::from_zset_score(double score) {
  const auto bits = static_cast<uint64_t>(std::clamp(score, 0.0, 0x1p63));
  return {kLongitude.middle(gather_even_bits(bits >> 1)), kLatitude.middle(gather_even_bits(bits))};
}

// A standard geohash covers latitudes up to the poles, unlike a score. A score has bits for ten of its eleven letters.
std::string GeoPoint::geohash() const {
  constexpr std::string_view kLetters = "0123456789bcdefghjkmnpqrstuvwxyz";
  const uint64_t bits = interleave_geohash_bits(kLongitude.cell(longitude, kBits), Axis{90}.cell(latitude, kBits));
  std::string text;
  for (int shift = 2 * kBits - 5; shift >= 0; shift -= 5) text += kLetters[(bits >> shift) % kLetters.size()];
  return text + '0';
}

// The haversine formula.
double GeoPoint::meters_to(GeoPoint other) const {
  const double east = std::sin((other.longitude * kRadiansPerDegree - longitude * kRadiansPerDegree) / 2);
  if (east == 0) return latitude_distance_meters(*this, other);
  const double from = latitude * kRadiansPerDegree, to = other.latitude * kRadiansPerDegree,
               north = std::sin((to - from) / 2);
  return 2 * kEarthRadius *
         std::asin(std::sqrt(std::min(1.0, north * north + std::cos(from) * std::cos(to) * east * east)));
}

GeoArea GeoArea::from_polygon(std::vector<GeoPoint> vertices) {
  double x = 0, y = 0, z = 0;
  for (const GeoPoint vertex : vertices) {
    const double east = vertex.longitude * kRadiansPerDegree, north = vertex.latitude * kRadiansPerDegree;
    x += std::cos(north) * std::cos(east);
    y += std::cos(north) * std::sin(east);
    z += std::sin(north);
  }
  const GeoPoint center{std::atan2(y, x) / kRadiansPerDegree,
                        std::atan2(z, std::sqrt(x * x + y * y)) / kRadiansPerDegree};
  return {.center = center, .vertices = std::move(vertices)};
}

std::optional<double> GeoArea::meters_from_center_if_inside(GeoPoint point) const {
  if (!vertices.empty())
    return polygon_contains(vertices, point) ? std::optional(center.meters_to(point)) : std::nullopt;
  if (latitude_distance_meters(center, point) > half_height) return std::nullopt;
  if (box && point.meters_to({center.longitude, point.latitude}) > half_width) return std::nullopt;
  const double meters = center.meters_to(point);
  return box || meters <= half_width ? std::optional(meters) : std::nullopt;
}

std::vector<std::pair<double, double>> GeoArea::covering_score_ranges() const {
  if (!vertices.empty()) return polygon_score_ranges(vertices);
  const Extent rows{kLatitude, center.latitude, half_height / kEarthRadius / kRadiansPerDegree};
  const double narrowest = std::cos((std::fabs(center.latitude) + rows.reach) * kRadiansPerDegree);
  const Extent columns{kLongitude, center.longitude, half_width / kEarthRadius / narrowest / kRadiansPerDegree};
  // std::hypot would make the binary need glibc 2.35.
  int bits = geohash_bits_for_radius(box ? std::sqrt(half_width * half_width + half_height * half_height) : half_width,
                                     center.latitude);
  if (bits > 1 && !(rows.within_neighbours(bits) && columns.within_neighbours(bits))) --bits;
  const double width = std::ldexp(1, 2 * (kBits - bits));
  // Unsorted answers, and COUNT ANY, follow this order.
  constexpr std::pair<int, int> kSteps[] = {{0, 0}, {0, 1},  {0, -1}, {1, 0},  {-1, 0},
                                            {1, 1}, {-1, 1}, {1, -1}, {-1, -1}};
  std::vector<std::pair<double, double>> ranges;
  for (const auto& [east, north] : kSteps) {
    if (!columns.needs(east, bits) || !rows.needs(north, bits)) continue;
    const double first = width * static_cast<double>(interleave_geohash_bits(columns.neighbour(east, bits),
                                                                             rows.neighbour(north, bits)));
    if (const std::pair range(first, first + width); std::ranges::find(ranges, range) == ranges.end())
      ranges.push_back(range);
  }
  return ranges;
}

}  // namespace cairn::server
