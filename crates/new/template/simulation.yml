# Each change runs the tests, whose seeds are fixed. Each night searches fresh seeds. Commit Cargo.lock, so that a failure
# replays on your machine.
name: simulation
on:
  push:
  pull_request:
  schedule: [{ cron: "0 2 * * *" }]
permissions: { contents: read }
jobs:
  simulate:
    runs-on: ubuntu-24.04
    defaults:
      run: { working-directory: "@DIRECTORY@" }
    steps:
      - uses: actions/checkout@v4
        with: { submodules: true }
      # @FETCH@
      - run: rustup default @RUST@
      - run: cargo test
      - if: github.event_name == 'schedule'
        run: cargo run -- run --fresh --for 30m --keep-going
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: failures
          path: |
            **/seedfast-failures
            **/target/seedfast
