# Runs ./dev in a Debian container, which is privileged because the tests use KVM, loop devices and namespaces.
name: Run ./dev

on:
  workflow_call:
    inputs:
      arguments:
        type: string
        required: true
      logs:
        description: The name of the artifact with the logs, which must be unique within a run
        type: string
        required: true

jobs:
  dev:
    runs-on: ubuntu-24.04
    timeout-minutes: 355
    container:
      image: debian:12
      options: >-
        --privileged --init --volume /dev:/dev
        --volume /usr/local/lib/android:/unused/android --volume /usr/share/dotnet:/unused/dotnet
    steps:
      - name: Free disk space for images and VM disks
        run: find /unused -mindepth 2 -delete
      - name: Allow enough inotify instances for a cluster of container nodes
        run: echo 1024 >/proc/sys/fs/inotify/max_user_instances
      - run: apt-get update && apt-get install --yes --no-install-recommends git ca-certificates
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
      - run: git config --global --add safe.directory '*'
      - uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - name: Install Node.js and GCC, which are too old in Debian 12
        run: |
          micromamba create --yes --prefix /opt/toolchain --override-channels --channel conda-forge nodejs=26 gcc=16
          echo /opt/toolchain/bin >>"$GITHUB_PATH"
      # ./dev builds kube-router, containerd and restic with Go.
      - uses: actions/setup-go@v7
        with:
          go-version: "1.27"
          cache: false
      # GitHub ends a job after six hours. This step ends earlier, so that the logs are still uploaded.
      - run: ./dev ${{ inputs.arguments }}
        timeout-minutes: 340
      - if: always()
        uses: actions/upload-artifact@v7
        with:
          name: ${{ inputs.logs }}
          path: |
            out/test
            out/vm-logs
            out/container-logs
