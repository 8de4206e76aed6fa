#!/bin/bash
# Prints a node's response to a command of four letters: ask.sh IP PORT COMMAND
set -eu
exec 3<> "/dev/tcp/$1/$2"
printf %s "$3" >&3
exec cat <&3
