#!/bin/bash
# Prints what the entrypoint of a container sees, one fact a line. What depends on the machine is left out.

fact() { echo "$1: ${*:2}"; }
works() { if ("${@:2}") >/dev/null 2>&1; then fact "$1" yes; else fact "$1" no; fi; }

fact hostname "$(hostname) $HOSTNAME $(cat /etc/hostname)"
fact "canonical name" "$(hostname -f)"
fact "names of localhost" "$(while read -r _ names; do [[ $names = *localhost* ]] && echo -n "$names, "; done </etc/hosts)"
fact account "$(id -un):$(id -gn) $HOME $PWD $(umask)"
fact "owner of /etc" "$(find /etc -maxdepth 0 -printf %u)"
works "change to the own account" setpriv --reuid "$(id -u)" --regid "$(id -g)" --init-groups id
fact variables "$(compgen -e | while read -r name; do [[ $name = SHAKEDOWN_* ]] || echo -n "$name "; done)"
fact input "$(find /proc/self/fd/0 -printf %l)"

works "is process 1" test $$ = 1
echo "output of process 1: yes" >/proc/1/fd/1
works "variables of process 1" cat /proc/1/environ
works "/proc/sys is writable" test -w /proc/sys/vm/max_map_count
works "/proc/keys is masked" test -c /proc/keys
works "/sys has the own interfaces" test "$(cat /proc/net/dev | while read -r name _; do [[ $name = *: ]] && echo -n x; done)" = \
    "$(for _ in /sys/class/net/*/; do echo -n x; done)"
works "/sys/fs/cgroup has entries" compgen -G '/sys/fs/cgroup/*'
works "/.dockerenv exists" test -e /.dockerenv

GLOBIGNORE=/dev/core
fact devices /dev/*
works "a terminal can be opened" eval ': <>/dev/ptmx'
for path in /proc /sys /dev /dev/pts /dev/mqueue /dev/shm; do
    while read -r _ target kind options _; do
        [ "$target" = $path ] && fact "mount $path" "$kind ${options%%,*} $(find $path -maxdepth 0 -printf %m)"
    done </proc/self/mounts
done
works "the volume is writable" test -w /data
works "the read-only mount is writable" test -w /probe.sh
