#!/bin/sh
# Starts the server on a temporary copy of the data in this folder. It needs no shakedown, and Ctrl-C ends it.
#
#   sh start.sh [NODE...]              the nodes to start
#   SERVER=/other/build sh start.sh    another build of the server whose data was cut
#   SYSTEM=/other/folder sh start.sh   another version of the scripts beside the description
#   IMAGE=/other/root sh start.sh      the unpacked files of an image, for nodes that have one
set -eu
finding=$(cd "$(dirname "$0")" && pwd)

absolute() {
  case $1 in /*) echo "$1" ;; *) echo "$PWD/$1" ;; esac
}

# Prints the path of a program. If it is not at its recorded place, PATH may have one of that name. $2 is what the user has named.
program() {
  if [ -e "$1" ]; then absolute "$1"; return; fi
  found=$(command -v "${2:-${1##*/}}") || { echo "cannot find $1; put it in PATH, or name your server with SERVER=FILE" >&2; exit 2; }
  [ -n "${2:-}" ] || echo "using $found in place of $1" >&2
  echo "$found"
}

# The original folder may have more files than its copy, and is used while those are unchanged.
choose_system() {
  changed=$(cd "$finding/$2" && find . -type f ! -name '*.pyc' ! -exec cmp -s {} "$1/{}" ';' -print)
  if [ -z "$changed" ]; then system=${SYSTEM:-$1}; else system=${SYSTEM:-$finding/$2}; fi
  system=$(absolute "$system")
}
[ -z "${IMAGE:-}" ] || IMAGE=$(absolute "$IMAGE")

# A node from an image runs in a copy of its files. Nodes that listen on all addresses can only run one at a time.
copy_image() {
  bwrap=$(command -v bwrap) || { echo "a node from an image needs bwrap; install bubblewrap" >&2; exit 2; }
  cp -a "${IMAGE:-$1}" "$2"
}

# The options that keep such a node from changing the kernel. bubblewrap alone leaves /proc/sys writable for root.
read_only() {
  for path; do echo --ro-bind-try "$path" "$path"; done
}
masked() {
  for path; do
    if [ -d "$path" ]; then
      echo --tmpfs "$path" --remount-ro "$path"
    elif [ -e "$path" ]; then
      echo --dev-bind /dev/null "$path"
    fi
  done
}

#VARIABLES

# The data of a cluster has the addresses of its nodes, so they get a network of their own.
if [ -n "$own_network" ]; then
  [ -n "${IN_OWN_NETWORK:-}" ] || exec env IN_OWN_NETWORK=1 unshare --map-root-user --net sh "$0" "$@"
  PATH=$PATH:/usr/sbin:/sbin
  ip link set lo up
  for address in $own_network; do ip address add "$address/32" dev lo; done
  echo "Run clients with: nsenter --target $$ --user --net --preserve-credentials COMMAND" >&2
fi

# Some servers refuse to run as root.
ordinary_user=
if [ "$(id -u)" = 0 ]; then ordinary_user='unshare --map-user=1000 --map-group=1000'; fi

# Data that has its own path in a file or a link is started at that path, if it is free.
work=$recorded_in
created=$work
until [ -e "$(dirname "$created")" ]; do created=$(dirname "$created"); done
has_path() { grep -rqsF "$work" "$finding"/nodes/*/data "$finding/state" || ls -lR "$finding" | grep -qF " -> $work"; }
if has_path && mkdir -m 700 "$created" 2>/dev/null; then
  mkdir -p "$work"
else
  work=$(mktemp -d)
  created=$work
fi

pids=
trap 'kill $pids 2>/dev/null || true; wait; chmod -R u+w "$work"; rm -rf "$work"
  while [ "$work" != "$created" ] && work=$(dirname "$work"); do rmdir "$work" || break; done' EXIT
trap 'exit 130' HUP INT TERM
cp -a "$finding/nodes" "$work"
if [ -d "$finding/state" ]; then cp -a "$finding/state" "$work"; else mkdir "$work/state"; fi
# In the artifact of a campaign: links, and files with names that CI systems refuse.
if [ -f "$finding/files.tar" ]; then tar -xf "$finding/files.tar" -C "$work"; fi
cd "$work"

#FILES

# Waits until a port is open, for at most 20 s: a role may have none, or may not be among the started nodes.
wait_for() {
  tries=0
  until grep -qs ":$(printf %04X "$2") [0-9A-F:]* 0A" /proc/net/tcp /proc/net/tcp6; do
    tries=$((tries + 1))
    [ "$tries" -lt 200 ] || { echo "going on without port $2 of $1" >&2; return; }
    sleep 0.1
  done
}

start() {
  case $1 in
#NODES
    *) echo "there is no node $1" >&2; exit 2 ;;
  esac
}

[ $# -gt 0 ] || set -- $first_nodes
for node; do
  start "$node" &
  pids="$pids $!"
done
for pid in $pids; do wait "$pid"; done
