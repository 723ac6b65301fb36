/* A preloaded library that delays the file calls below one directory, or fills its disk.
 * faulty_disk.py builds it, and changes the faults through a shared file. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

/* The fields of the shared file, in the order of `_FIELDS`. */
enum field { SYNC_MS, IO_MS, FULL, WATCHED_THREAD, HITS, FIELDS };

static int no_faults[FIELDS], report;
static volatile int *state = no_faults;
static const char *root;

__attribute__((constructor)) static void attach(void)
{
    int shared = open(getenv("FAULTY_DISK_STATE"), O_RDWR | O_CLOEXEC);
    report = open(getenv("FAULTY_DISK_REPORT"), O_WRONLY | O_APPEND | O_CLOEXEC);
    root = strdup(getenv("FAULTY_DISK_ROOT"));
    state = mmap(NULL, sizeof no_faults, PROT_READ | PROT_WRITE, MAP_SHARED, shared, 0);
}

static int is_below_root(int fd, const char *path)
{
    char link[32], target[PATH_MAX] = "";
    if (path[0] != '/') {
        snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
        if (readlink(link, target, sizeof target - 1) < 0)
            return 0;
        path = target;
    }
    size_t length = strlen(root);
    return !strncmp(path, root, length) && (path[length] == '/' || !path[length]);
}

/* Adds Python's stack where the interpreter exports the function for that. */
static void report_call(const char *name)
{
    void *(*thread)(void) = dlsym(RTLD_DEFAULT, "PyGILState_GetThisThreadState");
    void (*dump)(int, void *) = dlsym(RTLD_DEFAULT, "_Py_DumpTraceback");
    dprintf(report, "%s\n", name);
    if (thread && dump)
        dump(report, thread());
    dprintf(report, "\n");
}

static long long now_ms(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * 1000LL + now.tv_nsec / 1000000;
}

static void delay(const char *name, enum field ms, int fd, const char *path)
{
    int is_watched = state[WATCHED_THREAD] && state[WATCHED_THREAD] == syscall(SYS_gettid);
    if (!(is_watched || state[ms]) || !is_below_root(fd, path))
        return;
    if (is_watched)
        report_call(name);
    if (state[ms])
        state[HITS]++;
    /* Short sleeps let the end of a fault release the calls that wait. */
    for (long long began = now_ms(), left; (left = began + state[ms] - now_ms()) > 0;)
        usleep(1000 * (left < 50 ? left : 50));
}

static int is_full(int fd, const char *path)
{
    if (!state[FULL] || !is_below_root(fd, path))
        return 0;
    state[HITS]++;
    return 1;
}

/* A full disk still takes the bytes that fit into a file's last block. */
static int lacks_room(int fd, off64_t end)
{
    struct stat file;
    return is_full(fd, "") && !fstat(fd, &file) && end > (file.st_size + 4095) / 4096 * 4096;
}

static size_t total(const struct iovec *parts, int count)
{
    size_t size = 0;
    while (count--)
        size += parts[count].iov_len;
    return size;
}

#define REAL(name) \
    ({ static __typeof__(name) *real; real ? real : (real = dlsym(RTLD_NEXT, #name)); })
#define NO_SPACE (errno = ENOSPC, -1)
#define DELAYED(type, name, ms, fd, path, parameters, arguments) \
    type name parameters { delay(#name, ms, fd, path); return REAL(name) arguments; }
#define WRITING(name, size, parameters, arguments) \
    ssize_t name parameters { \
        delay(#name, IO_MS, fd, ""); \
        return lacks_room(fd, at + size) ? NO_SPACE : REAL(name) arguments; \
    }

DELAYED(int, fsync, SYNC_MS, fd, "", (int fd), (fd))
DELAYED(int, fdatasync, SYNC_MS, fd, "", (int fd), (fd))
DELAYED(int, close, IO_MS, fd, "", (int fd), (fd))
DELAYED(int, ftruncate64, IO_MS, fd, "", (int fd, off64_t size), (fd, size))
DELAYED(int, fstat64, IO_MS, fd, "", (int fd, struct stat64 *to), (fd, to))
DELAYED(int, stat64, IO_MS, -1, path, (const char *path, struct stat64 *to), (path, to))
DELAYED(int, lstat64, IO_MS, -1, path, (const char *path, struct stat64 *to), (path, to))
DELAYED(int, fstatat64, IO_MS, fd, path, (int fd, const char *path, struct stat64 *to, int flags),
        (fd, path, to, flags))
DELAYED(int, unlinkat, IO_MS, fd, path, (int fd, const char *path, int flags), (fd, path, flags))
DELAYED(int, renameat, IO_MS, fd, path, (int fd, const char *path, int to_fd, const char *to),
        (fd, path, to_fd, to))
DELAYED(ssize_t, pread64, IO_MS, fd, "", (int fd, void *to, size_t size, off64_t at),
        (fd, to, size, at))
WRITING(pwrite64, size, (int fd, const void *data, size_t size, off64_t at), (fd, data, size, at))
WRITING(pwritev64, total(parts, count), (int fd, const struct iovec *parts, int count, off64_t at),
        (fd, parts, count, at))
WRITING(pwritev64v2, total(parts, count),
        (int fd, const struct iovec *parts, int count, off64_t at, int flags),
        (fd, parts, count, at, flags))

/* While reads are slow, the page cache has nothing for a read that must not wait. */
ssize_t preadv64v2(int fd, const struct iovec *parts, int count, off64_t at, int flags)
{
    if (!(flags & RWF_NOWAIT))
        delay("preadv", IO_MS, fd, "");
    else if (state[IO_MS] && is_below_root(fd, ""))
        return errno = EAGAIN, -1;
    return REAL(preadv64v2)(fd, parts, count, at, flags);
}

#define MODE \
    ({ va_list rest; va_start(rest, flags); int mode = va_arg(rest, int); va_end(rest); mode; })

int openat64(int fd, const char *path, int flags, ...)
{
    delay("open", IO_MS, fd, path);
    return REAL(openat64)(fd, path, flags, MODE);
}

int open64(const char *path, int flags, ...)
{
    return openat64(AT_FDCWD, path, flags, MODE);
}

int mkdirat(int fd, const char *path, mode_t mode)
{
    delay("mkdir", IO_MS, fd, path);
    return is_full(fd, path) ? NO_SPACE : REAL(mkdirat)(fd, path, mode);
}

int posix_fallocate64(int fd, off64_t at, off64_t size)
{
    delay("fallocate", IO_MS, fd, "");
    return lacks_room(fd, at + size) ? ENOSPC : REAL(posix_fallocate64)(fd, at, size);
}

int fstatvfs64(int fd, struct statvfs64 *to)
{
    delay("statvfs", IO_MS, fd, "");
    int result = REAL(fstatvfs64)(fd, to);
    if (!result && is_full(fd, ""))
        to->f_bavail = to->f_bfree = 0;
    return result;
}
