// Leaks 1 KiB for each connection that a process accepts. It is preloaded to show that the long run notices.
#define _GNU_SOURCE
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#define LEAKED_BYTES 1024

// Keeps the compiler from removing an allocation that nobody reads.
static void *volatile last;

int accept4(int listener, struct sockaddr *address, socklen_t *length, int flags) {
    int accepted = (int)syscall(SYS_accept4, listener, address, length, flags);
    void *leaked = accepted < 0 ? NULL : malloc(LEAKED_BYTES);
    if (leaked != NULL) {
        last = memset(leaked, 1, LEAKED_BYTES);
    }
    return accepted;
}
