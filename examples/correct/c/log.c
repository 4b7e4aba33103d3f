// An append-only log of numbers, with a checksum for each record.
#include "web.h"
#include <fcntl.h>
#include <unistd.h>
#include <zlib.h>

enum { CAPACITY = 100000 };
static struct record { long offset, value, checksum; } records[CAPACITY];
static long count;
static int file;

static long checksum(const struct record *record) {
    return crc32(1, (const Bytef *)record, offsetof(struct record, checksum));
}

// After an error, the contents of the file are unknown, so the process exits and recovers.
static void append(const void *data, ssize_t size) {
    if (write(file, data, size) != size || fdatasync(file)) err(1, "cannot write the log");
}

// Copies the valid records to a new file, because those in the page cache may not be on the disk.
static void recover(void) {
    FILE *old = fopen("/data/log", "r");
    if (!old) err(1, "cannot open the log");
    struct record *next = records;
    while (count < CAPACITY && fread(next, sizeof *next, 1, old) && next->offset == count + 1 &&
           next->checksum == checksum(next))
        next = &records[++count];
    if (ferror(old)) err(1, "cannot read the log");
    fclose(old);
    unlink("/data/log.new");
    int directory = open("/data", O_RDONLY);
    if ((file = open("/data/log.new", O_WRONLY | O_CREAT | O_EXCL, 0600)) < 0) err(1, "cannot create the log");
    append(records, count * sizeof *records);
    if (rename("/data/log.new", "/data/log") || fsync(directory)) err(1, "cannot replace the log");
    close(directory);
}

static int handle(const char *function, long value, struct evbuffer *result) {
    if (!strcmp(function, "send")) {
        if (count == CAPACITY) return UNAVAILABLE;
        struct record *record = &records[count++];
        *record = (struct record){.offset = count, .value = value};
        record->checksum = checksum(record);
        append(record, sizeof *record);
        return OK;
    }
    evbuffer_add_printf(result, "[");
    for (long i = value; i >= 0 && i < count && i < value + 50; i++)
        evbuffer_add_printf(result, "%s[%ld,%ld]", i > value ? "," : "", records[i].offset, records[i].value);
    evbuffer_add_printf(result, "]");
    return OK;
}

int main(void) {
    recover();
    return serve(event_base_new());
}
