#!/bin/sh
# The steps of the shakedown jobs. They also work on your own machine, from the root of the repository:
#   sh ci/shakedown.sh install|allow|doctor|build|nightly|short|release|report
# `nightly` continues a night that was interrupted. It and `release` take further options, such as `--budget 10m`.
# With SHAKEDOWN_SHARDS=4, these steps replace `nightly`: `plan`, then `shard 1` and `pack 1` up to `pack 4`, then `merge`.
set -eu

# Where shakedown comes from. Set either a release archive (a URL or a file) and its checksum,
archive=''
sha256=''
# or a git repository and the full hash of a commit. That needs a C compiler; without Cargo, the job downloads Rust for this build.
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

# The tag or commit of the last good build. Without one, `release` takes the highest lower final version among the tags,
# and also tries the upgrade from the one before.
# The variable of the same name, as a run that was started by hand has it, comes first.
typed_ref=${BASELINE_REF:-}
BASELINE_REF=''

out=shakedown-out
advice=$out/advice.md
# The upgrade from the release before the baseline, and why it keeps a release from being approved.
earlier=$out/earlier
objection=$out/objection.md
# The plan of a night on several machines, and what each of them hands to the merge.
shared=$out/shards
PATH="$PWD/$out/bin:$PATH"

# Cassandra 5 does not run on Java 25, the default of GitHub's runners.
older_java=${JAVA_HOME_21_X64:-}
case " $systems " in
  *' cassandra '*) [ -z "$older_java" ] || PATH="$older_java/bin:$PATH" ;;
esac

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

  (
    cd "$1"
    command -v cargo >/dev/null || get_rust
    cargo build --release --locked --target-dir target
  )
  mv "$1/target/release/shakedown" $out/bin/
}

# Installs the toolchain that the current folder names, below that folder. An image has either a new Python or Rust.
get_rust() {
  export RUSTUP_HOME="$PWD/target/rustup" CARGO_HOME="$PWD/target/cargo"
  PATH="$CARGO_HOME/bin:$PATH"
  curl --fail --silent --show-error --location --proto '=https' --retry 3 --output rustup-init.sh https://sh.rustup.rs
  sh rustup-init.sh -y --no-modify-path --default-toolchain none
  rustup toolchain install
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
  rm -f $advice $objection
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
  rm -rf $shared $out/plan $out/shard-* $out/campaign $advice $objection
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
  rm -rf $out/campaign $advice $objection
  exec shakedown campaign merge $shared --out $out/campaign
}

# Builds the last releases and then this commit, and compares them. `--baseline` names a finished build instead.
release() {
  install_systems
  rm -rf $earlier $earlier.log $objection
  ref=''
  before=''
  case " $* " in
    *' --baseline'*) ;;
    *) build_releases "$@"; set -- --baseline "$baseline" "$@" ;;
  esac

  # A build may install into a shared place, and the tested commit has to be what stays there.
  (build)

  # The shell outlives an interrupt, so that the campaign can write its results.
  is_interrupted=''
  trap is_interrupted=yes INT TERM

  began=$(date +%s)
  doubt=''
  [ -z "$before" ] || doubt=$(upgrade_from_earlier "$@") || doubt='could not be tested'
  [ -z "$is_interrupted" ] || exit 5
  set -- --name release --explore --budget $((20 * 60 - $(date +%s) + began))s "$@"

  status=0
  if [ -z "$doubt" ]; then
    (campaign "$@") || status=$?
  else
    # The answer of this campaign knows nothing of the doubt.
    echo "The upgrade from $before $doubt. The comparison with $ref follows; $out/campaign.log has its progress."
    (campaign "$@") >$out/campaign.log 2>&1 || status=$?
    [ $status != 0 ] || object
    cat $out/campaign.log
  fi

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

# Ends a release that is no worse than its baseline, but may have a defect of that one.
object() {
  [ ! -f $earlier.log ] || cat $earlier.log
  {
    echo "## Answer: not decided: the upgrade from $before $doubt"
    echo
    echo "This commit is no worse than its baseline, $ref. But that tag may have been rejected, and users may still run $before."
    echo
    echo "If $ref was not released, delete that tag, and start this job again."
    echo "If all users go through $ref, start the job again with BASELINE_REF=$ref."
  } >$objection
  echo
  sed 's/^## Answer/answer/' $objection
  exit 3
}

