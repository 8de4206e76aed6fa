#!/bin/sh
# Formats the data directory of a node before its first start, and then becomes the broker:
#   start.sh LIBS DATA CONFIGURATION NODES
libs=$1 data=$2 configuration=$3 nodes=$4

# A small heap, and no second compiler: three nodes start on two cores.
export JDK_JAVA_OPTIONS="-Xms64m -Xmx256m -Xss512k -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Dlog4j2.level=INFO"

[ -e "$data/meta.properties" ] ||
    java -cp "$libs/*" kafka.tools.StorageTool format --cluster-id 4L6g3nShT-eMCtK--X86sw --config "$configuration" || exit

set -- "$configuration"
[ "$nodes" != 1 ] || set -- "$@" --override default.replication.factor=1 --override min.insync.replicas=1
exec java -cp "$libs/*" kafka.Kafka "$@"
