# Runs the checks that take too long for every change. CONTRIBUTING.md describes them.
name: Nightly

on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}

jobs:
  check:
    name: make ${{ matrix.target }} ${{ matrix.suite }}
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    strategy:
      fail-fast: false
      matrix:
        # GitHub ends a job after six hours, so each suite of scripts/ci/nightly.sh has its own.
        target: [nightly]
        suite: [race, fuzz, simulation, storage, postgres, cluster, services, release, bench, microbench]
        include:
          - target: chaos
          - target: vulncheck
    # The checks install Debian 12 packages, create firewall rules and mount small disks as root.
    # The scale-out benchmark creates cgroups.
    container:
      image: python:3.14-bookworm # the version in .python-version
      options: --init --privileged --cgroupns=host
    defaults:
      run:
        shell: bash
    env:
      TESTFLAGS: -count=1
    steps:
      - uses: actions/checkout@v5
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.mod
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: 25
      - uses: stCarolas/setup-maven@v5
        with:
          maven-version: 3.10.3
      # Vault, Trino and the Kubernetes control plane come from conda-forge.
      - uses: mamba-org/setup-micromamba@v2
        if: matrix.suite == 'services'
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - name: make ${{ matrix.target }} ${{ matrix.suite }}
        # Leave time to upload the logs of a check that hangs.
        timeout-minutes: 340
        run: |
          mkdir -p dist/logs
          make ${{ matrix.target }} SUITES=${{ matrix.suite }} 2>&1 | tee dist/logs/make.log
      - name: Collect the report, the logs of failed simulations and the inputs of failed fuzzers
        if: always()
        run: |
          [ ! -f dist/nightly.md ] || cat dist/nightly.md >> "$GITHUB_STEP_SUMMARY"
          mkdir -p dist/logs
          find /tmp -maxdepth 1 -name 'alluvium-simulation-*.log' -exec cp -t dist/logs {} +
          git ls-files -z --others '*/testdata/fuzz/*' | xargs -0r cp --parents -t dist/logs
      - uses: actions/upload-artifact@v4
        if: always()
        with:
          name: ${{ matrix.suite || matrix.target }}-${{ github.run_attempt }}
          path: |
            dist/logs
            dist/nightly*
            dist/pg-regress.txt
          retention-days: 30