# Makes one upgrade without faults from the release before the baseline. Prints what became of it, unless it has passed.
upgrade_from_earlier() {
  # A job that is killed now must not report an older campaign.
  rm -rf $out/campaign
  if [ -z "$earlier_build" ]; then
    echo "was not tested, because that release does not build"
    return
  fi
  echo "Trying the upgrade from $before; $earlier.log has its progress." >&2

  # The first two arguments name the baseline. Speed and exploration are only about that one.
  shift 2
  previous=''
  separator=--
  for word; do
    shift
    case $previous,$word in
      --limit,* | *,--limit | *,--limit=* | *,--explore) ;;
      *) set -- "$@" "$word" ;;
    esac
    [ "$word" != -- ] || separator=''
    previous=$word
  done

  trap : INT TERM
  status=0
  GITHUB_STEP_SUMMARY=/dev/null shakedown campaign --config campaign.toml --out $earlier --name release-earlier \
    --baseline "$earlier_build" --budget 8m --fail-fast "$@" $separator --faults upgrade >$earlier.log 2>&1 || status=$?

  # Without a change in its roles or packages, this commit only goes back to that release.
  equal='"differences":\{"roles":\{("[^"]*":"(unchanged|unreached)",?)*\}(,"shared_packages":\{[^}]*\})?\}'
  case $status in
    0) ;;
    1) echo "failed" ;;
    3) head -n 1 $earlier/plan.jsonl | grep -qE "$equal" || echo "decided nothing" ;;
    *) echo "could not be tested" ;;
  esac
}

# Sets `ref` and `baseline`, and for the release before it `before` and `earlier_build`.
build_releases() {
  [ -n "$description$server" ] || fail "set description or server at the top of this file, or add --baseline with the last good build"
  ref=${typed_ref:-${BASELINE_REF:-$(last_release)}}
  git rev-parse --verify --end-of-options "$ref^{commit}" >/dev/null || fail "'$ref' is not a commit of this clone"
  echo "The baseline is $ref."
  empty_checkouts
  check_out "$ref"
  build_checkout
  baseline=$checked_out

  case " $* " in
    *' --accept-missing'*upgrade*) return ;;
  esac
  [ -z "$typed_ref$BASELINE_REF" ] || return 0
  before=$(git tag --no-column | OWN=$ref PUSHED=$ref earlier_releases | cut -d ' ' -f 2)
  [ -n "$before" ] || return 0

  echo "The release before it is $before."
  check_out "$before"

  # In a condition, the shell would go on after a failed command of the build.
  set +e
  (set -e; build_checkout)
  built=$?
  set -e
  if [ $built = 0 ]; then earlier_build=$checked_out; else earlier_build=''; fi
}

