# shellcheck shell=bash
# Shared by the other scripts: which packages there are, how they are installed, how a preset is built. Source it.

set -euo pipefail

ROOT=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
JOBS=${JOBS:-$(nproc)}
source "$ROOT/scripts/build_progress.sh"

# shellcheck disable=SC2034  # used by those that source this
# What compiling and linking cairnd needs. docs/dependencies.md says why each library is here. mold and ccache only save time.
# A|B stands for the first of these that apt offers: the default Boost of Debian 12 is too old.
# So are its GCC and CMake: the machine has to have GCC 16 and CMake 4.4.
BUILD_PACKAGES=(
  libc6-dev binutils ninja-build mold ccache
  'libboost1.81-dev|libboost-dev' 'libboost-json1.81-dev|libboost-json-dev' libspdlog-dev libfmt-dev libyaml-cpp-dev nlohmann-json3-dev
  liblz4-dev libzstd-dev libxxhash-dev libssl-dev libcli11-dev libjemalloc-dev liburing-dev liblua5.1-0-dev
  libsnappy-dev libprotozero-dev libre2-dev zlib1g-dev libcurl4-openssl-dev libutf8proc-dev
)
# shellcheck disable=SC2034
# What scripts/package needs beside those: it names the libraries that cairnd was linked with.
PACKAGE_PACKAGES=(dpkg-dev file)
# shellcheck disable=SC2034
# What scripts/test needs: the test library, the peer of the differential test and its tools, what the process tests look at
# processes and networks with, and judges of metrics, schemas and distances.
TEST_PACKAGES=(
  'libcatch2-dev|catch2' git python3 redis-server redis-tools python3-redis strace iproute2 nftables procps util-linux mount curl jq
  prometheus python3-jsonschema python3-yaml python3-numpy
)
# shellcheck disable=SC2034
# What scripts/check needs. mypy reads the types of NumPy, which a benchmark imports.
LINT_PACKAGES=(clang-format clang-tidy-22 mypy flake8 shellcheck git python3 python3-numpy)
# shellcheck disable=SC2034
# What .ci/run adds: a browser for the console, judges of units and manual pages, bare systems to install the package on,
# and programs made for Redis.
CI_PACKAGES=(
  chromium systemd mandoc mmdebstrap
  libhiredis-dev prometheus-redis-exporter
  php-cli php-redis ruby-redis  # cluster clients that do not name their library
  php-predis libredis-perl  # Sentinel clients
  python3-celery python3-rq  # job queues that run on Cairn
  python3-botocore  # the judge of signatures for S3
)
# shellcheck disable=SC2034
# What `scripts/test deep` adds: the compiler with libFuzzer, the engines that cairn-bench compares ours with, file systems,
# and Go with its Redis clients.
DEEP_PACKAGES=(
  clang-22 libclang-rt-22-dev librocksdb-dev libleveldb-dev btrfs-progs e2fsprogs
  golang-go golang-gopkg-redis.v2-dev golang-gopkg-redis.v5-dev golang-github-garyburd-redigo-dev
  golang-github-gomodule-redigo-dev golang-github-mna-redisc-dev golang-github-fzambia-sentinel-dev
)
# shellcheck disable=SC2034
# What scripts/bench compares with, and counts instructions with.
BENCH_PACKAGES=(python3 python3-numpy git redis-server redis-tools redis-redisearch etcd-server etcd-client librocksdb-dev libleveldb-dev rocksdb-tools fio valgrind)

say() { printf '%s\n' "$*"; }
die() { printf '%s: %s\n' "${0##*/}" "$*" >&2; exit 1; }

is_root() { [[ $(id -u) -eq 0 ]]; }
as_root() { if is_root; then "$@"; else sudo "$@"; fi; }

# Whether packages can be installed here. sudo may ask for a password only if somebody is there to type it.
can_install() {
  command -v apt-get >/dev/null || return 1
  is_root || { command -v sudo >/dev/null && { sudo -n true || { [[ -t 0 ]] && sudo -v; }; } 2>/dev/null; }
}

is_installed() { [[ $(dpkg-query -W -f '${db:Status-Status}' "$1" 2>/dev/null) == installed ]]; }
is_offered() { [[ $(LC_ALL=C apt-cache madison "$1" 2>/dev/null) == *' Packages'* ]]; }

# missing_packages PACKAGE...: prints those that are not installed. Of A|B it takes the first one that apt offers. If apt
# has no lists yet it takes B, except for Boost on Debian 12.
missing_packages() {
  local wanted names name chosen
  for wanted in "$@"; do
    IFS='|' read -ra names <<<"$wanted"
    chosen=${names[-1]}
    if [[ $wanted == libboost* ]] && grep -qsx VERSION_CODENAME=bookworm /etc/os-release; then chosen=${names[0]}; fi
    for name in "${names[@]::${#names[@]}-1}"; do
      if is_installed "$name" || is_offered "$name"; then
        chosen=$name
        break
      fi
    done
    is_installed "$chosen" || printf '%s\n' "$chosen"
  done
}

