/* Takes the place of libvoidstar.so in a container, and appends the messages of an SDK to its usual file.
 *
 * Hiding the library would not do, because instrumented programs are linked to it. This one includes no header of a C
 * library, so that it depends on none in particular. The constants are those of Linux on x86-64 and arm64. */

#include <stddef.h>
#include <stdint.h>

enum { READ_ONLY = 0, WRITE_ONLY = 01, CREATE = 0100, APPEND = 02000, CLOSE_ON_EXEC = 02000000 };

struct part {
    const void *bytes;
    size_t length;
};

char *getenv(const char *name);
void *memmem(const void *text, size_t text_length, const void *word, size_t word_length);
int open(const char *path, int flags, ...);
long read(int file, void *bytes, size_t length);
long writev(int file, const struct part *parts, int count);
void _exit(int status);

/* The file stays open, so that a process still reports when it has run out of descriptors. */
static int opened_once(int *file, const char *path, int flags) {
    int known = __atomic_load_n(file, __ATOMIC_RELAXED);
    if (known < 0 && path) {
        known = open(path, flags | CLOSE_ON_EXEC, 0644);
        __atomic_store_n(file, known, __ATOMIC_RELAXED);
    }
    return known;
}

void fuzz_json_data(const char *message, size_t length) {
    static const char version_key[] = "\"antithesis_sdk\"";
    static int file = -1;

    /* The version only tells how an SDK treats its file, which it does not use here. */
    size_t head = sizeof version_key + 4;
    if (length > head && memmem(message, head, version_key, sizeof version_key - 1)) {
        return;
    }

    /* One call, so that the lines of threads and processes do not mix. */
    struct part line[] = {{message, length}, {"\n", 1}};
    writev(opened_once(&file, getenv("ANTITHESIS_SDK_LOCAL_OUTPUT"), WRITE_ONLY | CREATE | APPEND), line, 2);
}

uint64_t fuzz_get_random(void) {
    static int file = -1;

    uint64_t number = 0;
    read(opened_once(&file, "/dev/urandom", READ_ONLY), &number, sizeof number);
    return number;
}

int fuzz_getchar(void) {
    return (unsigned char)fuzz_get_random();
}

void fuzz_exit(int status) {
    _exit(status);
}

/* Coverage and other output are not used. Both architectures let a function ignore its arguments. */
#define IGNORED(name) \
    size_t name(void) { return 0; }

IGNORED(fuzz_flush)
IGNORED(fuzz_set_source_name)
IGNORED(fuzz_getblob)
IGNORED(fuzz_info_message)
IGNORED(fuzz_info_data)
IGNORED(fuzz_error_message)
IGNORED(fuzz_error_data)
IGNORED(fuzz_png)
IGNORED(fuzz_bytes)
IGNORED(fuzz_kv32_pairs)
IGNORED(init_coverage_module)
IGNORED(notify_coverage)
IGNORED(__sanitizer_cov_trace_pc_guard)
IGNORED(__sanitizer_cov_trace_pc_guard_init)
IGNORED(__sanitizer_cov_trace_pc_guard_internal)
