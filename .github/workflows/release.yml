# A tag such as v0.33.0 makes a draft release with the tarball, the Debian package and the image, for amd64 and arm64.
name: release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read
jobs:
  build:
    strategy:
      matrix:
        include:
          - {architecture: amd64, runner: ubuntu-24.04}
          - {architecture: arm64, runner: ubuntu-24.04-arm}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    env:
      ARCHITECTURE: ${{ matrix.architecture }}
    steps:
      - uses: actions/checkout@v4
      - name: Check that the tag is the version of the source
        run: grep -qF "kVersion = \"${GITHUB_REF_NAME#v}\"" base/version.h
      - name: Make the package and the tarball on Debian 12, whose binary is portable
        run: |
          docker run --rm --volume "$PWD:/src" --env SOURCE_DATE_EPOCH="$(git log -1 --format=%ct)" debian:12 /src/scripts/package
          sudo chown -R "$(id -u)" build/package
      - name: Start three nodes from the tarball, on another distribution and without root
        run: |
          tar -C "$RUNNER_TEMP" --strip-components=1 -xf build/package/*.tar.gz
          "$RUNNER_TEMP/cairnd" demo --dir "$RUNNER_TEMP/demo" &
          timeout 60 bash -c "until '$RUNNER_TEMP/cairnd' status 127.0.0.1:8379; do sleep 1; done"
          kill $!
      - name: Make the image out of the package
        run: |
          version=${GITHUB_REF_NAME#v}
          docker build --file deploy/Dockerfile --build-arg "PACKAGE=build/package/cairn_${version}_$ARCHITECTURE.deb" --tag "cairn:$version" --tag cairn .
          cd build/package
          image=cairn-$version-image-$ARCHITECTURE.tar.gz
          docker save "cairn:$version" cairn:latest | gzip -n >"$image"
          sha256sum "$image" >"$image.sha256"
      - uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.architecture }}
          path: build/package/cairn*
          if-no-files-found: error
  publish:
    needs: build
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          merge-multiple: true
      - run: gh release create "$GITHUB_REF_NAME" --repo "$GITHUB_REPOSITORY" --draft --verify-tag --generate-notes cairn*
        env:
          GH_TOKEN: ${{ github.token }}
