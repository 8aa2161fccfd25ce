# The stages of .ci/run that every change must pass, except `alone`, which needs processors that nobody else uses.
name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  stages:
    name: ${{ matrix.stages }}
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        stages: [lint simulation, everyday, thorough, system, page deb, stack]
    container:
      image: debian:12
      # The tests start Podman containers with limits, and read their cgroups.
      options: --init --privileged --cgroupns=host
    steps:
      - name: Install what the checkout and .ci/run need
        run: |
          apt-get update
          apt-get install -y --no-install-recommends ca-certificates bzip2 git procps
          git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          environment-name: python
          create-args: python=3.15
          init-shell: bash
      - run: .ci/run ${{ matrix.stages }}
        shell: bash -el {0} # a login shell has that Python in its PATH
