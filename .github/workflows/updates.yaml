name: Check for updates

on:
  schedule:
    - cron: "43 4 * * 1"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  debian:
    runs-on: ubuntu-24.04
    strategy:
      fail-fast: false
      matrix:
        options: [--arch amd64, --arch arm64, --arch amd64 --backports]
    steps:
      - uses: actions/checkout@v4
      - run: sudo env "PATH=$PATH" ./dev image ${{ matrix.options }} --k0s sim --update-lock --root-only
      - run: git diff --exit-code iso
  k0s:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v4
      - env:
          GH_TOKEN: ${{ github.token }}
        run: |
          gh release list --repo k0sproject/k0s --exclude-pre-releases --json tagName --jq '.[].tagName' >releases
          diff <(jq -r .default k0s/k0s.lock.json) <(sort --version-sort releases | tail -n 1)
