// Places on a sphere as scores of a sorted set. Constants and rounding are Redis', so that both give the same answers.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace cairn::server {

struct GeoPoint {
  double longitude = 0, latitude = 0;  // in degrees

  bool is_valid() const;
  // The score interleaves 26 bits of each coordinate.
  double to_zset_score() const;
  static GeoPoint from_zset_score(double score);  // Returns the middle of the score's cell.
  std::string geohash() const;
  double meters_to(GeoPoint other) const;
};

// A circle, a box along the meridians, or a polygon whose edges are straight in degrees.
struct GeoArea {
  GeoPoint center;
  bool box = false;
  double half_width = 0, half_height = 0;  // Both are in meters. For a circle, both are the radius.
  std::vector<GeoPoint> vertices;          // Only a polygon has any.

  static GeoArea from_polygon(std::vector<GeoPoint> vertices);  // Its center is the mean of the vertices on the sphere.
  // The point's distance from the center, or nothing if it lies outside of the area.
  std::optional<double> meters_from_center_if_inside(GeoPoint point) const;
  // Returns at most nine geohash cells that cover the area, each as a half-open interval of scores.
  std::vector<std::pair<double, double>> covering_score_ranges() const;
};

}  // namespace cairn::server
