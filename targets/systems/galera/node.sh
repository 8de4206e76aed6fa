#!/bin/sh
# One node of Galera. $1 is the server, $2 the data directory, $3 the number of the node, $4 the number of
# nodes, and all others are arguments of the server.
set -eu
server=$1 data=$2 index=$3 nodes=$4
shift 4
mariadb=$(dirname "$0")/mariadb.sh
# The server looks for `wsrep_sst_slow` there.
PATH=$PATH:$(dirname "$0")

# As `galera_recovery` does: with the position of its last commit, a node needs only the later transactions, not a full copy.
recover_position() {
  position=
  if [ -e "$data/database/grastate.dat" ]; then
    # An open port would look as if the server had started. If this step fails, the node starts without a position.
    position=$("$mariadb" "$server" "$data" "$@" --wsrep-recover --skip-networking 2>&1 |
      sed -n 's/.*WSREP: Recovered position: *//p')
  fi
}

# A single node has no cluster to join.
if [ "$nodes" = 1 ]; then
  recover_position "$@"
  exec "$mariadb" "$server" "$data" "$@" --wsrep-new-cluster ${position:+"--wsrep-start-position=$position"}
fi

# Only the first start of the first node creates a cluster. A later one would create a second cluster beside the first.
if [ "$index" = 1 ] && [ ! -e "$data/database" ]; then
  "$mariadb" "$server" "$data" "$@" --wsrep-new-cluster && exit
  [ -e "$data/database" ] || exit 1
fi

# The server ends if a state transfer is interrupted. It is started again, as by a service manager.
while true; do
  recover_position "$@"
  "$mariadb" "$server" "$data" "$@" ${position:+"--wsrep-start-position=$position"} && exit
  echo "the server ended with exit status $?" >&2
  sleep 1
done
