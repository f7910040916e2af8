// A drive with a volatile write cache: the FUSE file MOUNTPOINT/disk, for a loop device.
//
// usage: drive IMAGE MOUNTPOINT SEED SECTOR_BYTES
//
// Every write goes to IMAGE at once, and is remembered until a flush covers it, so that a power cut
// can undo it. The loop driver turns a flush into an fsync. Each line on standard input is a
// command, and is confirmed with a line on standard output:
//
//   cut PERCENT   The power fails. About PERCENT % of the unflushed writes persist, some of them
//                 torn. All I/O fails from then on.
//   on            The power returns.
//
// At the end of its input the drive unmounts itself, so it does not outlive the test.
#define _GNU_SOURCE
#define FUSE_USE_VERSION 31
#include <err.h>
#include <errno.h>
#include <fcntl.h>
#include <fuse.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/queue.h>
#include <unistd.h>

enum {
    PAGE_BYTES = 4096,
    // Long enough that many cuts fall into a flush, and that writes queue up beside one.
    FLUSH_MICROS = 8000,
};

static size_t sector_bytes;

struct cached_write {
    TAILQ_ENTRY(cached_write) link;
    long number;
    off_t offset;
    size_t length;
    // What the write replaced, and then what it wrote.
    char bytes[];
};

static const char *mountpoint;
static int image;
static off_t image_bytes;

// Guards the image's content and everything below.
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
// The oldest write is the first.
static TAILQ_HEAD(write_list, cached_write) cache = TAILQ_HEAD_INITIALIZER(cache);
static long write_count;
static bool has_power = true;

static void read_image(char *to, size_t length, off_t offset) {
    if (pread(image, to, length, offset) != (ssize_t)length) err(1, "cannot read the image");
}

static void write_image(const char *from, size_t length, off_t offset) {
    if (pwrite(image, from, length, offset) != (ssize_t)length) err(1, "cannot write the image");
}

// Makes the writes up to `number` permanent.
static void release_writes(long number) {
    struct cached_write *oldest;
    while ((oldest = TAILQ_FIRST(&cache)) && oldest->number <= number) {
        TAILQ_REMOVE(&cache, oldest, link);
        free(oldest);
    }
}

// Applies a write again with a chance of `percent`: as a whole, by page or by sector.
static void persist_by_chance(const struct cached_write *cached, int percent) {
    size_t units[] = {cached->length, cached->length, PAGE_BYTES, sector_bytes};
    size_t unit = units[rand() % 4];
    const char *written = cached->bytes + cached->length;
    for (size_t start = 0; start < cached->length; start += unit) {
        size_t length = cached->length - start < unit ? cached->length - start : unit;
        if (rand() % 100 < percent) write_image(written + start, length, cached->offset + start);
    }
}

static void cut_power(int percent) {
    struct cached_write *cached;
    TAILQ_FOREACH_REVERSE(cached, &cache, write_list, link) {
        write_image(cached->bytes, cached->length, cached->offset);
    }
    TAILQ_FOREACH(cached, &cache, link) {
        persist_by_chance(cached, percent);
    }
    release_writes(write_count);
    has_power = false;
}

static int on_getattr(const char *path, struct stat *status, struct fuse_file_info *file) {
    if (!strcmp(path, "/")) {
        *status = (struct stat){.st_mode = S_IFDIR | 0700, .st_nlink = 2};
    } else if (!strcmp(path, "/disk")) {
        *status = (struct stat){.st_mode = S_IFREG | 0600, .st_nlink = 1, .st_size = image_bytes};
    } else {
        return -ENOENT;
    }
    return 0;
}

static int on_open(const char *path, struct fuse_file_info *file) {
    // A page cache above the drive would survive its power cuts.
    file->direct_io = 1;
    return 0;
}

static int on_read(const char *path, char *to, size_t length, off_t offset,
                   struct fuse_file_info *file) {
    if (offset >= image_bytes) return 0;
    if ((off_t)length > image_bytes - offset) length = image_bytes - offset;
    pthread_mutex_lock(&lock);
    int result = has_power ? (int)length : -EIO;
    if (has_power) read_image(to, length, offset);
    pthread_mutex_unlock(&lock);
    return result;
}

static int on_write(const char *path, const char *from, size_t length, off_t offset,
                    struct fuse_file_info *file) {
    if ((off_t)length > image_bytes - offset) return -ENOSPC;
    pthread_mutex_lock(&lock);
    int result = has_power ? (int)length : -EIO;
    if (has_power) {
        struct cached_write *cached = malloc(sizeof *cached + 2 * length);
        if (!cached) err(1, "cannot cache a write");
        cached->number = ++write_count;
        cached->offset = offset;
        cached->length = length;
        read_image(cached->bytes, length, offset);
        memcpy(cached->bytes + length, from, length);
        TAILQ_INSERT_TAIL(&cache, cached, link);
        write_image(from, length, offset);
    }
    pthread_mutex_unlock(&lock);
    return result;
}

// A flush covers only the writes that were complete when it began.
static int on_fsync(const char *path, int is_datasync, struct fuse_file_info *file) {
    pthread_mutex_lock(&lock);
    long covered = write_count;
    pthread_mutex_unlock(&lock);
    usleep(FLUSH_MICROS);
    pthread_mutex_lock(&lock);
    int result = has_power ? 0 : -EIO;
    if (has_power) release_writes(covered);
    pthread_mutex_unlock(&lock);
    return result;
}

static void confirm(void) {
    puts("ok");
    fflush(stdout);
}

static void *run_commands(void *unused) {
    char line[64];
    confirm();
    while (fgets(line, sizeof line, stdin)) {
        int percent;
        pthread_mutex_lock(&lock);
        if (sscanf(line, "cut %d", &percent) == 1) {
            cut_power(percent);
        } else if (!strcmp(line, "on\n")) {
            has_power = true;
        } else {
            errx(2, "unknown command: %s", line);
        }
        pthread_mutex_unlock(&lock);
        confirm();
    }
    // MNT_FORCE fails all requests, so that a file system above cannot wait for this process.
    umount2(mountpoint, MNT_FORCE | MNT_DETACH);
    _exit(0);
}

static void *on_init(struct fuse_conn_info *connection, struct fuse_config *config) {
    pthread_t thread;
    if (pthread_create(&thread, NULL, run_commands, NULL)) errx(1, "cannot start a thread");
    return NULL;
}

int main(int argc, char **argv) {
    if (argc != 5) errx(2, "usage: drive IMAGE MOUNTPOINT SEED SECTOR_BYTES");
    image = open(argv[1], O_RDWR);
    if (image < 0) err(1, "cannot open %s", argv[1]);
    image_bytes = lseek(image, 0, SEEK_END);
    mountpoint = argv[2];
    srand(atoi(argv[3]));
    sector_bytes = atoi(argv[4]);
    struct fuse_operations operations = {
        .init = on_init,
        .getattr = on_getattr,
        .open = on_open,
        .read = on_read,
        .write = on_write,
        .fsync = on_fsync,
    };
    char *arguments[] = {argv[0], "-f", "-omax_idle_threads=10", argv[2], NULL};
    return fuse_main(4, arguments, &operations, NULL);
}
