# Runs `contrib/check ci` on each push and pull request.  Runs the release check each night, and
# when release.yml calls it for a tag.  Each run also tries the README's commands on Ubuntu.
name: check

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: '47 1 * * *'
  workflow_call:
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: check-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    env:
      CHECK: >-
        ${{ (github.event_name == 'pull_request' || github.event_name == 'push' &&
        github.ref_type == 'branch') && 'ci' || 'release' }}
      CHECK_BASE: ${{ github.event.pull_request.base.sha || github.event.before }}
      LANG: C.UTF-8
    container:
      # The baselines of `make cost` and `make analyze` are for Debian 12's glibc and cppcheck.
      image: debian:bookworm
      # contrib/check-needs lists what the tests need.  The volumes put flash files and the second
      # Debian on the runner's own file system, instead of an overlay.
      options: >-
        --init --privileged --shm-size 2g --ulimit nofile=65536
        --sysctl net.ipv6.conf.all.disable_ipv6=0 --volume /tmp --volume /var/tmp
    steps:
      - name: Install git, without which the checkout has no history
        run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # to find the base, and to build the released commits
          persist-credentials: false
      - name: Own the checkout, or git refuses to read it
        run: chown -R root .
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
          generate-run-shell: false
      - run: contrib/install-compiler
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      - name: Limit the randomness of addresses, or the sanitizers can crash
        run: echo 28 > /proc/sys/vm/mmap_rnd_bits
      - run: contrib/check "$CHECK"
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs
          path: |
            build-check/*.log
            build-check/*/t/**/*.log
          retention-days: 14

  # Runs without a container, as the runner's ordinary user, which has sudo.
  first-day:
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # as in a user's clone
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
          generate-run-shell: false
      - run: sudo env "PATH=$PATH" contrib/install-compiler
      - run: t/package/first-day
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs-${{ matrix.runner }}
          path: |
            build*/*.log
            build-check/*/t/**/*.log
          retention-days: 14
