// Time series for the console: it finds them by their labels, and draws one.
#include <algorithm>

#include "server/admin/data_routes.h"
#include "server/commands/series/search/packed.h"
#include "server/commands/series/search/plot.h"
#include "server/commands/series/search/sample_page.h"
#include "server/commands/series/search/search.h"
#include "server/coordination/clients/time_series_command_runner.h"
#include "server/node/node_admin.h"

namespace cairn::server {
namespace {

using nlohmann::json;

constexpr uint64_t kUsualSeries = 100, kListedSeriesMax = 1000, kUsualWidth = 500;

json series_json(std::string_view key, const series::Labels& labels) {
  json object = {{"labels", json::array()}};
  set_json_text_or_escaped(object, "key", key);
  for (const auto& [name, value] : labels) {
    json& label = object["labels"].emplace_back(json::object());
    set_json_text_or_escaped(label, "name", name);
    set_json_text_or_escaped(label, "value", value);
  }
  return object;
}

AdminReply series_list_reply(const series::SamplePages& pages, uint64_t limit) {
  const std::vector<series::Found> all = series::decode_series_sorted_by_key(pages);
  json list = json::array();
  series::Labels labels;
  for (size_t i = 0; i < all.size() && i < limit; ++i) {
    series::unpack_labels(all[i].labels, labels);
    list.push_back(series_json(all[i].key, labels));
  }
  return json_reply({{"total", all.size()}, {"series", std::move(list)}});
}

void find_series(const AdminSources& s, const CallPointer& call, const AdminDone& done) {
  series::Search search{{}, {.all_labels = true}};
  const std::string_view error = series::parse_filters(series::split_filters(*call->text("filter")), search.matchers);
  if (!error.empty()) return done(Problem{.status = 400, .detail = std::string(error), .field = "filter"}.reply());
  const auto found = [&s, done,
                      limit = call->number("limit").value_or(kUsualSeries)](Result<series::SamplePages> pages) {
    if (!pages) return done(series_error_to_problem(pages.error()).reply());
    s.background->submit(JobPriority::kHigh, [done, limit, pages = std::move(*pages)] {
      done(series_list_reply(pages, limit));
      return false;
    });
  };
  open_series_keyspace(s, call, {{"TS.QUERYINDEX", *call->text("filter")}}, done, [&s, search, found](KeyspaceId id) {
    s.node->time_series_runner().find_series_and_samples(id, search, kReplyBytesMax, found);
  });
}

AdminReply plot_reply(const std::string& key, const series::Plot& plot) {
  json columns = json::array();
  for (const series::Plot::Column& c : plot.columns) {
    json& column = columns.emplace_back(json{{"first_ms", c.first_ms}, {"last_ms", c.last_ms}, {"finite", c.finite}});
    if (c.finite > 0) column.update({{"min", c.min}, {"avg", c.avg}, {"max", c.max}});
    for (const auto& [name, count] :
         {std::pair("nan", c.nans), std::pair("inf", c.above), std::pair("minus_inf", c.below)}) {
      if (count > 0) column[name] = count;
    }
  }
  return json_reply(
      {{"series", series_json(key, plot.labels)}, {"bucket_ms", plot.bucket_ms}, {"columns", std::move(columns)}});
}

void plot_series(const AdminSources& s, const CallPointer& call, const AdminDone& done) {
  const auto plotted = [&s, call, done](Result<std::optional<series::Plot>> plot) {
    if (!plot) return done(series_error_to_problem(plot.error()).reply());
    if (!*plot) return done(Problem{.status = 404, .detail = "no time series has that key", .field = "key"}.reply());
    s.background->submit(JobPriority::kHigh, [call, done, plot = std::move(**plot)] {
      done(plot_reply(*call->text("key"), plot));
      return false;
    });
  };
  open_series_keyspace(
      s, call, {{"TS.RANGE", *call->text("key"), "-", "+"}}, done, [&s, call, plotted](KeyspaceId keyspace) {
        s.node->time_series_runner().fetch_plot_data(keyspace, *call->text("key"), call->number("from").value_or(0),
                                                     call->number("to").value_or(series::kTimeMax),
                                                     call->number("width").value_or(kUsualWidth), plotted);
      });
}
}  // namespace

void add_series_routes(RouteTable& table, const AdminSources& sources) {
  const Parameter keyspace{.name = "name", .help = "name of the keyspace", .example = "default"};
  const auto required = [](std::string_view name, std::string_view help, std::string_view example) {
    return Parameter{.name = name, .kind = ParameterKind::kBytes, .help = help, .example = example, .required = true};
  };
  table.push_back(
      {.method = "GET",
       .path = "/v1/keyspaces/{name}/series",
       .id = "findSeries",
       .summary = "Time series with some labels, in the order of their keys",
       .access = Access::kViewer,
       .parameters = {keyspace,
                      required("filter", "filters of TS.QUERYINDEX, with blanks between them", "room=hall"),
                      {"limit", ParameterKind::kNumber, "series to list, 100 by default", "100", "", 1,
                       kListedSeriesMax}},
       .body = {},
       .answers = documented_series_responses({200, kJson, "SeriesList", "The first ones, and how many there are"}),
       .run = [&sources](const CallPointer& call, const AdminDone& done) { find_series(sources, call, done); }});
  table.push_back(
      {.method = "GET",
       .path = "/v1/keyspaces/{name}/series/plot",
       .id = "plotSeries",
       .summary = "One time series, downsampled for a chart",
       .access = Access::kViewer,
       .parameters = {keyspace,
                      required("key", "key of the series", "temperature"),
                      {"from", ParameterKind::kNumber, "the earliest time, in ms since 1970", "0"},
                      {"to", ParameterKind::kNumber, "the latest time", "4000000000000"},
                      {"width", ParameterKind::kNumber, "columns at most, 500 by default", "500", "", 1,
                       series::kPlotWidthMax}},
       .body = {},
       .answers = documented_series_responses({200, kJson, "SeriesPlot", "The columns that have samples"}),
       .run = [&sources](const CallPointer& call, const AdminDone& done) { plot_series(sources, call, done); }});
}

}  // namespace cairn::server
