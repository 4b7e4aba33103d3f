// What the parts of the pinned program share. The headers supply only constants and structures: no libc is linked.
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <stdbool.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/uio.h>
#include <sys/wait.h>
#include <time.h>

#define MILLISECOND 1000000L
#define PAGE 4096
#define LOOPBACK 0x7f000001
// The address of the first server of a cluster file, 10.0.0.1.
#define FIRST_SERVER 0x0a000001

// Makes a system call, and returns its result or the negated errno.
#define QUIET(name, ...) WITH_SIX(SYS_##name, __VA_ARGS__ __VA_OPT__(,) 0, 0, 0, 0, 0, 0)
// Also prints the result. A trace has the lines of a program, but not its calls.
#define CALL(name, ...) report(#name, WITH_SIX(SYS_##name, __VA_ARGS__ __VA_OPT__(,) 0, 0, 0, 0, 0, 0))
#define WITH_SIX(number, a, b, c, d, e, f, ...) \
    system_call(number, (long)(a), (long)(b), (long)(c), (long)(d), (long)(e), (long)(f))
// Prints the hash of a variable that a call has filled.
#define SHOW(variable) report_bytes(#variable, &(variable), sizeof(variable))

extern char **environment;
extern const char *own_path;

long system_call(long number, long a, long b, long c, long d, long e, long f);
void print(const char *text);
void print_number(const char *before, long number, const char *after);
long report(const char *name, long value);
void report_bytes(const char *name, const void *bytes, long length);
void report_file(const char *path);
void report_directory(const char *path);
const char *after(const char *text, const char *part);
long parse_number(const char *text);
long draw(long bound);
long sleep_for(long nanoseconds);
_Noreturn void quit(int status);
void handle(int signal, void (*handler)(int, siginfo_t *, void *), long flags);
long start(long flags, void (*function)(long), long argument, int *id);
void start_thread(void (*function)(long), long argument, int *id);
void join_thread(int *id);
void reap(long child);
struct sockaddr_in address_of(unsigned host, int port);
long listen_on(int port, int flags);
long connect_to(unsigned host, int port);

// The sections of `node calls`.
void threads(void);
void processes(void);
void signals(void);
void timers(void);
void memory(void);
void descriptors(void);
void files(void);
void sockets(void);
void ring(void);

// The other commands.
_Noreturn void disk(long longest_pause);
_Noreturn void store(void);
_Noreturn void gossip(long instance);
_Noreturn void adapter(void);
_Noreturn void probe(unsigned host);
