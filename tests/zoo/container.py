"""Runs a command that can neither create namespaces nor mount, as in a container with default rights.

It installs a seccomp filter for x86-64; see seccomp(2).
"""

import ctypes
import errno
import os
import struct
import sys

# Classic BPF.
LOAD_WORD = 0x20
JUMP_IF_EQUAL = 0x15
JUMP_IF_ANY_BIT = 0x45
RETURN = 0x06

# Offsets in `struct seccomp_data`, and results of a filter.
CALL = 0
FIRST_ARGUMENT = 16
ALLOW = 0x7FFF_0000
FAIL = 0x0005_0000

PR_SET_SECCOMP = 22
PR_SET_NO_NEW_PRIVS = 38
SECCOMP_MODE_FILTER = 2

FORBIDDEN = {"mount": 165, "unshare": 272, "setns": 308, "fsopen": 430}
CLONE = 56
CLONE3 = 435
NEW_MOUNTS_USERS_OR_NETWORK = 0x0002_0000 | 0x1000_0000 | 0x4000_0000


def instruction(code: int, operand: int, otherwise_skip: int = 0) -> bytes:
    return struct.pack("HBBI", code, 0, otherwise_skip, operand)


def fail_if(jump: int, operand: int, error: int) -> list[bytes]:
    return [instruction(jump, operand, otherwise_skip=1), instruction(RETURN, FAIL | error)]


def main() -> None:
    program = [instruction(LOAD_WORD, CALL)]
    for call in FORBIDDEN.values():
        program += fail_if(JUMP_IF_EQUAL, call, errno.EPERM)

    # A filter cannot read the flags of clone3. With this error the C library uses clone instead.
    program += fail_if(JUMP_IF_EQUAL, CLONE3, errno.ENOSYS)
    flags = [instruction(LOAD_WORD, FIRST_ARGUMENT)]
    flags += fail_if(JUMP_IF_ANY_BIT, NEW_MOUNTS_USERS_OR_NETWORK, errno.EPERM)
    program += [instruction(JUMP_IF_EQUAL, CLONE, otherwise_skip=len(flags)), *flags, instruction(RETURN, ALLOW)]

    code = ctypes.create_string_buffer(b"".join(program))
    header = struct.pack("HP", len(program), ctypes.addressof(code))
    prctl = ctypes.CDLL(None, use_errno=True).prctl
    if prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) or prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, header, 0, 0):
        sys.exit(f"cannot install the filter: {os.strerror(ctypes.get_errno())}")
    os.execvp(sys.argv[1], sys.argv[1:])


if __name__ == "__main__":
    main()
