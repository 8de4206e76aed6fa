// A correct server with one habit: server.c HABIT. A thread calls `step` and prints a line, again and again.
//
//   jobs     runs this program as a job in each round; without a habit it exits at once
//   traps    handles SIGTRAP, blocks it during `step`, and raises it afterwards
//   ignores  ignores SIGTRAP
//   sandbox  has a thread that waits at a socket, and dies at `getsockopt`
//   headless its main thread exits at once
//   retires  its main thread exits when the file `retire` appears
#define _GNU_SOURCE
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <pthread.h>
#include <signal.h>
#include <spawn.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

static const char *habit;
static volatile sig_atomic_t steps, traps;

static int has(const char *name) { return strstr(habit, name) != NULL; }

static void require(int holds, const char *otherwise) {
    if (!holds) {
        fprintf(stderr, "%s\n", otherwise);
        abort();
    }
}

__attribute__((noinline)) void step(void) { steps++; }

static void on_trap(int) { traps++; }

static void step_and_trap(void) {
    sigset_t all, before;
    sigfillset(&all);
    pthread_sigmask(SIG_BLOCK, &all, &before);
    step();
    pthread_sigmask(SIG_SETMASK, &before, NULL);

    raise(SIGTRAP);
    require(traps == steps, "a trap was lost");
}

static void run_job(void) {
    char *arguments[] = {"/proc/self/exe", NULL};
    pid_t job;
    int status = -1;
    require(!posix_spawn(&job, arguments[0], NULL, NULL, arguments, environ), "no job");
    require(waitpid(job, &status, 0) == job && status == 0, "a job has failed");
}

static void *work(void *) {
    for (;; usleep(2000)) {
        has("traps") ? step_and_trap() : step();
        if (has("jobs")) run_job();
        require(write(STDOUT_FILENO, "round\n", 6) == 6, "cannot print");
    }
    return NULL;
}

static void enter_sandbox(void) {
    struct sock_filter rules[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_getsockopt, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_KILL_PROCESS),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
    require(!prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &(struct sock_fprog){4, rules}), "no sandbox");
}

int main(int count, char **arguments) {
    if (count < 2) return 0;
    habit = arguments[1];
    if (has("traps")) signal(SIGTRAP, on_trap);
    if (has("ignores")) signal(SIGTRAP, SIG_IGN);
    if (has("sandbox")) enter_sandbox();

    int pair[2];
    socketpair(AF_UNIX, SOCK_STREAM, 0, pair);
    setsockopt(pair[0], SOL_SOCKET, SO_RCVTIMEO, &(struct timeval){.tv_sec = 600}, sizeof(struct timeval));

    pthread_t worker;
    pthread_create(&worker, NULL, work, NULL);
    while (has("retires") && access("retire", F_OK)) usleep(2000);
    if (has("retires") || has("headless")) pthread_exit(NULL);

    // The SIGCHLD of a job can wake this thread and go to the other one, which the tracer cannot hide.
    while (recv(pair[0], &(char){}, 1, 0) < 0) require(has("jobs"), "a wait was interrupted");
}