# Sets `checkouts` to an empty folder. Test runners and linters would find one in the project. One in /tmp could later be
# replaced by another user, and `campaign retest` would run their files.
empty_checkouts() {
  project=$(pwd -P)
  for cache in "${XDG_CACHE_HOME:-}" "${HOME:-}/.cache" ''; do
    case $cache in /*) ;; *) continue ;; esac
    cache=$(realpath -m -- "$cache")
    case $cache/ in "$project"/*) continue ;; esac
    if (umask 022 && mkdir -p "$cache/shakedown-baselines") && is_private "$cache/shakedown-baselines"; then break; fi
  done
  [ -n "$cache" ] || fail "the baseline needs a folder outside the project that only you can write; set XDG_CACHE_HOME to one"

  checkouts=$cache/shakedown-baselines/$(basename "$project" | tr ,= --)-$(printf %s "$project" | cksum | cut -d ' ' -f 1)
  git worktree list --porcelain | while read -r key path; do
    case "$key $path" in
      "worktree $checkouts"/* | "worktree $project/$out/baseline"/*) rm -rf "$path" && git worktree remove --force "$path" ;;
    esac
  done
  rm -rf "$checkouts" $out/baseline
  mkdir -m 755 "$checkouts"
}

# Whether no other user can replace a folder. In one with the sticky bit, such as /tmp, users can replace only their own entries.
# Many distributions give each user a group of the same name, and let it write.
is_private() {
  [ -n "$(find "$1" -maxdepth 0 -type d -user "$(id -u)" ! -perm /022)" ] || return 1
  above=$1
  while [ "$above" != / ]; do
    above=$(dirname "$above")
    [ -n "$(find "$above" -maxdepth 0 \( -user "$(id -u)" -o -user 0 \))" ] || return 1
    [ -z "$(find "$above" -maxdepth 0 -perm /002 ! -perm -1000)" ] || return 1
    [ -z "$(find "$above" -maxdepth 0 -perm /020 ! -perm -1000)" ] || [ "$(stat -c %G "$above")" = "$(id -un)" ] || return 1
  done
}

# Sets `checkout` for a tag or commit, and `checked_out` to its description or server.
check_out() {
  good=$(git rev-parse --verify --end-of-options "$1^{commit}")

  # The answer names the baseline by this path. `--baseline` gives a comma and an equals sign a meaning of their own.
  git check-ref-format "refs/tags/$1" || set -- "$good"
  checkout=$checkouts/$(printf %s "$1" | tr ,= --)
  checked_out=$checkout/${description:-$server}

  # A build may ask git for its version, or fetch submodules.
  (umask go-w && git worktree add --quiet --force --detach "$checkout" "$good")
  [ -z "$description" ] || [ -e "$checked_out" ] || copy_description
}

build_checkout() {
  (umask go-w && cd "$checkout" && build)

  # By this mark, shakedown knows the shared packages that a later build replaces. The times of files advance in steps.
  [ -z "$description" ] || touch "$(dirname -- "$checked_out")/.shakedown-built"
  sleep 0.02
}

# The baseline is older than its description. A folder that it lacks too has the scripts and the client.
copy_description() {
  folder=$(dirname -- "$description")
  [ -d "$checkout/$folder" ] || git --literal-pathspecs ls-files -z -- "$folder" | git checkout-index --prefix "$checkout/" --stdin -z
  mkdir -p "$checkout/$folder"
  cp -- "$description" "$checked_out"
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
# A suffix that is not known to be final, such as `-ee`, is final if this commit has it too and it does not mark a candidate.
earlier_releases() {
  LC_ALL=C awk '
    function parse(tag,    start, size, numbers, count, place, patch) {
      if (!match(tag, /[0-9]+([._][0-9]+)+/) && !match(tag, /[0-9]+/)) return 0
      start = RSTART
      size = RLENGTH
      if (match(substr(tag, start), /^(19|20)[0-9][0-9](-[0-9][0-9]?)+([._][0-9]+)*/)) size = RLENGTH
      series = substr(tag, 1, start - 1)
      suffix = tolower(substr(tag, start + size))
      sub(/[+].*/, "", suffix)

      # OpenSSL counts its patches in letters: 1.1.1, 1.1.1a, and after 1.1.1z comes 1.1.1za.
      if (match(suffix, /^[-._]post[0-9]+$/)) patch = substr(suffix, 6) + 1
      else if (match(suffix, /^z?[a-z]$/)) patch = 26 * (RLENGTH - 1) + index("abcdefghijklmnopqrstuvwxyz", substr(suffix, RLENGTH))
      if (patch || suffix ~ /^[-._](final|release|stable|lts|ga)$/) suffix = ""

      # What follows the mark of a candidate is its number, and the rest names the edition: `-rc2-ee`.
      edition = suffix "-"
      candidate = "(alpha|beta|rc|cr|dev|devel|pre|preview|prerelease|prestable|testing|test|snapshot|nightly|canary|next|new|unstable|" \
        "experimental|insiders?|milestone|candidate|draft|wip|ea|eap|[abcm][-._]?[0-9]+)"
      is_candidate = sub("(^|[-._])" candidate "([-._]?[0-9]+)*[-._]", "-", edition)
      gsub(/[-._0-9]/, "", edition)

      # A build number may follow the edition: `-ee.2`. A number alone may also be that of a candidate, so it orders nothing.
      if (edition != "" && match(suffix, /[0-9]+$/)) patch = substr(suffix, RSTART) + 1
      if (suffix ~ /^[-._0-9]+$/) edition = "0"

      count = split(substr(tag, start, size), numbers, /[-._]/)
      version = "v"
      for (place = 1; place <= 6; place++) version = version sprintf("%020.0f", numbers[place])
      version = version sprintf("%020.0f", is_candidate ? 0 : patch)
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
        editions[edition] = 1
        has_version = 1
      }
    }
    !($0 in own) && parse($0) && !is_candidate && (edition == "" || edition in editions) {
      if (has_version && !((series in limit) && version < limit[series])) next
      # Of two tags with one version, the one of the same edition is nearer.
      key = key (edition == "0" ? 0 : edition == "" ? 1 : 2)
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

  if [ -f $objection ]; then
    report_objection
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

# The pages of the campaign would approve the release, so they come second.
report_objection() {
  mkdir $out/report
  cp $objection $out/report/summary.md
  publish $out/campaign $out/report/baseline
  shakedown prune $out/report/baseline --max-size 45M
  links='<p><a href="baseline/index.html">The comparison with the baseline</a></p>'

  if [ -f $earlier/plan.jsonl ]; then
    publish $earlier $out/report/earlier
    shakedown prune $out/report/earlier --max-size 45M
    links='<p><a href="earlier/index.html">The upgrade from the release before the baseline</a></p>'$links
    { echo; sed '1s/^## Answer/### That upgrade alone/' $out/report/earlier/summary.md; } >>$out/report/summary.md
  fi
  tee -a "${GITHUB_STEP_SUMMARY:-/dev/null}" <$out/report/summary.md

  text=$(sed 's/&/\&amp;/g; s/</\&lt;/g; s/^## //' $objection)
  printf '<!doctype html><meta charset="utf-8"><title>Not decided</title><pre>%s</pre>%s\n' "$text" "$links" >$out/report/index.html
  printf '<testsuite name="release" tests="1" errors="1"><testcase name="earlier upgrade"><error>%s</error></testcase></testsuite>\n' \
    "$text" >$out/report/junit.xml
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
