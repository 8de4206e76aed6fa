# Tests this repository with shakedown every night, briefly for each pull request, and for each tag against the last release.
# Written by `shakedown new --ci github`. The settings are in ci/shakedown.sh and campaign.toml.
# To share the night among several machines, set the repository variable SHAKEDOWN_SHARDS to their number.
name: shakedown

on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:
    inputs:
      baseline:
        description: To test a release, the tag or commit of the last good build
  pull_request:
  push:
    tags: ["**"]

permissions:
  contents: read

concurrency:
  group: shakedown-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

env:
  SHAKEDOWN_SHARDS: ${{ vars.SHAKEDOWN_SHARDS }}

jobs:
  campaign:
    if: >-
      github.event_name == 'pull_request' || github.event_name == 'push' || inputs.baseline
      || vars.SHAKEDOWN_SHARDS == '' || vars.SHAKEDOWN_SHARDS == '1'
    # The clients of shipped systems need Python 3.14 or later, which older runners lack.
    runs-on: &runner ubuntu-26.04
    timeout-minutes: 175
    env:
      STEP: ${{ github.event_name == 'pull_request' && 'short' || (github.event_name == 'push' || inputs.baseline) && 'release' || 'nightly' }}
      BASELINE_REF: ${{ inputs.baseline }}
    steps:
      - &checkout
        uses: actions/checkout@v7
        with:
          persist-credentials: false
          fetch-depth: ${{ env.STEP == 'release' && '0' || '1' }}

      # The program is saved at once, because `actions/cache` would save it only after a green night.
      - &restore-program
        id: program
        uses: actions/cache/restore@v6
        with:
          path: shakedown-out/bin
          key: shakedown-program-${{ runner.arch }}-${{ hashFiles('ci/shakedown.sh') }}
      - &install
        name: Get shakedown
        run: sh ci/shakedown.sh install
      - &save-program
        if: steps.program.outputs.cache-hit != 'true'
        uses: actions/cache/save@v6
        with:
          path: shakedown-out/bin
          key: ${{ steps.program.outputs.cache-primary-key }}

      # This changes settings of the machine, so it is left to the owner of a self-hosted runner.
      - &allow
        name: Allow namespaces and FUSE
        if: runner.environment == 'github-hosted'
        run: sh ci/shakedown.sh allow
      - &doctor
        name: Show which faults work
        run: sh ci/shakedown.sh doctor
      # The step `release` builds the baseline first.
      - &build
        name: Build
        if: env.STEP != 'release'
        run: sh ci/shakedown.sh build

      - &restore-summary
        name: Get last night's summary
        if: env.STEP == 'nightly'
        uses: actions/cache/restore@v6
        with:
          path: shakedown-out/last
          key: shakedown-summary-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: shakedown-summary-
      - name: Nightly campaign
        if: env.STEP == 'nightly'
        timeout-minutes: 130
        run: sh ci/shakedown.sh nightly
      - name: Short campaign
        if: env.STEP == 'short'
        timeout-minutes: 40
        run: sh ci/shakedown.sh short
      - name: Release campaign
        if: env.STEP == 'release'
        timeout-minutes: 150
        run: sh ci/shakedown.sh release

      - &report
        name: Write the report
        if: always()
        run: sh ci/shakedown.sh report
      - &save-summary
        name: Keep the summary for the next night
        if: always() && env.STEP == 'nightly' && hashFiles('shakedown-out/report/summary.json') != ''
        uses: actions/cache/save@v6
        with:
          path: shakedown-out/last
          key: shakedown-summary-${{ github.run_id }}-${{ github.run_attempt }}
      - &upload-report
        name: Upload the report and junit.xml
        if: always()
        uses: actions/upload-artifact@v7
        with:
          name: shakedown-report-${{ github.run_attempt }}
          path: shakedown-out/report
          # The data of a crash finding can have files that begin with a dot.
          include-hidden-files: true
          retention-days: 30

  # A night on several machines. Steps that set up your toolchain are needed in `plan` and `shard` too.
  plan:
    if: >-
      github.event_name != 'pull_request' && github.event_name != 'push' && !inputs.baseline
      && vars.SHAKEDOWN_SHARDS != '' && vars.SHAKEDOWN_SHARDS != '1'
    runs-on: *runner
    timeout-minutes: 45
    env: &nightly
      STEP: nightly
    outputs:
      shards: ${{ steps.plan.outputs.shards }}
    steps:
      - *checkout
      - *restore-program
      - *install
      - *save-program
      - *allow
      - *build
      - *restore-summary
      - name: Plan the night
        id: plan
        run: sh ci/shakedown.sh plan
      - uses: actions/upload-artifact@v7
        with:
          name: shakedown-plan
          path: shakedown-out/shards/plan.jsonl
          overwrite: true
          retention-days: 7

  shard:
    needs: plan
    strategy:
      # A shard that finds a bug must not cancel the others.
      fail-fast: false
      matrix:
        shard: ${{ fromJSON(needs.plan.outputs.shards) }}
    runs-on: *runner
    timeout-minutes: 175
    env:
      STEP: nightly
      SHARD: ${{ matrix.shard }}
    steps:
      - *checkout
      - *restore-program
      - *install
      - *allow
      - *doctor
      - *build
      - &download-plan
        uses: actions/download-artifact@v8
        with:
          name: shakedown-plan
          path: shakedown-out/shards
      - name: Explore
        timeout-minutes: 130
        run: sh ci/shakedown.sh shard "$SHARD"
      - name: Pack the results
        if: always()
        run: sh ci/shakedown.sh pack "$SHARD"
      - if: always()
        uses: actions/upload-artifact@v7
        with:
          name: shakedown-shard-${{ matrix.shard }}
          # With the wildcard, the artifact keeps the name of the directory.
          path: shakedown-out/shards/shard-*
          include-hidden-files: true
          overwrite: true
          retention-days: 7

  merge:
    needs: [plan, shard]
    if: always() && needs.plan.result == 'success'
    runs-on: *runner
    timeout-minutes: 45
    env: *nightly
    steps:
      - *checkout
      - *restore-program
      - *install
      - *download-plan
      - uses: actions/download-artifact@v8
        with:
          pattern: shakedown-shard-*
          merge-multiple: true
          path: shakedown-out/shards
      - name: Merge the shards
        if: always()
        run: sh ci/shakedown.sh merge
      - *report
      - *save-summary
      - *upload-report
