#!/bin/sh
# The steps of the shakedown jobs. They also work on your own machine, from the root of the repository:
#   sh ci/shakedown.sh install|allow|doctor|build|nightly|short|release|report
# `nightly` continues a night that was interrupted. It and `release` take further options, such as `--budget 10m`.
# With SHAKEDOWN_SHARDS=4, these steps replace `nightly`: `plan`, then `shard 1` and `pack 1` up to `pack 4`, then `merge`.
set -eu

# Where shakedown comes from. Set either a release archive (a URL or a file) and its checksum,
archive=''
sha256=''
# or a git repository and the full hash of a commit. That needs rustup and a C compiler.
repository=''
commit=''

# The systems that come with shakedown and that the job installs, separated by spaces.
systems=''

# How long each machine explores in a night.
budget=20m

# Builds your system, and installs what it and its client need.
build() {
  : # for example: make
}

# What `release` takes from the checkout of the last good commit: your description, or else the program of a system that
# comes with shakedown. Both are paths in the repository.
description=''
server=''

# The tag or commit of the last good build. Without one, `release` takes the highest lower final version among the tags.
# The variable of the same name, as a run that was started by hand has it, comes first.
typed_ref=${BASELINE_REF:-}
BASELINE_REF=''

out=shakedown-out
advice=$out/advice.md
# The plan of a night on several machines, and what each of them hands to the merge.
shared=$out/shards
PATH="$PWD/$out/bin:$PATH"

fail() {
  echo "$0: $1" >&2
  exit 2
}

unpack_archive() {
  case $archive in
    *://*) curl --fail --silent --show-error --location --globoff --netrc-optional --retry 3 --output "$1/archive" --url "$archive" ;;
    *) cp -- "$archive" "$1/archive" ;;
  esac
  found=$(sha256sum <"$1/archive" | cut -d ' ' -f 1)
  [ "$found" = "$sha256" ] || fail "the checksum of the archive is $found, but sha256 is '$sha256'"

  tar -xzf "$1/archive" -C "$1" --strip-components 1
  mv "$1/shakedown" $out/bin/
}

compile_commit() {
  git init --quiet "$1"
  git -C "$1" fetch --quiet --depth 1 -- "$repository" "$commit"
  git -C "$1" checkout --quiet FETCH_HEAD
  [ "$(git -C "$1" rev-parse HEAD)" = "$commit" ] || fail "'$commit' is not the full hash of a commit"

  (cd "$1" && cargo build --release --locked --target-dir target)
  mv "$1/target/release/shakedown" $out/bin/
}

get_shakedown() {
  [ -n "$archive$repository" ] || fail "set archive and sha256, or repository and commit, at the top of this file"

  # The cache of the job may have another version. It gets no address, which can have a password.
  pin="$sha256 $commit $(uname -m)"
  if [ ! -f $out/bin/pin ] || [ "$(cat $out/bin/pin)" != "$pin" ]; then
    scratch=$(mktemp -d)
    trap 'rm -rf "$scratch"' EXIT
    rm -rf "${out:?}/bin"
    mkdir $out/bin
    if [ -n "$archive" ]; then unpack_archive "$scratch"; else compile_commit "$scratch"; fi
    printf '%s\n' "$pin" >$out/bin/pin
  fi
  $out/bin/shakedown --version
}

# Allows namespaces and FUSE on the whole machine, until its next boot. Without them, verdicts name the missing faults.
allow() {
  # Root needs neither setting, and in a container the first one would change the host.
  [ "$(id -u)" != 0 ] || return 0

  if grep -qs 1 /proc/sys/kernel/apparmor_restrict_unprivileged_userns; then
    sudo -n sysctl -w kernel.apparmor_restrict_unprivileged_userns=0 || echo "namespaces stay restricted"
  fi
  if [ -e /dev/fuse ] && [ ! -w /dev/fuse ]; then
    sudo -n chmod 666 /dev/fuse || echo "FUSE stays restricted"
  fi
}

install_systems() {
  for system in $systems; do
    shakedown install "$system" --yes --sudo
  done
}

campaign() {
  # The step `report` writes the job summary, so that there is one after a timeout too.
  unset GITHUB_STEP_SUMMARY
  rm -f $advice
  exec shakedown campaign --config campaign.toml --out $out/campaign --replace "$@"
}

# Fails unless SHAKEDOWN_SHARDS and the arguments are numbers.
check_shards() {
  for number in "${SHAKEDOWN_SHARDS:-}" "$@"; do
    case $number in
      '' | 0* | *[!0-9]*) fail "expected SHAKEDOWN_SHARDS and the number of a shard to be 1 or more, but found '$number'" ;;
    esac
  done
}

