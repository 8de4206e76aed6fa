"""A process manager. It restarts its program, and logs the exits in the words of supervisord.

Usage: manager.py PROGRAM [ARGUMENT...]
"""

import os
import signal
import sys
import time

RESTART_DELAY_S = 0.1


def supervise(command: list[str]) -> int:
    """Runs the program once, and returns its wait status. SIGTERM stops both."""
    child = os.posix_spawnp(command[0], command, os.environ, setsigmask=[])

    while True:
        if signal.sigwait([signal.SIGTERM, signal.SIGCHLD]) == signal.SIGTERM:
            os.kill(child, signal.SIGTERM)
            os.waitpid(child, 0)
            sys.exit()

        ended, status = os.waitpid(child, os.WNOHANG)
        if ended:
            return status


def main() -> None:
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM, signal.SIGCHLD])

    while True:
        code = os.waitstatus_to_exitcode(supervise(sys.argv[1:]))
        how = f"terminated by {signal.Signals(-code).name}" if code < 0 else f"exit status {code}"
        print(f"WARN exited: server ({how}; not expected)", file=sys.stderr)
        time.sleep(RESTART_DELAY_S)


if __name__ == "__main__":
    main()