# install_packages PACKAGE...: installs those that are missing, without questions. Where that is not possible it says what is
# missing and goes on: the programs may have come another way, and CMake or the test that needs one names what it lacks.
install_packages() {
  local missing
  mapfile -t missing < <(missing_packages "$@")
  [[ ${#missing[@]} -gt 0 ]] || return 0
  if can_install; then
    install_with_apt "$@"
  elif command -v apt-get >/dev/null; then
    say "These packages are missing, and only root can install them. Trying without them."
    say "  apt-get update && apt-get install --no-install-recommends ${missing[*]}"
  else
    say "This system has no apt, so nothing is installed. If something is missing below, install the counterparts of these packages:"
    say "  ${missing[*]}"
  fi
}

# A package never starts its service here, and a Redis, Prometheus or etcd server that was not there before is not left
# switched on for the next boot either.
install_with_apt() {
  local log package missing=() guard=/usr/sbin/policy-rc.d
  log=$(mktemp /tmp/cairn-packages.XXXXXX)
  # One source that cannot be reached is no reason to give up, since the others may have all that is needed.
  as_root env DEBIAN_FRONTEND=noninteractive apt-get update -q </dev/null >"$log" 2>&1 || tail -n 5 "$log" >&2
  is_offered bash || die "apt has no list of packages; the output of apt-get update is in $log"
  for package in $(missing_packages "$@"); do
    if is_offered "$package"; then missing+=("$package"); else say "apt does not offer $package; trying without it"; fi
  done
  [[ ${#missing[@]} -eq 0 ]] || say "installing ${#missing[@]} packages: ${missing[*]}"
  if [[ ${#missing[@]} -gt 0 ]] && ! (
    if [[ ! -e $guard ]]; then
      trap 'as_root rm -f "$guard"' EXIT
      printf '#!/bin/sh\nexit 101\n' | as_root tee "$guard" >/dev/null
      as_root chmod 755 "$guard"
    fi
    as_root env DEBIAN_FRONTEND=noninteractive apt-get install -q -y --no-install-recommends "${missing[@]}"
  ) </dev/null >>"$log" 2>&1; then
    tail -n 20 "$log" >&2
    die "apt-get failed; its whole output is in $log"
  fi
  rm -f "$log"
  local service  # PACKAGE, or PACKAGE:UNIT
  for service in redis-server prometheus etcd-server:etcd; do
    if [[ " ${missing[*]} " == *" ${service%:*} "* && -d /run/systemd/system ]]; then
      as_root systemctl disable --now "${service#*:}" >/dev/null 2>&1 || true
    fi
  done
}

# Installs what building needs. A user who has all of it is not asked for a password because of an optional tool.
install_build_packages() {
  is_root || ! (configure release) 2>/dev/null || return 0
  install_packages "${BUILD_PACKAGES[@]}"
}

# Node.js is taken from wherever it is, because that of Debian is too old.
require_node() {
  local version
  version=$(node --print 'parseInt(process.versions.node)' 2>/dev/null) || true
  ((${version:-0} >= 26)) || die "Node.js 26 or later is needed, with npm"
}

# Prints how many compilers may run at once: JOBS, or fewer if the memory does not hold so many of the largest units.
build_jobs() {
  local unit_kib=$((2500 * 1024)) free_kib limit
  free_kib=$(awk '$1 == "MemAvailable:" { print $2 }' /proc/meminfo)
  if limit=$(cat /sys/fs/cgroup/memory.max 2>/dev/null) && [[ $limit != max ]] && ((limit / 1024 < free_kib)); then
    free_kib=$((limit / 1024))
  fi
  local fit=$((free_kib / unit_kib))
  echo $((fit < 1 ? 1 : fit < JOBS ? fit : JOBS))
}

# configure PRESET [option...], then build PRESET [target...]. Ninja's output is shown only when it fails.
# Warnings are errors only with CAIRN_WERROR=ON, which .ci/run sets: a newer compiler must not stop a user's build.
configure() {
  local log tool
  for tool in "${CXX:-c++}" cmake ninja; do
    command -v "${tool%% *}" >/dev/null || die "$tool is missing; building needs GCC 16, CMake 4.4 and Ninja"
  done
  log=$(mktemp /tmp/cairn-configure.XXXXXX)
  if ! (cd "$ROOT" && cmake --preset "$@" "-DCMAKE_COMPILE_WARNING_AS_ERROR=${CAIRN_WERROR:-OFF}") >"$log" 2>&1; then
    cat "$log" >&2
    rm -f "$log"
    die "configuring $1 failed"
  fi
  rm -f "$log"
}
build() {
  local preset=$1
  shift
  configure "$preset" ${PROFILE_STEP:+"-DCAIRN_PROFILE=$PROFILE_STEP"}
  local jobs started=$SECONDS
  jobs=$(build_jobs)
  say "building $preset${*:+: $*} (with $jobs jobs)"
  local folder=$ROOT/build/$preset
  local log=$folder/build-output.txt
  weigh_units "$folder" "$@" >"$folder/build-weights.txt" || true  # The build itself reports an unknown target.
  if ! cmake --build "$folder" -j "$jobs" ${1:+--target "$@"} 2>&1 | tee "$log" | print_progress "$folder" "$jobs"; then
    grep -v '^\[[0-9]*/[0-9]*\] ' "$log" | head -n 100 >&2 || true
    die "building $preset failed; the whole output is in $log"
  fi
  say "built $preset in $((SECONDS - started)) s"
}

# build/tuned/cairnd, optimized across files and by the profile of a training run. It takes twice as long as the release.
build_tuned() {
  PROFILE_STEP=generate build tuned cairn-counts
  find "$ROOT/build/tuned" -name '*.gcda' -delete
  say "training"
  (cd "$ROOT/build/tuned" && ./cairn-counts --train) || die "the training run failed"
  PROFILE_STEP=use build tuned cairnd
}
