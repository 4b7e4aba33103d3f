name: CI
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true
jobs:
  ci:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    container:
      image: rust:1.100-bookworm
      # The tasks mount roots of Debian, and some tests need io_uring.
      options: --privileged --init
    steps:
      - uses: actions/checkout@v4
        with:
          # Earlier releases are built from the history.
          fetch-depth: 0
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      - name: Trust the checkout, which belongs to the user of the runner
        run: git config --system safe.directory "*"
      - run: rustup component add rustfmt clippy
      # It keeps the builds of other projects' crates, also in the nested build directories of the tasks.
      - uses: Swatinem/rust-cache@v2
      - run: .ci/run --all
  # The job above only emulates arm64, and only type-checks for macOS.
  platforms:
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04-arm, macos-15]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: rustup toolchain install 1.100 --profile minimal && rustup default 1.100
      - uses: Swatinem/rust-cache@v2
      - run: cargo sim run
      - run: .ci/golden target/first-run/seedfast
      - run: cargo components run journal replica store transport --for 5s
      - run: .ci/golden --components target/release/seedfast-components
      - run: cargo build --locked -p seedfast-server
      - run: cargo test --locked -p seedfast-runtime-real
