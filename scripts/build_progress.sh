# shellcheck shell=bash
# Says how far a build is. Ninja's count of steps cannot: one unit compiles in a second, and another in two minutes.
# The weight of a unit is the size of its sources. scripts/lib.sh sources this file.

# weigh_units BUILD [target...]: prints the object file and the weight of each unit that Ninja is going to compile.
weigh_units() {
  local build=$1 headers_weight=20000 object source sources
  shift
  # A dry run of build.ninja itself would stop at the step that may regenerate it.
  echo 'include build.ninja' >"$build/dry-run.ninja"
  ninja -C "$build" -f dry-run.ninja -n "$@" 2>/dev/null | awk '/Building CXX object/ { print $NF }' | while read -r object; do
    source=$build/${object%.o}
    sources=(/dev/null)
    if [[ $source == */Unity/* ]]; then
      mapfile -t sources < <(sed -n 's/^#include "\(.*\)"$/\1/p' "$source")
    fi
    echo "$object $((headers_weight + $(cat "${sources[@]}" | wc -c)))"
  done
}

# describe_progress BUILD JOBS SECONDS: reads the weights, Ninja's output so far, and its times of the finished units.
describe_progress() {
  awk -v jobs="$2" -v elapsed="$3" '
    FILENAME == ARGV[1] { weight[$1] = $2; total += $2; next }
    FILENAME == ARGV[2] { if ($NF in weight) finished[$NF] = 1; next }
    $4 in finished { seconds[$4] = ($2 - $1) / 1000 }
    END {
      for (unit in seconds) {
        done += weight[unit]
        spent += seconds[unit]
        if (seconds[unit] >= 2) { compiled += weight[unit]; compiling += seconds[unit] }  # ccache has served the others.
      }
      if (done == total) { printf "  linking after %d s\n", elapsed; exit }
      if (compiled == 0) { printf "  %d %% after %d s\n", 100 * done / total, elapsed; exit }
      # The compilers have spent the rest of their time on the units that are still under way.
      pace = compiled / compiling
      under_way = (elapsed * jobs - spent) * pace
      left = total - done - (under_way > 0 ? under_way : 0)
      if (left < (total - done) / 10) left = (total - done) / 10
      minutes = int(left / pace / jobs / 60 + 0.5)
      printf "  %d %% after %d s, %s left\n", 100 - 100 * left / total, elapsed, minutes < 1 ? "less than a minute" : "about " minutes " min"
    }' "$1/build-weights.txt" "$1/build-output.txt" "$1/.ninja_log"
}

# print_progress BUILD JOBS: reads Ninja's output to its end, and says every 15 seconds how far the build is.
print_progress() {
  local started=$SECONDS next=$((SECONDS + 15))
  while read -r -t 1 _ || [[ $? -gt 128 ]]; do
    if ((SECONDS >= next)); then
      describe_progress "$1" "$2" $((SECONDS - started)) || true
      next=$((SECONDS + 15))
    fi
  done
}
