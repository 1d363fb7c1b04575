# Runs `contrib/check ci` on each push and pull request.  Runs the release check each night, and
# when release.yml calls it for a tag.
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
    timeout-minutes: 180
    env:
      CHECK: >-
        ${{ (github.event_name == 'pull_request' || github.event_name == 'push' &&
        github.ref_type == 'branch') && 'ci' || 'release' }}
      CHECK_BASE: ${{ github.event.pull_request.base.sha || github.event.before }}
    container:
      # The baselines of `make cost` and `make analyze` are those of Debian 12's tools.
      image: debian:bookworm
      # Tests create network and mount namespaces, and trace their servers.
      options: >-
        --init --cap-add NET_ADMIN --cap-add SYS_ADMIN --cap-add SYS_PTRACE
        --security-opt apparmor=unconfined --security-opt seccomp=unconfined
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
      - run: contrib/check "$CHECK"
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs
          path: |
            build-check/*.log
            build-check/*/t/**/*.log
          retention-days: 14
