// Preloaded into the servers of a test, to give one process a slow or hung volume, a wrong clock or lost packets.
//
// The runner writes an order beside the process's --data folder or E2E_VOLUME, and the process removes it once it is in force:
//
//     RUNNER_PID FLUSH_MILLIS SPIKE_MILLIS WRITES_HANG CLOCK_SECONDS OWN_PORT [PORT...]
//
// A benchmark sets E2E_FLUSH_MICROS instead, which delays every flush and starts no thread.
// The writer of stored folders sets E2E_CLOCK_SECONDS, which shifts the clock from the start and starts none either.
//
// Invariant: nothing outside the process changes. A call that hangs only sleeps, so SIGKILL always ends the process,
// and every fault ends with the runner.
#define _GNU_SOURCE
#include <dirent.h>
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/filter.h>
#include <netinet/in.h>
#include <pthread.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

enum { PORTS_MAX = 32, TICK_MILLIS = 20, FLUSHES_PER_SPIKE = 8 };

// The C library's function of this name.
#define REAL(name)                                 \
    ({                                             \
        static void *_Atomic real;                 \
        if (!real) real = dlsym(RTLD_NEXT, #name); \
        (__typeof__(&name))real;                   \
    })

static const char *volume;
static long fixed_flush_micros;
static _Atomic long flush_millis;
static _Atomic long spike_millis;
static _Atomic unsigned flush_count;
static _Atomic long writes_hang;
static _Atomic long clock_seconds;

static pthread_mutex_t ports_lock = PTHREAD_MUTEX_INITIALIZER;
static unsigned own_port;
static unsigned ports[PORTS_MAX];
static int port_count;

static void tick(void) { usleep(TICK_MILLIS * 1000); }

static long monotonic_millis(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

// The volume.

static int is_on_volume(const char *path) {
    size_t length = strlen(volume);
    return strncmp(path, volume, length) == 0 && (path[length] == '/' || path[length] == 0);
}

static void delay_flush(void) {
    if (fixed_flush_micros) usleep(fixed_flush_micros);
    long began = monotonic_millis();
    long spike = ++flush_count % FLUSHES_PER_SPIKE == 0 ? spike_millis : 0;
    while (monotonic_millis() - began < flush_millis + spike) tick();
}

static void delay_change(const char *path) {
    while (writes_hang && is_on_volume(path)) tick();
}

static void delay_write(int fd) {
    if (!writes_hang) return;
    char link[32];
    char path[PATH_MAX] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    if (readlink(link, path, sizeof path - 1) > 0) delay_change(path);
}

#define DELAYED(delay, result, name, parameters, arguments) \
    result name parameters {                                \
        delay;                                              \
        return REAL(name) arguments;                        \
    }

// A server flushes nothing but its volume.
DELAYED(delay_flush(), int, fsync, (int fd), (fd))
DELAYED(delay_flush(), int, fdatasync, (int fd), (fd))
DELAYED(delay_flush(), int, msync, (void *start, size_t size, int flags), (start, size, flags))
DELAYED(delay_write(fd), ssize_t, write, (int fd, const void *bytes, size_t size), (fd, bytes, size))
DELAYED(delay_write(fd), ssize_t, writev, (int fd, const struct iovec *parts, int count), (fd, parts, count))
DELAYED(delay_write(fd), ssize_t, pwrite64, (int fd, const void *bytes, size_t size, off64_t at), (fd, bytes, size, at))
DELAYED(delay_write(fd), int, ftruncate64, (int fd, off64_t size), (fd, size))
DELAYED(delay_change(to), int, rename, (const char *from, const char *to), (from, to))
DELAYED(delay_change(path), int, mkdir, (const char *path, mode_t mode), (path, mode))
DELAYED(delay_change(path), int, unlink, (const char *path), (path))

int open64(const char *path, int flags, ...) {
    mode_t mode = 0;
    if (flags & O_CREAT || (flags & O_TMPFILE) == O_TMPFILE) {
        va_list rest;
        va_start(rest, flags);
        mode = va_arg(rest, mode_t);
        va_end(rest);
        delay_change(path);
    }
    return REAL(open64)(path, flags, mode);
}

// The wall clock.

int clock_gettime(clockid_t clock, struct timespec *now) {
    int result = REAL(clock_gettime)(clock, now);
    if (result == 0 && (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE)) now->tv_sec += clock_seconds;
    return result;
}

// The links.

// Makes the kernel drop what a TCP socket receives from the ports, or at the process's own port. Without
// acknowledgements, the other direction stops too. The caller holds ports_lock.
static void filter(int fd) {
    int protocol;
    socklen_t size = sizeof protocol;
    if (getsockopt(fd, SOL_SOCKET, SO_PROTOCOL, &protocol, &size) != 0 || protocol != IPPROTO_TCP) return;
    // A TCP header begins with the source port and the destination port.
    struct sock_filter code[PORTS_MAX + 5] = {
        BPF_STMT(BPF_LD | BPF_H | BPF_ABS, 2),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, own_port, port_count + 2, 0),
        BPF_STMT(BPF_LD | BPF_H | BPF_ABS, 0),
    };
    int length = 3;
    for (int at = 0; at < port_count; at++) {
        code[length++] = (struct sock_filter)BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, ports[at], port_count - at, 0);
    }
    code[length++] = (struct sock_filter)BPF_STMT(BPF_RET | BPF_K, UINT_MAX);
    code[length++] = (struct sock_filter)BPF_STMT(BPF_RET | BPF_K, 0);
    struct sock_fprog program = {length, code};
    int failed = setsockopt(fd, SOL_SOCKET, SO_ATTACH_FILTER, &program, sizeof program);
    // The socket may have been closed meanwhile. After any other error, a test would pass without its fault.
    if (failed && errno != EBADF && errno != ENOTSOCK) {
        perror("the test cannot attach a socket filter");
        abort();
    }
}

