name: Nightly

on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  # The runner has KVM and cgroup v2, so the container tests download the real k0s.
  test:
    uses: ./.github/workflows/dev.yaml
    with:
      arguments: test --all
