#!/bin/sh
# Stands in for an entrypoint that is not the server. Such a script has its own arguments, and that of ScyllaDB also starts the
# service that reports to the vendor.
echo "error: the entrypoint $0 was started instead of the server" >&2
exit 1
