#!/bin/sh
# Creates the cluster: init.sh IP:PORT...
set -eu
if [ $# -ge 6 ]; then
  exec redis-cli --cluster create "$@" --cluster-replicas 1 --cluster-yes
fi

# Fewer nodes are all masters. `--cluster create` needs three, and cannot run again after a crash.
slots=16384
index=0
for node; do
  first=$((slots * index / $#))
  index=$((index + 1))
  own_slots=$(seq $first $((slots * index / $# - 1)))
  # A node that has its slots responds with an error, and the exit code is 0.
  redis-cli -u "redis://$node" cluster addslots $own_slots
  [ "$node" = "$1" ] || redis-cli -u "redis://$node" cluster meet "${1%:*}" "${1##*:}"
  # Redis writes the slots into nodes.conf without an fsync. This command has one.
  redis-cli -u "redis://$node" cluster saveconfig
done