# Everything that the job uploads or caches of a campaign comes from here. Only a missing report is an error: a part of the
# night has no answer, and the whole has already failed the job and written the annotations.
publish() {
  GITHUB_ACTIONS='' shakedown campaign merge "$1" --out "$2" >/dev/null || [ -f "$2/index.html" ]
}

# Whether a directory has the plan of this night. The first digest of a plan is its own.
has_plan() {
  digest=$(head -n 1 $shared/plan.jsonl 2>/dev/null | grep -o '"digest":"[0-9a-f]*"' | head -n 1)
  [ -n "$digest" ] && head -n 1 "$1/plan.jsonl" 2>/dev/null | grep -o '"digest":"[0-9a-f]*"' | head -n 1 | grep -qF "$digest"
}

# One machine plans for all, because machines can differ in their date, their cache, and the bytes of their build.
plan() {
  rm -rf $shared $out/plan $out/shard-* $out/campaign $advice
  shakedown campaign plan --config campaign.toml --explore --budget $budget --previous $out/last/summary.json \
    --shards "$SHAKEDOWN_SHARDS" --out $out/plan/plan.jsonl "$@"

  # The job uploads the plan, so it gets the copy without secrets. Each shard puts them back.
  publish $out/plan $out/plan/published
  mkdir $shared
  mv $out/plan/published/plan.jsonl $shared/

  # GitHub makes its matrix from this list.
  echo "shards=[$(seq -s , "$SHAKEDOWN_SHARDS")]" >>"${GITHUB_OUTPUT:-/dev/null}"
}

shard() {
  number=$1
  shift

  # A runner may keep its files from an earlier night.
  has_plan "$out/shard-$number" || rm -rf "$out/shard-$number"

  # Other shards can make up for low coverage, so the merge decides whether the night is unknown.
  trap : INT TERM
  shakedown campaign run $shared/plan.jsonl --shard "$number/$SHAKEDOWN_SHARDS" --out "$out/shard-$number" "$@" || {
    status=$?
    [ $status = 3 ] || exit $status
  }
}

# Copies what the merge needs of a shard: its results, and the runs that did not pass.
pack() {
  own=$out/shard-$1
  packed=$shared/shard-$1
  rm -rf "$packed"
  if ! has_plan "$own"; then
    echo "Shard $1 did not start. See the log of the step that failed."
    return
  fi

  publish "$own" "$packed"
  shakedown prune "$packed" --max-size 90M
  rm -rf "$packed/bugs" "$packed/index.html" "$packed/junit.xml" "$packed"/summary.*
}

# Exits with the code of the night. A shard that was not packed counts as not run.
merge() {
  unset GITHUB_STEP_SUMMARY
  rm -rf $out/campaign $advice
  exec shakedown campaign merge $shared --out $out/campaign
}

# Builds the baseline and then this commit, and compares them. `--baseline` names a finished build instead.
release() {
  install_systems
  ref=''
  case " $* " in
    *' --baseline'*) ;;
    *) build_baseline; set -- --baseline "$baseline" "$@" ;;
  esac

  # A build may install into a shared place, and the tested commit has to be what stays there.
  (build)

  # The shell outlives an interrupt, so that the campaign can write its results.
  trap : INT TERM
  status=0
  (campaign --name release --explore --budget 20m "$@") || status=$?
  case $status in
    1 | 3) [ -z "$ref" ] || advise | tee $advice ;;
  esac
  exit $status
}

advise() {
  echo
  echo "This commit is not approved. If it has the tag of a final version, the next release would be compared with it."
  echo "To prevent that, delete the tag, or set BASELINE_REF to the last good build, $ref, at the top of ci/shakedown.sh."
}

# Sets `ref` and `baseline`.
build_baseline() {
  [ -n "$description$server" ] || fail "set description or server at the top of this file, or add --baseline with the last good build"
  ref=${typed_ref:-${BASELINE_REF:-$(last_release)}}
  good=$(git rev-parse --verify --end-of-options "$ref^{commit}") || fail "'$ref' is not a commit of this clone"
  echo "The baseline is $ref."

  # The answer names the baseline by this path. `--baseline` gives a comma and an equals sign a meaning of their own.
  git check-ref-format "refs/tags/$ref" || ref=$good
  checkout=$out/baseline/$(printf %s "$ref" | tr ,= --)
  baseline=$checkout/${description:-$server}

  # A build may ask git for its version, or fetch submodules.
  rm -rf $out/baseline
  git worktree add --quiet --force --detach "$checkout" "$good"
  [ -z "$description" ] || [ -e "$baseline" ] || copy_description
  (cd "$checkout" && build)
}

