# Runs the fuzzers, simulators, soaks and analyzers for longer than the release check has time for.
name: nightly

on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  make:
    name: make ${{ matrix.goal }}
    runs-on: ubuntu-24.04
    timeout-minutes: 300 # the fuzzers run one after another
    strategy:
      fail-fast: false
      matrix:
        goal:
          - fuzz FUZZ_SECONDS=240
          - sim-nodes SIM_SECONDS=3600
          - sim-disk SIM_SECONDS=3600
          - sim-flash SIM_SECONDS=3600
          - sim-regions SIM_SEEDS=3000
          - soak-unattended
          - model
          - analyze
    container:
      # `make analyze` fails only on the findings of GCC 16 and of Debian 12's cppcheck.
      image: debian:bookworm
      # LeakSanitizer traces the fuzzer's threads.  The soak needs namespaces and FUSE.
      options: >-
        --init
        ${{ matrix.goal == 'soak-unattended' && '--privileged' || '--cap-add SYS_PTRACE' }}
    steps:
      - name: Install git, without which the checkout has no history
        run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # `make analyze` asks the history which files are new
          persist-credentials: false
      - name: Own the checkout, or git refuses to read it
        run: chown -R root .
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
          generate-run-shell: false
      - run: contrib/install-compiler
      - run: contrib/install-packages build check lint fuzz
      - run: ./bootstrap && mkdir build && cd build && ../configure --enable-debug
      - run: make -C build -j"$(nproc)" ${{ matrix.goal }}
      - if: failure() && startsWith(matrix.goal, 'fuzz')
        uses: actions/upload-artifact@v4
        with:
          name: fuzz
          path: |
            build/fuzz/*.log
            build/fuzz/crash
          retention-days: 14
      - if: failure() && matrix.goal == 'soak-unattended'
        uses: actions/upload-artifact@v4
        with:
          name: unattended
          path: build/unattended-logs
          retention-days: 14
