name: CI

on:
  push:
  pull_request:
  schedule:
    - cron: '17 3 * * 0'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  ci:
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    strategy:
      fail-fast: false
      matrix:
        # Each stage of .ci/run gets a job. Once a week, and when started by hand, each part of `make release-check` does.
        part: >-
          ${{ fromJSON((github.event_name == 'workflow_dispatch' || github.event_name == 'schedule') &&
          '["fresh-seeds", "fresh-search", "memory-mix", "fuzz", "mutants",
          "plain-mutants", "check-doc-figures", "built-in-scripts", "tsan-test", "test-release",
          "test-kubelets", "test-new-debian", "test-without-root", "portability"]' || '["quick", "rest", "asan", "lint"]') }}
    env:
      PART: ${{ matrix.part }}
      RELEASE_CHECK: ${{ github.event_name == 'workflow_dispatch' || github.event_name == 'schedule' }}
    # The packages and instruction counts are those of Debian 12. The tests create namespaces, mounts and loop
    # devices, and need an init process that reaps orphans.
    container:
      image: debian:12
      options: --privileged --init --volume /dev:/dev
    steps:
      - name: Install what .ci/run does not install itself
        run: |
          apt-get update
          apt-get install -y --no-install-recommends bzip2 ca-certificates curl git make procps xz-utils
          git config --system --add safe.directory '*'
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # The linters and the upgrade tests read earlier releases.
      - uses: actions/setup-go@v7
        with:
          go-version: '1.27'
          cache: false
      - uses: actions/setup-node@v7
        if: env.RELEASE_CHECK == 'true'
        with:
          node-version: 26
      - uses: actions/setup-java@v5
        if: env.RELEASE_CHECK == 'true'
        with:
          distribution: temurin
          java-version: 25
      - name: Install Maven
        if: env.RELEASE_CHECK == 'true'
        run: |
          curl -fsS https://repo.maven.apache.org/maven2/org/apache/maven/apache-maven/3.10.3/apache-maven-3.10.3-bin.tar.gz | tar -xz -C /opt
          echo /opt/apache-maven-3.10.3/bin >>"$GITHUB_PATH"
      - uses: dtolnay/rust-toolchain@stable
        if: env.RELEASE_CHECK == 'true'
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - run: scripts/install-toolchain /opt/toolchain && echo /opt/toolchain/bin >>"$GITHUB_PATH"
      # Only a cgroup without processes can limit its children, so those of the container move aside first.
      - name: Prepare a cgroup for the tests with memory limits
        run: |
          cd /sys/fs/cgroup
          mkdir init synod-tests
          pids=$(cat cgroup.procs)
          for pid in $pids; do echo "$pid" >init/cgroup.procs 2>/dev/null || [ ! -e "/proc/$pid" ]; done
          echo +memory >cgroup.subtree_control
          echo +memory >synod-tests/cgroup.subtree_control
          echo "SYNOD_TEST_CGROUP=$PWD/synod-tests" >>"$GITHUB_ENV"
      - uses: actions/cache@v6
        if: env.RELEASE_CHECK == 'false'
        with:
          path: |
            ~/.cache/synod/objects
            ~/.cache/synod/tidy
          key: ${{ matrix.part }}-${{ github.sha }}
          restore-keys: ${{ matrix.part }}-
      - if: env.RELEASE_CHECK == 'false'
        run: .ci/run "$PART"
      - if: env.RELEASE_CHECK == 'true'
        run: make release-check PART="$PART"