# The baseline is older than its description. A folder that it lacks too has the scripts and the client.
copy_description() {
  folder=$(dirname -- "$description")
  [ -d "$checkout/$folder" ] || git --literal-pathspecs ls-files -z -- "$folder" | git checkout-index --prefix "$checkout/" --stdin -z
  mkdir -p "$checkout/$folder"
  cp -- "$description" "$baseline"
}

# Prints the tag of the baseline. A commit without a version gets the release from which it differs by the fewest commits.
last_release() {
  own=$(git tag --no-column --points-at HEAD)
  pushed=${CI_COMMIT_TAG:-${GITHUB_REF_NAME:-}}
  candidates=$(git tag --no-column | OWN=$own PUSHED=$pushed earlier_releases) || fail "the tags have several series; set BASELINE_REF"
  [ -n "$candidates" ] || fail "there is no tag of an earlier final version; set BASELINE_REF"

  echo "$candidates" | while read -r version tag; do
    echo "$(git rev-list --count "refs/tags/$tag..HEAD") $version $tag"
  done | LC_ALL=C sort -k 1,1n -k 2,2r | head -n 1 | cut -d ' ' -f 3
}

# Reads tags, and prints the highest final version below that of this commit, in the same series. If this commit has no version,
# it prints all final versions. A line has a key for sorting, and the tag. The series is the text before the version.
earlier_releases() {
  LC_ALL=C awk '
    function parse(tag,    suffix, numbers, count, place) {
      if (!match(tag, /[0-9]+([._][0-9]+)+/) && !match(tag, /[0-9]+/)) return 0
      series = substr(tag, 1, RSTART - 1)
      suffix = tolower(substr(tag, RSTART + RLENGTH))
      is_final = suffix ~ /^([-._](final|release|stable|ga|post[0-9]+))?([+].*)?$/
      count = split(substr(tag, RSTART, RLENGTH), numbers, /[._]/)
      version = "v"
      for (place = 1; place <= 6; place++) version = version sprintf("%020.0f", numbers[place])
      version = version sprintf("%020.0f", suffix ~ /^[-._]post[0-9]/ ? substr(suffix, 6) + 1 : 0)
      # `v1.4` may move, and `v1.4.0` does not.
      key = version "." count
      return 1
    }
    BEGIN {
      for (place = split(ENVIRON["OWN"], tags, "\n"); place > 0; place--) own[tags[place]] = 1
      is_pushed = (ENVIRON["PUSHED"] in own) && parse(ENVIRON["PUSHED"])
      for (tag in own) {
        if (is_pushed && tag != ENVIRON["PUSHED"] || !parse(tag)) continue
        if (!(series in limit) || version > limit[series]) limit[series] = version
        has_version = 1
      }
    }
    !($0 in own) && parse($0) && is_final && (!has_version || (series in limit) && version < limit[series]) {
      if (found++ && series != first_series) is_ambiguous = 1
      first_series = series
      if (!has_version) print key, $0
      else if (key " " $0 > highest) highest = key " " $0
    }
    END {
      if (highest != "") print highest
      exit is_ambiguous
    }'
}

report() {
  rm -rf $out/report
  if [ ! -f $out/campaign/plan.jsonl ]; then
    echo "The campaign did not start. See the log of the step that failed." | tee -a "${GITHUB_STEP_SUMMARY:-/dev/null}"
    return
  fi

  publish $out/campaign $out/report
  [ ! -f $advice ] || cat $advice >>$out/report/summary.md
  tee -a "${GITHUB_STEP_SUMMARY:-/dev/null}" <$out/report/summary.md

  mkdir -p $out/last
  cp $out/report/summary.json $out/last/

  # GitLab accepts artifacts of 100 MB by default.
  shakedown prune $out/report --max-size 90M
}

[ $# -gt 0 ] || fail "name a step; the top of this file lists them"
step=$1
shift

mkdir -p $out
echo '*' >$out/.gitignore

case $step in
  install) get_shakedown ;;
  allow) allow ;;
  doctor) shakedown doctor "$@" ;;
  build) install_systems; build ;;
  nightly) campaign --explore --budget $budget --previous $out/last/summary.json "$@" ;;
  plan) check_shards; plan "$@" ;;
  shard) check_shards "${1:-}"; shard "$@" ;;
  pack) check_shards "${1:-}"; pack "$1" ;;
  merge) merge ;;
  short) campaign --budget 30m --seeds 1 "$@" ;;
  release) release "$@" ;;
  report) report ;;
  *) fail "unknown step '$step'" ;;
esac
