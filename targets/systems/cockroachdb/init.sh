#!/bin/sh
# Initializes the cluster and creates the tables. $1 is the program, $2 the address of a node, $3 the file that creates the tables,
# $4 the isolation level of transactions, and $5 the number of nodes.
# At first every range has one replica, so the failure of one node could stop the cluster. The load has to wait until all have three.
set -eu
cockroach=$1 address=$2 schema=$3 isolation=$4 nodes=$5
sql() { "$cockroach" sql --insecure --host="$address" --database=postgres --format=tsv "$@"; }
# A sweep runs this again after a crash during the first start. A cluster that exists refuses, but runs queries.
"$cockroach" init --insecure --host="$address" || sql --execute='select 1'
until sql --file="$schema"; do sleep 1; done
missing='select count(*) from [show cluster ranges] where array_length(replicas, 1) < 3'
until [ "$nodes" -lt 3 ] || [ "$(sql --execute="$missing" | tail -n 1)" = 0 ]; do sleep 1; done
# A weaker level than serializable is raised without a message if the cluster has no licence for it.
actual=$(sql --execute="begin transaction isolation level $isolation; show transaction_isolation" | tail -n 1)
if [ "$actual" != "$isolation" ]; then
  echo "CockroachDB runs transactions at $actual instead of $isolation. This release needs an Enterprise licence for that level" >&2
  exit 1
fi
