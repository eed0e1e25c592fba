# Runs ./dev in a Debian container, which is privileged because the tests use KVM, loop devices and namespaces.
name: Run ./dev

on:
  workflow_call:
    inputs:
      arguments:
        type: string
        required: true

jobs:
  dev:
    runs-on: ubuntu-24.04
    container:
      image: debian:12
      options: --privileged --init --volume /dev:/dev
    steps:
      - run: apt-get update && apt-get install --yes --no-install-recommends npm git ca-certificates
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: ./dev ${{ inputs.arguments }}
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs
          path: |
            out/test
            out/vm-logs
            out/container-logs
