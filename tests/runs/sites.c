// A store with a log and a thread for each connection: sites.c IP DATA [SWITCH].
//
// It aborts if tracing has changed its behaviour: after a child that died, and at an orderly stop while it is traced.
//   strict  also aborts if a wait is interrupted, which only a pause may cause
//   fragile a start crashes once after an interrupted one, and its handler writes to the log
//   stumbles a start exits once after an interrupted one, without a sign of a bug
//   guarded a start fails while it is traced, as one that checks its code does
//   race    a write removes the old value and stores the new one under two locks, so a read between them finds nothing
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/signalfd.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

enum { ROWS = 1 << 16, TEXT = 32, WRITES_PER_CHILD = 40 };

struct row {
    char key[TEXT], value[TEXT];
};

static struct row rows[ROWS];
static pthread_mutex_t table = PTHREAD_MUTEX_INITIALIZER, writer = PTHREAD_MUTEX_INITIALIZER;
static int journal, writes, has_race;

static void require(int holds, const char *otherwise) {
    if (!holds) {
        fprintf(stderr, "%s\n", otherwise);
        abort();
    }
}

static struct row *row_of(const char *key) {
    unsigned at = 0;
    for (const char *letter = key; *letter; letter++) at = at * 31 + (unsigned char)*letter;
    while (rows[at % ROWS].key[0] && strcmp(rows[at % ROWS].key, key)) at++;

    strcpy(rows[at % ROWS].key, key);
    return &rows[at % ROWS];
}

// A child inherits the breakpoints, and runs into one of them.
__attribute__((noinline)) static void sync_in_child(void) {
    pid_t child = fork();
    if (child == 0) exit(fdatasync(journal) != 0);

    int status = -1;
    waitpid(child, &status, 0);
    require(status == 0, "a child has died");
}

__attribute__((noinline)) static void put(const struct row *row) {
    pthread_mutex_lock(&writer);
    require(write(journal, row, sizeof *row) == sizeof *row, "cannot write");
    if (++writes % WRITES_PER_CHILD == 0) sync_in_child();

    if (has_race) {
        pthread_mutex_lock(&table);
        row_of(row->key)->value[0] = 0;
        pthread_mutex_unlock(&table);
    }
    pthread_mutex_lock(&table);
    *row_of(row->key) = *row;
    pthread_mutex_unlock(&table);
    pthread_mutex_unlock(&writer);
}

__attribute__((noinline)) static void get(struct row *row) {
    pthread_mutex_lock(&table);
    *row = *row_of(row->key);
    pthread_mutex_unlock(&table);
}

// A request is `GET /KEY` or `PUT /KEY/VALUE`.
static void *serve(void *connection) {
    FILE *requests = fdopen((int)(intptr_t)connection, "r");
    struct row row = {};
    char line[512];

    while (fgets(line, sizeof line, requests)) {
        if (sscanf(line, "PUT /%31[^/]/%31s", row.key, row.value) == 2) put(&row);
        if (sscanf(line, "GET /%31s", row.key) == 1) get(&row);
        if (line[0] != '\r') continue;

        // A child would send the buffer of a stream once more at its exit.
        int status = row.value[0] ? 200 : 404;
        int size = sprintf(line, "HTTP/1.1 %d X\r\nContent-Length: %zu\r\n\r\n%s", status, strlen(row.value), row.value);
        if (send(fileno(requests), line, size, 0) < 0) break;
    }
    fclose(requests);
    return NULL;
}

__attribute__((noinline)) static void recover(const char *data) {
    require(chdir(data) == 0, "no data");
    journal = open("journal", O_RDWR | O_CREAT | O_APPEND, 0644);

    struct row row;
    while (read(journal, &row, sizeof row) == sizeof row) *row_of(row.key) = row;
}

static void on_crash(int number) {
    require(write(STDERR_FILENO, "crashed\n", 8) == 8, "cannot log");
    signal(number, SIG_DFL);
    raise(number);
}

// The system calls are no sites, so no kill comes between them.
static int follows_interruption(const char *data) {
    require(chdir(data) == 0, "no data");
    if (syscall(SYS_rmdir, "starting") == 0) return 1;
    syscall(SYS_mkdir, "starting", 0755);
    return 0;
}

static void crash_after_interruption(const char *data) {
    signal(SIGSEGV, on_crash);
    if (follows_interruption(data)) raise(SIGSEGV);
}

static int is_traced(void) {
    char status[4096] = {};
    require(fread(status, 1, sizeof status - 1, fopen("/proc/self/status", "r")) > 0, "no status");
    return !strstr(status, "TracerPid:\t0\n");
}

int main(int count, char **arguments) {
    const char *option = count > 3 ? arguments[3] : "";
    has_race = !strcmp(option, "race");
    if (!strcmp(option, "fragile")) crash_after_interruption(arguments[2]);
    if (!strcmp(option, "stumbles") && follows_interruption(arguments[2])) syscall(SYS_exit_group, 1);
    if (!strcmp(option, "guarded") && is_traced()) syscall(SYS_exit_group, 1);
    recover(arguments[2]);
    syscall(SYS_rmdir, "starting");

    sigset_t stop;
    sigemptyset(&stop);
    sigaddset(&stop, SIGTERM);
    sigprocmask(SIG_BLOCK, &stop, NULL);
    signal(SIGPIPE, SIG_IGN);

    int listener = socket(AF_INET, SOCK_STREAM, 0);
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(8001), .sin_addr = {inet_addr(arguments[1])}};
    setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int));
    require(!bind(listener, (struct sockaddr *)&address, sizeof address) && !listen(listener, 64), "cannot listen");

    int events = epoll_create1(0), stops = signalfd(-1, &stop, 0);
    epoll_ctl(events, EPOLL_CTL_ADD, listener, &(struct epoll_event){EPOLLIN, {.fd = listener}});
    epoll_ctl(events, EPOLL_CTL_ADD, stops, &(struct epoll_event){EPOLLIN, {.fd = stops}});

    for (struct epoll_event event;;) {
        if (epoll_wait(events, &event, 1, -1) < 0) {
            require(strcmp(option, "strict"), "a wait was interrupted");
        } else if (event.data.fd == stops) {
            require(!is_traced(), "it is traced at its stop");
            return 0;
        } else {
            pthread_t thread;
            pthread_create(&thread, NULL, serve, (void *)(intptr_t)accept(listener, NULL, NULL));
            pthread_detach(thread);
        }
    }
}
