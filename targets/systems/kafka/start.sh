#!/bin/sh
# Formats the data directory of a node before its first start, and then becomes the broker:
#   start.sh LIBS DATA CONFIGURATION NODES
set -eu
libs=$1 data=$2 configuration=$3 nodes=$4

# A small heap, and no second compiler: three nodes start on two cores.
export JDK_JAVA_OPTIONS="-Xms64m -Xmx256m -Xss512k -XX:+UseSerialGC -XX:TieredStopAtLevel=1"
logging=-Dlog4j.configuration=file:$(dirname "$0")/log4j.properties
release_3=$(find "$libs/" -name 'kafka_*-3.*.jar')
[ -n "$release_3" ] || logging=-Dlog4j2.level=INFO

# Releases before 3.9 refuse to advertise the listener of a controller.
before_3_9=$(find "$libs/" -name 'kafka_*-3.[0-8].*.jar')
if [ -n "$before_3_9" ]; then
    sed '/^advertised.listeners=/s/,CONTROLLERS:.*//' "$configuration" > "$configuration.3"
    configuration=$configuration.3
fi

[ -e "$data/meta.properties" ] ||
    java "$logging" -cp "$libs/*" kafka.tools.StorageTool format --cluster-id 4L6g3nShT-eMCtK--X86sw --config "$configuration"

set -- "$configuration"
[ "$nodes" != 1 ] || set -- "$@" --override min.insync.replicas=1 --override transaction.state.log.min.isr=1
exec java "$logging" -cp "$libs/*" kafka.Kafka "$@"
