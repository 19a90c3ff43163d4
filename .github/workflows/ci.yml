name: ci
on: [push, pull_request]
permissions:
  contents: read
jobs:
  all:
    runs-on: ubuntu-latest
    timeout-minutes: 75
    container:
      image: debian:12
      options: --privileged --init  # Tests make network namespaces and small disks.
    steps:
      - name: Install git, which the checkout needs for the history
        run: apt-get update -q && apt-get install -q -y --no-install-recommends git ca-certificates
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0  # The linters compare with the first release.
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/run
