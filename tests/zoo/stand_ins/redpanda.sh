#!/usr/bin/env bash
# Stands in for the wrapper of Redpanda, and starts Kafka: redpanda --redpanda-cfg FILE …
set -eu
if [ "$1" = --version ]; then
  echo "Kafka as a stand-in for Redpanda"
  exit
fi

bootstrap=$(dirname "$2")/.bootstrap.yaml
if ! grep -qx 'enable_metrics_reporter: false' "$bootstrap"; then
  echo "error: reports to the vendor are on: $bootstrap lacks 'enable_metrics_reporter: false'" >&2
  exit 1
fi
exec python3 -B /opt/twin/shared/stand_in.py kafka /opt/twin/libs "$2"
