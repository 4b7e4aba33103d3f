// The few services of a libc that the program needs.
#include "node.h"
#include <linux/futex.h>

#define STACK (64 * 1024)
#define SA_RESTORER 0x04000000

long system_call(long number, long a, long b, long c, long d, long e, long f) {
    register long r10 __asm__("r10") = d;
    register long r8 __asm__("r8") = e;
    register long r9 __asm__("r9") = f;
    __asm__ volatile("syscall"
                     : "+a"(number)
                     : "D"(a), "S"(b), "d"(c), "r"(r10), "r"(r8), "r"(r9)
                     : "rcx", "r11", "memory");
    return number;
}

static char *append(char *end, const char *text) {
    while (*text) *end++ = *text++;
    return end;
}

static char *append_digits(char *end, unsigned long number) {
    if (number >= 10) end = append_digits(end, number / 10);
    *end++ = '0' + number % 10;
    return end;
}

void print(const char *text) {
    long length = 0;
    while (text[length]) length++;
    QUIET(write, 1, text, length);
}

// One write, so that the lines of threads do not mix.
void print_number(const char *before, long number, const char *after) {
    char line[256];
    char *end = append(line, before);
    end = append(end, number < 0 ? " -" : " ");
    end = append_digits(end, number < 0 ? -number : number);
    QUIET(write, 1, line, append(end, after) - line);
}

long report(const char *name, long value) {
    print_number(name, value, "\n");
    return value;
}

// Prints the FNV-1a hash of the bytes. A negative length, as from a failed read, counts as 0.
void report_bytes(const char *name, const void *bytes, long length) {
    unsigned hash = 2166136261;
    for (long index = 0; index < length; index++) hash = (hash ^ ((const unsigned char *)bytes)[index]) * 16777619;
    report(name, hash);
}

void report_file(const char *path) {
    char bytes[4 * PAGE];
    long file = CALL(open, path, O_RDONLY);
    for (long length; file >= 0 && (length = CALL(read, file, bytes, sizeof bytes)) > 0;)
        report_bytes(path, bytes, length);
    QUIET(close, file);
}

void report_directory(const char *path) {
    char entries[PAGE] = {0};
    long directory = CALL(open, path, O_RDONLY | O_DIRECTORY);
    report_bytes(path, entries, CALL(getdents64, directory, entries, sizeof entries));
    QUIET(close, directory);
}

// Returns what follows the first occurrence of `part`, or null.
const char *after(const char *text, const char *part) {
    for (; *text; text++) {
        long length = 0;
        while (part[length] && part[length] == text[length]) length++;
        if (!part[length]) return text + length;
    }
    return 0;
}

long parse_number(const char *text) {
    long number = 0;
    while (text && *text >= '0' && *text <= '9') number = 10 * number + *text++ - '0';
    return number;
}

long draw(long bound) {
    unsigned bits = 0;
    QUIET(getrandom, &bits, sizeof bits);
    return bits % bound;
}

long sleep_for(long nanoseconds) {
    struct timespec time = {nanoseconds / (1000 * MILLISECOND), nanoseconds % (1000 * MILLISECOND)};
    return QUIET(nanosleep, &time);
}

_Noreturn void quit(int status) {
    for (;;) QUIET(exit_group, status);
}

void restore(void);
__asm__("restore: mov $15, %eax\n syscall\n");

void handle(int signal, void (*handler)(int, siginfo_t *, void *), long flags) {
    // This is the kernel's `struct sigaction`, which differs from that of glibc.
    long action[4] = {(long)handler, flags | SA_SIGINFO | SA_RESTORER, (long)restore, 0};
    CALL(rt_sigaction, signal, action, 0, 8);
}

// Calls `clone`. The child finds a function and its argument on its stack, and calls `exit` after it.
long clone_onto(long flags, long *stack, int *id);
__asm__("clone_onto: mov %rdx, %r10\n mov $56, %eax\n syscall\n test %rax, %rax\n jnz 1f\n"
        " pop %rax\n pop %rdi\n call *%rax\n xor %edi, %edi\n mov $60, %eax\n syscall\n1: ret\n");

long start(long flags, void (*function)(long), long argument, int *id) {
    long lowest = QUIET(mmap, 0, STACK, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_STACK, -1);
    long *stack = (long *)(lowest + STACK) - 2;
    stack[0] = (long)function;
    stack[1] = argument;
    return report("clone", clone_onto(flags, stack, id));
}

void start_thread(void (*function)(long), long argument, int *id) {
    long shared = CLONE_VM | CLONE_FS | CLONE_FILES | CLONE_SIGHAND | CLONE_THREAD | CLONE_SYSVSEM;
    start(shared | CLONE_PARENT_SETTID | CLONE_CHILD_CLEARTID, function, argument, id);
}

void join_thread(int *id) {
    for (int seen; (seen = __atomic_load_n(id, __ATOMIC_SEQ_CST));) CALL(futex, id, FUTEX_WAIT, seen);
}

void reap(long child) {
    int status = 0;
    while (CALL(wait4, child, &status) == -EINTR) {}
    report("status", status);
}

struct sockaddr_in address_of(unsigned host, int port) {
    return (struct sockaddr_in){AF_INET, __builtin_bswap16(port), {__builtin_bswap32(host)}};
}

long listen_on(int port, int flags) {
    struct sockaddr_in address = address_of(INADDR_ANY, port);
    long listener = CALL(socket, AF_INET, SOCK_STREAM | flags);
    int yes = 1;
    CALL(setsockopt, listener, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof yes);
    CALL(bind, listener, &address, sizeof address);
    CALL(listen, listener, 16);
    return listener;
}

// Returns a connection whose calls time out after half a second, or the error. It prints nothing, for the adapter.
long connect_to(unsigned host, int port) {
    struct sockaddr_in address = address_of(host, port);
    struct timeval timeout = {0, 500000};
    long connection = QUIET(socket, AF_INET, SOCK_STREAM);
    QUIET(setsockopt, connection, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout);
    QUIET(setsockopt, connection, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout);
    long error = QUIET(connect, connection, &address, sizeof address);
    if (error) QUIET(close, connection);
    return error ? error : connection;
}
