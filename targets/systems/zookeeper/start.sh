#!/bin/sh
# Prepares the data directory of a node, and then becomes the server:
#   start.sh LIBS DATA NUMBER CONFIGURATION [JAVA_OPTION...]
set -eu
libs=$1 data=$2 number=$3 configuration=$4
shift 4
here=$(dirname "$0")

mkdir -p "$data"
echo "$number" > "$data/myid"

# ZooKeeper records its members by rewriting its configuration, so that is a part of its data.
if [ ! -e "$data/zoo.cfg" ]; then
    cp "$configuration" "$data/first.cfg"
    sync "$data/first.cfg"
    mv "$data/first.cfg" "$data/zoo.cfg"
fi

# A small heap, and no second compiler: three nodes start on two cores. The superuser is that of `admin.py`.
exec java -Xmx128m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Dlogback.configurationFile="$here/logback.xml" \
    -Dzookeeper.DigestAuthenticationProvider.superDigest=super:4/EpCOdKu1inxoGl9KAGwIyywd8= \
    "$@" -cp "$libs/*" org.apache.zookeeper.server.quorum.QuorumPeerMain "$data/zoo.cfg"
