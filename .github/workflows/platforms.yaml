name: Platforms
on:
  workflow_call:
    inputs:
      runners:
        description: A JSON list of runner labels.
        type: string
        required: true
permissions:
  contents: read
jobs:
  packages:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        with:
          persist-credentials: false
      - uses: ./.github/actions/debian
        with:
          command: npm ci && npm run package -- --quick --kind deb,archive
      - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
        with:
          name: packages
          path: dist
          retention-days: 1
  # Unlike the other jobs, this one uses the runner's own programs, systemd and AppArmor profiles.
  check:
    needs: packages
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 20
    strategy:
      fail-fast: false
      matrix:
        runner: ${{ fromJSON(inputs.runners) }}
        package: [deb, tar.gz]
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        with:
          persist-credentials: false
      - uses: actions/download-artifact@634f93cb2916e3fdff6788551b99b062d0335ce0 # v5.0.0
        with:
          name: packages
          path: dist
      - run: sudo apt-get update
      - name: Copy the archive's nginx, because Ubuntu 22.04's has no Lua module
        if: startsWith(matrix.runner, 'ubuntu-22.04') && matrix.package == 'deb'
        run: |
          tar -xzf dist/trivet*"$(dpkg --print-architecture).tar.gz"
          sudo cp -rT --preserve=mode trivet-*/runtime/nginx /usr/local/lib/trivet-nginx
      - run: e2e/install/platforms/check dist/trivet*"$(dpkg --print-architecture).${{ matrix.package }}"
