/* Wraps fsync and fdatasync for LD_PRELOAD; see slow_disk.py. The files of a process are in the folder
   CONTROL, and are named after its working directory. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static pid_t server_pid;

__attribute__((constructor)) static void remember_pid(void) { server_pid = getpid(); }

/* The event loop leaves its own fsync() to a thread and waits for it, so the opener of the file counts. */
static char is_opened_by_loop[65536];

int open64(const char *path, int flags, ...) {
    va_list more;
    va_start(more, flags);
    int file = syscall(SYS_openat, AT_FDCWD, path, flags, va_arg(more, int));
    va_end(more);
    if (file >= 0) is_opened_by_loop[file & 65535] = syscall(SYS_gettid) == server_pid;
    return file;
}

static int open_control(const char *suffix, int flags) {
    char folder[PATH_MAX], path[2 * PATH_MAX];
    if (!getcwd(folder, sizeof folder)) return -1;
    snprintf(path, sizeof path, "%s%s.%s", CONTROL, strrchr(folder, '/'), suffix);
    return open(path, flags | O_CLOEXEC, 0644);
}

static double delay_s(void) {
    char text[32] = "";
    int file = open_control("delay", O_RDONLY);
    if (file < 0) return 0;
    read(file, text, sizeof text - 1);
    close(file);
    return atof(text);
}

static double now_s(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec + now.tv_nsec / 1e9;
}

static void record(const char *name, int descriptor) {
    char link[32], path[PATH_MAX] = "", line[PATH_MAX + 16];
    int is_loop = syscall(SYS_gettid) == server_pid;
    is_loop |= !strcmp(name, "fsync") && is_opened_by_loop[descriptor & 65535];
    const char *caller = getpid() != server_pid ? "child" : is_loop ? "loop" : "thread";
    int file = open_control("calls", O_WRONLY | O_APPEND | O_CREAT);
    if (file < 0) return;
    snprintf(link, sizeof link, "/proc/self/fd/%d", descriptor);
    readlink(link, path, sizeof path - 1);
    write(file, line, snprintf(line, sizeof line, "%s %s\n", caller, path));
    close(file);
}

static int slowly(const char *name, int descriptor) {
    int (*real)(int) = dlsym(RTLD_NEXT, name);
    double began_s = now_s();
    record(name, descriptor);
    while (now_s() - began_s < delay_s()) usleep(10000);
    return real(descriptor);
}

int fsync(int descriptor) { return slowly("fsync", descriptor); }

int fdatasync(int descriptor) { return slowly("fdatasync", descriptor); }
