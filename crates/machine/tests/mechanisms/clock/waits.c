// waits wall|monotonic MILLISECONDS: waits for absolute deadlines in every way, each in a thread, again and again.
// Prints "WAY begins", and then "WAY ends" if the clock shows the deadline, or else what is wrong.
#define _GNU_SOURCE
#include <errno.h>
#include <linux/futex.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/syscall.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

constexpr long long SECOND = 1'000'000'000;

struct way {
    const char *name;
    // Returns 0 at the deadline.
    int (*wait)(clockid_t clock, const struct timespec *deadline);
    clockid_t wall, monotonic;
};

static bool is_wall;
static long long length;

static int condition(clockid_t clock, const struct timespec *deadline) {
    pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    pthread_cond_t never = PTHREAD_COND_INITIALIZER;
    pthread_mutex_lock(&lock);
    return pthread_cond_clockwait(&never, &lock, clock, deadline) != ETIMEDOUT;
}

static int sleeping(clockid_t clock, const struct timespec *deadline) {
    return clock_nanosleep(clock, TIMER_ABSTIME, deadline, nullptr);
}

// The main thread seems to hold the lock. Every kernel has this call only for the wall clock.
static int inheriting(clockid_t clock, const struct timespec *deadline) {
    int owner = getpid();
    if (clock != CLOCK_REALTIME) return sleeping(clock, deadline);
    return syscall(SYS_futex, &owner, FUTEX_LOCK_PI_PRIVATE, 0, deadline) != -1 || errno != ETIMEDOUT;
}

// `epoll_wait` fails if the thread is interrupted.
static int polled(clockid_t clock, struct itimerspec setting) {
    int timer = timerfd_create(clock, 0), poll = epoll_create1(0);
    struct epoll_event event = {.events = EPOLLIN};
    epoll_ctl(poll, EPOLL_CTL_ADD, timer, &event);

    int failed = timerfd_settime(timer, TFD_TIMER_ABSTIME, &setting, nullptr) || epoll_wait(poll, &event, 1, -1) != 1;
    close(timer);
    close(poll);
    return failed;
}

static int timerfd(clockid_t clock, const struct timespec *deadline) {
    return polled(clock, (struct itimerspec){.it_value = *deadline});
}

static int periodic(clockid_t clock, const struct timespec *deadline) {
    return polled(clock, (struct itimerspec){.it_value = *deadline, .it_interval = {.tv_sec = 7}});
}

static int signalled(clockid_t clock, const struct timespec *deadline) {
    timer_t timer;
    sigset_t alarm;
    siginfo_t details;
    sigemptyset(&alarm);
    sigaddset(&alarm, SIGALRM);

    int failed = timer_create(clock, nullptr, &timer) ||
                 timer_settime(timer, TIMER_ABSTIME, &(struct itimerspec){.it_value = *deadline}, nullptr) ||
                 sigwaitinfo(&alarm, &details) != SIGALRM || details.si_code != SI_TIMER;
    timer_delete(timer);
    return failed;
}

static long long now(clockid_t clock) {
    struct timespec time;
    clock_gettime(clock, &time);
    return time.tv_sec * SECOND + time.tv_nsec;
}

[[noreturn]] static void *repeat(void *argument) {
    const struct way *way = argument;
    clockid_t clock = is_wall ? way->wall : way->monotonic;
    for (;;) {
        long long deadline = now(clock) + length;
        dprintf(1, "%s begins\n", way->name);

        int failed = way->wait(clock, &(struct timespec){deadline / SECOND, deadline % SECOND});
        dprintf(1, "%s %s\n", way->name, failed ? "fails" : now(clock) < deadline ? "is early" : "ends");
    }
}

static struct way ways[] = {
    {"condition", condition, CLOCK_REALTIME, CLOCK_MONOTONIC},
    {"sleep", sleeping, CLOCK_REALTIME, CLOCK_MONOTONIC},
    {"other-clock", sleeping, CLOCK_TAI, CLOCK_BOOTTIME},
    {"inheritance", inheriting, CLOCK_REALTIME, CLOCK_MONOTONIC},
    {"signal", signalled, CLOCK_REALTIME, CLOCK_MONOTONIC},
    {"periodic", periodic, CLOCK_REALTIME, CLOCK_BOOTTIME},
    {"timerfd", timerfd, CLOCK_REALTIME, CLOCK_MONOTONIC},
};

int main(int count, char **arguments) {
    is_wall = count > 2 && strcmp(arguments[1], "wall") == 0;
    length = atoll(arguments[2]) * 1000000;

    sigset_t all;
    sigfillset(&all);
    pthread_sigmask(SIG_BLOCK, &all, nullptr);
    for (size_t i = 0; i < sizeof ways / sizeof *ways; i++) pthread_create(&(pthread_t){0}, nullptr, repeat, &ways[i]);
    pause();
}
