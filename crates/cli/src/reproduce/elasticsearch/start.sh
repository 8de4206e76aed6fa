#!/bin/sh
# Starts a node without the scripts of a distribution, which Maven does not have for 1.1: start.sh LIB DIR SERIES
set -eu
home=$(dirname "$1")
configuration=$2/$3
set -- -Xms256m -Xmx256m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Des.path.conf="$configuration" -cp "$1/*"

if [ -d "$home/modules" ]; then
    cp "$home/config/log4j2.properties" "$configuration"
    export LIBFFI_TMPDIR="$configuration"
    set -- "$@" -Des.path.home="$home" -Des.distribution.flavor=default -Des.distribution.type=zip -Dlog4j2.disable.jmx=true
else
    set -- "$@" -Des.path.home="$configuration" -Des.foreground=yes
fi
exec "$home/java/bin/java" "$@" org.elasticsearch.bootstrap.Elasticsearch
