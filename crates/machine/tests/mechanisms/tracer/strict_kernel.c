// For LD_PRELOAD: applies `proc_mem_foll_force` of Linux to writes through /proc/PID/mem, whatever this kernel's setting is.
// FORCE_OVERRIDE is `ptrace` or `never`.
#define _GNU_SOURCE
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

// A task that has exited has no memory, and so no size.
static int is_traced_with_memory(int task) {
    char path[64], status[8192] = {}, tracer[64];
    sprintf(path, "/proc/%d/status", task);
    sprintf(tracer, "TracerPid:\t%d\n", getpid());

    FILE *file = fopen(path, "re");
    if (!file) return 0;
    size_t size = fread(status, 1, sizeof status - 1, file);
    fclose(file);
    return size > 0 && strstr(status, tracer) && strstr(status, "VmSize:");
}

ssize_t pwrite64(int descriptor, const void *bytes, size_t size, off64_t offset) {
    char link[64], path[256] = {};
    sprintf(link, "/proc/self/fd/%d", descriptor);

    int task;
    int is_memory = readlink(link, path, sizeof path - 1) > 0 && sscanf(path, "/proc/%d/", &task) == 1;
    if (is_memory && (!strcmp(getenv("FORCE_OVERRIDE"), "never") || !is_traced_with_memory(task))) {
        errno = EIO;
        return -1;
    }
    return syscall(SYS_pwrite64, descriptor, bytes, size, offset);
}
