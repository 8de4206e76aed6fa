#!/bin/sh
# Starts the server on a temporary copy of the data in this folder. It needs no shakedown, and Ctrl-C ends it.
#
#   sh start.sh [NODE...]              the nodes to start
#   SERVER=/other/build sh start.sh    another build of the server
set -eu
finding=$(cd "$(dirname "$0")" && pwd)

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

work=$(mktemp -d)
pids=
trap 'kill $pids 2>/dev/null || true; wait; chmod -R u+w "$work"; rm -rf "$work"' EXIT
trap 'exit 130' HUP INT TERM
cp -a "$finding/nodes" "$work"
cd "$work"

#FILES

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
