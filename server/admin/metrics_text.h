// Metrics as text: Prometheus' format 0.0.4 or OpenMetrics 1.0.
#pragma once

#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/metrics.h"

namespace cairn::server {

enum class MetricsFormat : uint8_t { kPrometheus, kOpenMetrics };
inline constexpr std::string_view kPrometheusType = "text/plain; version=0.0.4; charset=utf-8";
inline constexpr std::string_view kOpenMetricsType = "application/openmetrics-text; version=1.0.0; charset=utf-8";

inline double number(uint64_t value) { return static_cast<double>(value); }

// Returns name="value", with any text escaped as the value.
std::string label(std::string_view name, std::string_view value);

// Collects the samples of a metrics page. Both formats want all samples of a family together, behind one HELP and TYPE,
// but callers may add them in any order. `labels` are name="value" pairs, separated by commas, without braces.
class MetricsText {
 public:
  explicit MetricsText(MetricsFormat format) : open_(format == MetricsFormat::kOpenMetrics) {}
  void counter(std::string_view name, std::string_view help, double value, std::string_view labels = "");
  void counter(std::string_view name, std::string_view help, const Counter& value, std::string_view labels = "") {
    counter(name, help, static_cast<double>(value.get()), labels);
  }
  void gauge(std::string_view name, std::string_view help, double value, std::string_view labels = "");
  void histogram(std::string_view name, std::string_view help, const HistogramView& h, std::string_view labels = "");
  void histogram(std::string_view name, std::string_view help, const CountHistogram& h);
  std::string take() const;

 private:
  static void sample(std::string& text, std::string_view name, std::string_view labels, double value);
  std::string& family(std::string_view name, std::string_view help, std::string_view type);

  const bool open_;
  std::vector<std::string> families_;     // The text of each family, in the order of their first samples.
  std::map<std::string, size_t> places_;  // Maps the name of a family to its index in `families_`.
};

}  // namespace cairn::server