static void filter_all(void) {
    DIR *fds = opendir("/proc/self/fd");
    if (!fds) abort();
    for (struct dirent *entry; (entry = readdir(fds));) filter(atoi(entry->d_name));
    closedir(fds);
}

int connect(int fd, __CONST_SOCKADDR_ARG address, socklen_t size) {
    pthread_mutex_lock(&ports_lock);
    if (port_count > 0) filter(fd);
    pthread_mutex_unlock(&ports_lock);
    return REAL(connect)(fd, address, size);
}

// The orders.

// Returns the runner's pid. An empty order ends every fault.
static pid_t apply(char *order) {
    pid_t runner = strtol(order, &order, 10);
    flush_millis = strtol(order, &order, 10);
    spike_millis = strtol(order, &order, 10);
    writes_hang = strtol(order, &order, 10);
    clock_seconds = strtol(order, &order, 10);
    pthread_mutex_lock(&ports_lock);
    int was_cut = own_port || port_count > 0;
    own_port = strtol(order, &order, 10);
    port_count = 0;
    while (port_count < PORTS_MAX && (ports[port_count] = strtol(order, &order, 10))) port_count++;
    if (was_cut || own_port || port_count > 0) filter_all();
    pthread_mutex_unlock(&ports_lock);
    return runner;
}

static void *take_orders(void *path) {
    for (pid_t runner = 0;; tick()) {
        char order[512] = "";
        int fd = open(path, O_RDONLY | O_CLOEXEC);
        if (fd >= 0) {
            if (read(fd, order, sizeof order - 1) > 0) runner = apply(order);
            close(fd);
            unlink(path);
        } else if (runner && kill(runner, 0) != 0) {
            runner = apply(order);
        }
    }
    return NULL;
}

__attribute__((constructor)) static void start(int count, char **words) {
    const char *fixed = getenv("E2E_FLUSH_MICROS");
    if (fixed) {
        fixed_flush_micros = atol(fixed);
        return;
    }
    const char *shift = getenv("E2E_CLOCK_SECONDS");
    if (shift) {
        clock_seconds = atol(shift);
        return;
    }
    volume = getenv("E2E_VOLUME");
    // `up` and the launcher's shell have a --data too.
    int is_server = count >= 2 && strcmp(words[1], "up") != 0 && !strchr(words[1], '/');
    for (int at = 2; is_server && at + 1 < count; at++) {
        if (strcmp(words[at], "--data") == 0) volume = words[at + 1];
    }
    char *path;
    if (!volume || asprintf(&path, "%s.order", volume) < 0) return;
    pthread_t thread;
    pthread_create(&thread, NULL, take_orders, path);
}
