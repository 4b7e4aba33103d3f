/* A library to preload, which poisons pages of the file `journal` as Linux does under DAX: a read fails with EIO, an
 * access through a mapping raises SIGBUS, and only a write of the whole page clears the poison. The directory $POISON
 * has an empty file for each poisoned page, whose name is the page's offset. */
#define _GNU_SOURCE
#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { PAGE = 4096, MAX_PAGES = 64, CLEARED = -PAGE };
static off_t pages[MAX_PAGES];
static int count;
static char *mapping;

__attribute__((constructor)) static void load(void) {
    DIR *directory = opendir(getenv("POISON"));
    for (struct dirent *entry; (entry = readdir(directory)) && count < MAX_PAGES;)
        if (entry->d_name[0] != '.') pages[count++] = atol(entry->d_name);
    closedir(directory);
}

static int is_journal(int file) {
    char link[64], path[4096] = {0};
    snprintf(link, sizeof link, "/proc/self/fd/%d", file);
    return readlink(link, path, sizeof path - 1) > 0 && !strcmp(basename(path), "journal");
}

static int touches(int file, off_t at, size_t length) {
    for (int index = 0; index < count; index++)
        if (at < pages[index] + PAGE && pages[index] < at + (off_t)length) return is_journal(file);
    return 0;
}

static void map_page(off_t page, int file, off_t at) {
    long flags = MAP_SHARED | MAP_FIXED;
    if (mapping) syscall(SYS_mmap, mapping + page, (long)PAGE, (long)(PROT_READ | PROT_WRITE), flags, (long)file, at);
}

ssize_t pread64(int file, void *to, size_t length, off_t at) {
    return touches(file, at, length) ? (errno = EIO, -1) : syscall(SYS_pread64, file, to, length, at);
}

ssize_t pwrite64(int file, const void *from, size_t length, off_t at) {
    for (int index = 0; index < count; index++) {
        if (pages[index] < at || pages[index] + PAGE > at + (off_t)length || !is_journal(file)) continue;
        char path[4096];
        snprintf(path, sizeof path, "%s/%ld", getenv("POISON"), (long)pages[index]);
        unlink(path);
        map_page(pages[index], file, pages[index]);
        pages[index] = CLEARED;
    }
    return touches(file, at, length) ? (errno = EIO, -1) : syscall(SYS_pwrite64, file, from, length, at);
}

void *mmap(void *place, size_t length, int access, int flags, int file, off_t at) {
    char *start = (char *)syscall(SYS_mmap, place, length, (long)access, (long)flags, (long)file, at);
    if (start == MAP_FAILED || !touches(file, at, length)) return start;
    mapping = start;
    /* A page beyond the end of a file raises SIGBUS too. */
    for (int index = 0; index < count; index++)
        if (pages[index] != CLEARED) map_page(pages[index], memfd_create("empty", 0), 0);
    return start;
}
