// Waits in several ways, in a thread, while another thread keeps sending it a signal. Prints how each wait ends.
#define _GNU_SOURCE
#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

constexpr int MILLISECONDS = 60;

static atomic_int sent;
static int epoll, pair[2];

static int by_epoll(int milliseconds) {
    struct epoll_event event;
    return epoll_wait(epoll, &event, 1, milliseconds) < 0 ? errno : EAGAIN;
}

static int by_signal(int milliseconds) {
    sigset_t set;
    sigemptyset(&set);
    struct timespec time = {milliseconds / 1000, milliseconds % 1000 * 1000000};
    return sigtimedwait(&set, nullptr, &time) < 0 ? errno : 0;
}

static int by_socket(int milliseconds) {
    char byte;
    struct timeval time = {milliseconds / 1000, milliseconds % 1000 * 1000};
    setsockopt(pair[0], SOL_SOCKET, SO_RCVTIMEO, &time, sizeof time);
    return read(pair[0], &byte, 1) < 0 ? errno : 0;
}

static long long now_ms() {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return time.tv_sec * 1000LL + time.tv_nsec / 1000000;
}

[[noreturn]] static void *waiter(void *) {
    int (*ways[])(int) = {by_epoll, by_signal, by_socket};
    int signals[] = {SIGCHLD, SIGCONT, SIGUSR1, SIGWINCH};

    for (int signal = 0; signal < 4; signal++) {
        sent = signals[signal];
        for (int way = 0; way < 3; way++) {
            long long began = now_ms();
            int error = ways[way](sent == SIGWINCH ? 600000 : MILLISECONDS);
            // A socket counts in ticks of up to 10 ms.
            bool is_due = error == EAGAIN && now_ms() - began >= MILLISECONDS - 10;
            printf("%s ", error == EINTR ? "interrupted" : is_due ? "timeout" : "wrong");
        }
    }
    puts("done");
    fflush(stdout);
    for (;;) pause();
}

static void handler(int) {}

int main() {
    signal(SIGUSR1, SIG_IGN);
    signal(SIGWINCH, handler);
    epoll = epoll_create1(0);
    socketpair(AF_UNIX, SOCK_STREAM, 0, pair);

    pthread_t thread;
    pthread_create(&thread, nullptr, waiter, nullptr);
    for (;;) {
        pthread_kill(thread, sent);
        usleep(5000);
    }
}
