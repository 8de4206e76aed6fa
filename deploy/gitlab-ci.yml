# Tests this repository with shakedown in scheduled pipelines, and briefly for each merge request.
# Written by `shakedown new --ci gitlab`. The settings are in ci/shakedown.sh and campaign.toml.
#
# In a container, disk faults and the partitions of some systems need a privileged runner.
.shakedown:
  # Any image with glibc and curl in which your system builds. The clients of shipped systems need Python 3.14 or later.
  image: python:3.14-bookworm
  variables:
    # The number of machines that share the night. Change it here: `parallel` cannot read a variable of the project.
    SHAKEDOWN_SHARDS: &shards 1
  # It builds for itself, so it neither waits for other jobs nor fetches their artifacts.
  needs: []
  before_script:
    - sh ci/shakedown.sh install
    - sh ci/shakedown.sh allow
    - sh ci/shakedown.sh doctor

.shakedown-with-report:
  extends: .shakedown
  after_script:
    - sh ci/shakedown.sh report
  artifacts:
    when: always
    paths: [shakedown-out/report]
    expire_in: 30 days
    reports:
      junit: shakedown-out/report/junit.xml

shakedown-nightly:
  extends: .shakedown-with-report
  rules:
    - if: $CI_PIPELINE_SOURCE == "schedule" && $SHAKEDOWN_SHARDS == "1"
  timeout: 175m
  variables:
    # Leaves time for the report.
    RUNNER_SCRIPT_TIMEOUT: 160m
  cache: &nightly-cache
    key: shakedown-nightly-$CI_COMMIT_REF_SLUG
    when: always
    paths: [shakedown-out/bin, shakedown-out/last]
  script:
    - sh ci/shakedown.sh build
    - sh ci/shakedown.sh nightly

# With several machines, these three jobs replace shakedown-nightly.
shakedown-plan:
  extends: .shakedown
  rules:
    - if: &several $CI_PIPELINE_SOURCE == "schedule" && $SHAKEDOWN_SHARDS != "1"
  cache: *nightly-cache
  script:
    - sh ci/shakedown.sh build
    - sh ci/shakedown.sh plan
  artifacts:
    paths: [shakedown-out/shards/plan.jsonl]
    expire_in: 7 days

shakedown-shard:
  extends: shakedown-plan
  needs: [shakedown-plan]
  parallel: *shards
  timeout: 175m
  variables:
    RUNNER_SCRIPT_TIMEOUT: 160m
  cache:
    policy: pull
  script:
    - sh ci/shakedown.sh build
    - sh ci/shakedown.sh shard "$CI_NODE_INDEX"
  after_script:
    - sh ci/shakedown.sh pack "$CI_NODE_INDEX"
  artifacts:
    when: always
    # The merge gets the artifacts of all shards in one directory, so each has its own path.
    paths: [shakedown-out/shards/shard-$CI_NODE_INDEX]

shakedown-merge:
  extends: shakedown-nightly
  needs: [shakedown-plan, shakedown-shard]
  rules:
    - if: *several
      when: always
  before_script:
    - sh ci/shakedown.sh install
  script:
    - sh ci/shakedown.sh merge

# For a tag, or a pipeline that you start with the variable BASELINE_REF. Its step builds the baseline first.
shakedown-release:
  extends: .shakedown-with-report
  rules:
    - if: $CI_COMMIT_TAG || $BASELINE_REF
  timeout: 175m
  variables:
    GIT_DEPTH: "0"
    RUNNER_SCRIPT_TIMEOUT: 160m
  cache:
    key: shakedown-short
    when: always
    paths: [shakedown-out/bin]
  script:
    - sh ci/shakedown.sh release

shakedown-short:
  extends: .shakedown-with-report
  rules:
    - if: $CI_PIPELINE_SOURCE == "merge_request_event"
  interruptible: true
  timeout: 75m
  variables:
    RUNNER_SCRIPT_TIMEOUT: 60m
  cache:
    key: shakedown-short
    when: always
    paths: [shakedown-out/bin]
  script:
    - sh ci/shakedown.sh build
    - sh ci/shakedown.sh short
