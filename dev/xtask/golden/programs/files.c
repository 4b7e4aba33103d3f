// The calls on files, and a writer that shows at each start what a power loss has left.
#include "node.h"
#include <sys/file.h>
#include <sys/inotify.h>

static char block[2 * PAGE] __attribute__((aligned(PAGE)));

void files(void) {
    CALL(mkdir, "/data/tree", 0755);
    CALL(chdir, "/data/tree");
    long watches = CALL(inotify_init1, IN_NONBLOCK);
    CALL(inotify_add_watch, watches, ".", IN_CREATE | IN_MOVE | IN_DELETE);
    long file = CALL(open, "a", O_RDWR | O_CREAT | O_TRUNC, 0666);
    struct iovec parts[] = {{"first ", 6}, {"second", 6}};
    CALL(pwritev, file, parts, 2, 3 * PAGE);
    CALL(lseek, file, 0, SEEK_DATA);
    CALL(link, "a", "b");
    CALL(symlink, "b", "c");
    CALL(renameat2, AT_FDCWD, "a", AT_FDCWD, "c", 1 /* RENAME_NOREPLACE */);
    CALL(rename, "a", "d");
    CALL(readlink, "c", block, PAGE);
    CALL(fchmod, file, 0640);
    CALL(fsetxattr, file, "user.note", "x", 1);
    CALL(listxattr, "c", block, PAGE);
    CALL(flock, file, LOCK_EX);
    CALL(flock, CALL(open, "c", O_RDONLY), LOCK_SH | LOCK_NB);
    struct stat status = {0};
    CALL(stat, "c", &status);
    SHOW(status);

    long copy = CALL(memfd_create, "copy");
    CALL(sendfile, copy, file, 0, PAGE);
    report_bytes("copy", block, CALL(pread64, copy, block, PAGE));
    report_directory(".");
    report_file("c");
    CALL(rmdir, "/data/tree");
    CALL(unlink, "b");
    CALL(unlink, "c");
    CALL(unlink, "d");
    CALL(fdatasync, file);
    report_bytes("events", block, CALL(read, watches, block, PAGE));
    CALL(open, "/proc/self/absent", O_RDONLY);
}

static void store_through_mapping(long file) {
    // A store into a page that the file lacks would end the process.
    if (CALL(fallocate, file, 0, 0, PAGE) < 0) return;
    long page = CALL(mmap, 0, PAGE, PROT_READ | PROT_WRITE, MAP_SHARED, file);
    if (page < 0) return;
    ((char *)page)[draw(PAGE)] = block[0];
    if (draw(2)) CALL(msync, page, PAGE, MS_SYNC);
    CALL(munmap, page, PAGE);
}

// The longest pause between two writes is in milliseconds.
_Noreturn void disk(long longest_pause) {
    const char *const names[] = {"/data/a", "/data/b", "/data/c"};
    report_directory("/data");
    for (int index = 0; index < 3; index++) report_file(names[index]);
    long directory = CALL(open, "/data", O_RDONLY);
    for (;;) {
        const char *name = names[draw(3)];
        int modes[] = {0, 0, 0, O_APPEND, O_APPEND, O_DSYNC, O_DIRECT, O_TRUNC};
        int mode = modes[draw(8)];
        long file = CALL(open, name, O_RDWR | O_CREAT | mode, 0644);
        QUIET(getrandom, block, sizeof block);
        long length = mode == O_DIRECT ? PAGE : 1 + draw(sizeof block);
        CALL(pwrite64, file, block, length, 512 * draw(16));
        switch (draw(10)) {
        case 0: CALL(fsync, file); break;
        case 1: CALL(fdatasync, file); break;
        case 2: CALL(fsync, directory); break;
        case 3: CALL(rename, name, names[draw(3)]); break;
        case 4: CALL(unlink, name); break;
        case 5: CALL(ftruncate, file, draw(3 * PAGE)); break;
        case 6: store_through_mapping(file); break;
        }
        QUIET(close, file);
        sleep_for((1 + draw(longest_pause)) * MILLISECOND);
    }
}
