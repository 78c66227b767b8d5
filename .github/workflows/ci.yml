# Runs the same make targets as `.ci/run --all`, one job for each.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call: # from release.yml

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  check:
    name: make ${{ matrix.target }}
    runs-on: ubuntu-24.04
    timeout-minutes: 70
    strategy:
      fail-fast: false
      matrix:
        target: [test, lint, test-all, race, integration]
    # The integration suites install Debian 12 packages, create firewall rules and mount small
    # disks as root.
    container:
      image: python:3.14-bookworm # the version in .python-version
      options: --init --cap-add=NET_ADMIN --cap-add=SYS_ADMIN --security-opt apparmor=unconfined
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
        if: matrix.target == 'integration'
        with:
          distribution: temurin
          java-version: 25
      - uses: stCarolas/setup-maven@v5
        if: matrix.target == 'integration'
        with:
          maven-version: 3.10.3
      - run: make ${{ matrix.target }}
