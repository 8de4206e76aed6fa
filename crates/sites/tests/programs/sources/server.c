#include <pthread.h>
#include <stdatomic.h>
#include <unistd.h>

pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
atomic_long version, references;

[[gnu::noinline]] long put(int file) {
    pthread_mutex_lock(&mutex);
    references++;
    long old = atomic_exchange(&version, file);
    old += write(file, "row", 3);
    pthread_mutex_unlock(&mutex);
    return old;
}

// The compiler makes this a jump.
[[gnu::noinline]] int commit(int file) { return fsync(file); }

int main(int count, char **) { return put(count) + commit(count); }
