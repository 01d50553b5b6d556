/* A mock resolver for LD_PRELOAD. Names under .test lead to 127.0.0.1, and their lookups hang while the file
   HANG_FILE exists. Each hanging lookup appends a byte to that file. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <netdb.h>
#include <string.h>
#include <unistd.h>

int getaddrinfo(const char *name, const char *service, const struct addrinfo *hints, struct addrinfo **found) {
    __typeof__(getaddrinfo) *real = dlsym(RTLD_NEXT, "getaddrinfo");
    if (name && strstr(name, ".test")) {
        int file = open(HANG_FILE, O_WRONLY | O_APPEND);
        if (file >= 0) {
            write(file, ".", 1);
            close(file);
        }
        while (access(HANG_FILE, F_OK) == 0) usleep(50000);
        name = "127.0.0.1";
    }
    return real(name, service, hints, found);
}
