name: Release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read
jobs:
  test:
    uses: ./.github/workflows/test.yaml
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        with:
          # The test setup checks out earlier releases.
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/debian
        env:
          TRIVET_REPOSITORY: ${{ github.server_url }}/${{ github.repository }}
          TRIVET_RELEASE_TAG: ${{ github.ref_name }}
        with:
          command: npm ci && scripts/release build test
      - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
        with:
          name: release
          path: dist/release
          compression-level: 0
          retention-days: 7
  # Only this job can write or sign. It runs no npm package, and nothing that was built.
  publish:
    needs: [test, build]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    environment: release
    permissions:
      contents: write
      packages: write
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        with:
          persist-credentials: false
      - uses: actions/download-artifact@634f93cb2916e3fdff6788551b99b062d0335ce0 # v5.0.0
        with:
          name: release
          path: dist/release
      - run: scripts/release sign publish
        env:
          GH_TOKEN: ${{ github.token }}
          TRIVET_SIGNING_KEY: ${{ secrets.TRIVET_SIGNING_KEY }}
