name: Nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  slow:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    strategy:
      fail-fast: false
      matrix:
        group: [scenarios, packages, platforms, machines, replication, appliances, faults, crashes, sequences]
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        with:
          # The upgrade tests check out earlier releases.
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/debian
        with:
          command: npm ci && FUZZ_SEED=${{ github.run_number }} npm run test:slow ${{ matrix.group }}
  # Other workflows use one fixed seed. To repeat a failure, set FUZZ_SEED to the number of the run.
  fresh-seeds:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/debian
        with:
          command: export FUZZ_SEED=${{ github.run_number }} && npm cit && npm run test:e2e e2e/node/devices.test.ts e2e/network/network-rules.test.ts
  # These runners do not gate releases: GitHub retires 22.04 on 17 April 2027, and introduced 26.04 as a preview.
  platforms:
    uses: ./.github/workflows/platforms.yaml
    with:
      runners: '["ubuntu-22.04", "ubuntu-22.04-arm", "ubuntu-26.04", "ubuntu-26.04-arm"]'
  npm-package:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        with:
          persist-credentials: false
      - uses: ./.github/actions/debian
        with:
          command: npm ci && npm run package -- --quick --kind npm && cp e2e/install/platforms/test-cluster.mjs dist
      - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
        with:
          name: npm-package
          path: dist
          retention-days: 1
  # This job has not run yet, and test clusters have never run on macOS or Windows.
  test-cluster:
    needs: npm-package
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 15
    strategy:
      fail-fast: false
      matrix:
        runner: [macos-15, windows-2025]
    steps:
      - uses: actions/download-artifact@634f93cb2916e3fdff6788551b99b062d0335ce0 # v5.0.0
        with:
          name: npm-package
      - shell: bash
        run: |
          npm install --prefix . ./trivet-*.tgz @kubernetes/client-node@2.0.1
          node --test test-cluster.mjs
          npx trivet-test-cluster -- npm --version
