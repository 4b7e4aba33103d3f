// A correct program that mixes threads, child processes, signals, timers, pipes and io_uring, and checks every result.
//
// `mixture SEED` draws what each thread does. No check depends on how long anything takes, so it succeeds on Linux under
// any load and any pause. A wrong result aborts it.
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <linux/io_uring.h>
#include <netinet/in.h>
#include <poll.h>
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <spawn.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/timerfd.h>
#include <sys/wait.h>
#include <unistd.h>

#define CHECK(condition) ((condition) ? (void)0 : fail(__LINE__, #condition))
#define RETRY(call) TEMP_FAILURE_RETRY(call)
#define COUNT(array) (sizeof(array) / sizeof *(array))
enum { WORKERS = 4, ROUNDS = 8, MILLI = 1000000, SECOND = 1000 * MILLI };

static char *program;
static int is_nested;
static __thread uint64_t state;

static void fail(int line, const char *condition) {
    dprintf(2, "line %d: %s is false (errno %d)\n", line, condition, errno);
    abort();
}

static unsigned below(unsigned bound) {
    state = state * 6364136223846793005u + 1442695040888963407u;
    return (state >> 33) % bound;
}

static int64_t now(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return time.tv_sec * (int64_t)SECOND + time.tv_nsec;
}

static struct timespec as_timespec(int64_t nanos) { return (struct timespec){nanos / SECOND, nanos % SECOND}; }

static void sleep_briefly(void) {
    int64_t nanos = below(3 * MILLI), end = now() + nanos;
    struct timespec time = as_timespec(end);
    int error;
    while ((error = clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &time, 0))) CHECK(error == EINTR);
    CHECK(now() >= end);
}

static pthread_t start(void *(*function)(void *), void *argument) {
    pthread_t thread;
    // Linux refuses a thread while another one executes a program.
    for (int error; (error = pthread_create(&thread, 0, function, argument));) CHECK(error == EAGAIN);
    return thread;
}

static int status_of(pid_t child, int options) {
    int status;
    CHECK(RETRY(waitpid(child, &status, options)) == child);
    return status;
}

// Returns when a descriptor is readable. A wait that reports a timeout must have lasted that long.
static void await_input(int fd) {
    for (int ready = 0; ready <= 0;) {
        int64_t began = now();
        if (below(2)) {
            ready = poll(&(struct pollfd){fd, POLLIN, 0}, 1, 2);
        } else {
            struct epoll_event event = {.events = EPOLLIN};
            int epoll = epoll_create1(EPOLL_CLOEXEC);
            CHECK(!epoll_ctl(epoll, EPOLL_CTL_ADD, fd, &event));
            ready = epoll_wait(epoll, &event, 1, 2);
            close(epoll);
        }
        CHECK(ready > 0 || (ready < 0 ? errno == EINTR : now() - began >= 2 * MILLI));
    }
}

static void spawn_child(void) {
    char code[] = {'a' + below(26), 0}, *arguments[] = {program, "echo", code, 0}, got;
    int ends[2];
    pid_t child;
    CHECK(!pipe2(ends, O_CLOEXEC));
    unsigned way = below(5);
    if (way == 0) {
        posix_spawn_file_actions_t actions;
        posix_spawn_file_actions_init(&actions);
        posix_spawn_file_actions_adddup2(&actions, ends[1], 1);
        CHECK(posix_spawn(&child, "/nonexistent", 0, 0, arguments, environ) == ENOENT);
        CHECK(!posix_spawn(&child, program, &actions, 0, arguments, environ));
        posix_spawn_file_actions_destroy(&actions);
    } else if ((child = way % 2 ? fork() : vfork()) == 0) {
        RETRY(dup2(ends[1], 1));
        if (way > 2) execv(program, arguments);
        _exit(RETRY(write(1, code, 1)) == 1 ? code[0] : 1);
    }
    CHECK(child > 0);
    await_input(ends[0]);
    CHECK(RETRY(read(ends[0], &got, 1)) == 1 && got == code[0]);
    CHECK(status_of(child, 0) == W_EXITCODE(code[0], 0));
    close(ends[0]);
    close(ends[1]);
}

static void *read_fifo(void *path) {
    char got;
    int fd = RETRY(open(path, O_RDONLY | O_CLOEXEC));
    CHECK(RETRY(read(fd, &got, 1)) == 1 && got == 'f');
    close(fd);
    return 0;
}

// The child cannot execute its program before another thread of its parent has run.
static void spawn_into_fifo(void) {
    char path[32], *arguments[] = {program, "echo", "f", 0};
    snprintf(path, sizeof path, "fifo-%d", gettid());
    CHECK(!mkfifo(path, 0600) || errno == EEXIST);
    pthread_t reader = start(read_fifo, path);
    posix_spawn_file_actions_t actions;
    posix_spawn_file_actions_init(&actions);
    posix_spawn_file_actions_addopen(&actions, 1, path, O_WRONLY, 0);
    pid_t child;
    CHECK(!posix_spawn(&child, program, &actions, 0, arguments, environ));
    posix_spawn_file_actions_destroy(&actions);
    CHECK(status_of(child, 0) == W_EXITCODE('f', 0));
    CHECK(!pthread_join(reader, 0) && !unlink(path));
}

// The second mutex inherits priorities, so that the kernel passes it on.
static pthread_mutex_t mutexes[2];

static void *hold_mutexes(void *unused) {
    static atomic_int holders[COUNT(mutexes)];
    for (unsigned index = 0; index < COUNT(mutexes); index++) {
        CHECK(!pthread_mutex_lock(&mutexes[index]) && holders[index]++ == 0);
        sleep_briefly();
        CHECK(--holders[index] == 0 && !pthread_mutex_unlock(&mutexes[index]));
    }
    return unused;
}

static void contend(void) {
    pthread_t other = start(hold_mutexes, 0);
    hold_mutexes(0);
    CHECK(!pthread_join(other, 0));
}

static void *await_post(void *semaphore) {
    for (;;) {
        int64_t end = now() + MILLI;
        struct timespec time = as_timespec(end);
        if (!sem_clockwait(semaphore, CLOCK_MONOTONIC, &time)) return semaphore;
        CHECK(errno == EINTR || (errno == ETIMEDOUT && now() >= end));
    }
}

static void post_or_cancel(void) {
    sem_t semaphore;
    sem_init(&semaphore, 0, 0);
    pthread_t waiter = start(await_post, &semaphore);
    sleep_briefly();
    void *result, *expected = below(2) ? &semaphore : PTHREAD_CANCELED;
    CHECK(!(expected == PTHREAD_CANCELED ? pthread_cancel(waiter) : sem_post(&semaphore)));
    CHECK(!pthread_join(waiter, &result) && result == expected);
}

enum { STREAM = 150000 };
static unsigned char pattern[STREAM];

static void *write_stream(void *fd) {
    for (ssize_t done = 0, count; done < STREAM; done += count)
        CHECK((count = RETRY(write(*(int *)fd, pattern + done, STREAM - done))) > 0);
    return 0;
}

static void open_stream(int ends[2]) {
    unsigned kind = below(3);
    if (kind < 2) {
        CHECK(!(kind ? pipe2(ends, O_CLOEXEC) : socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends)));
        return;
    }
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
    socklen_t length = sizeof address;
    int listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    CHECK(!bind(listener, &address, length) && !listen(listener, 1) && !getsockname(listener, &address, &length));
    ends[1] = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    CHECK(!RETRY(connect(ends[1], &address, length)) || errno == EISCONN);
    CHECK((ends[0] = RETRY(accept4(listener, 0, 0, SOCK_CLOEXEC))) >= 0);
    close(listener);
}

struct ring {
    int fd;
    char *queues;
    struct io_uring_sqe *entries;
    struct io_uring_params layout;
};
#define WORD(ring, offset) ((atomic_uint *)((ring)->queues + (ring)->layout.offset))

// Returns whether the machine offers io_uring.
static int open_ring(struct ring *ring) {
    *ring = (struct ring){0};
    if ((ring->fd = syscall(SYS_io_uring_setup, 2, &ring->layout)) < 0) return 0;
    size_t length = ring->layout.sq_off.array + 2 * sizeof(unsigned);
    int access = PROT_READ | PROT_WRITE;
    ring->queues = mmap(0, length, access, MAP_SHARED, ring->fd, IORING_OFF_SQ_RING);
    ring->entries = mmap(0, 2 * sizeof *ring->entries, access, MAP_SHARED, ring->fd, IORING_OFF_SQES);
    CHECK(ring->queues != MAP_FAILED && ring->entries != MAP_FAILED);
    return 1;
}

static int operate(struct ring *ring, struct io_uring_sqe entry) {
    ring->entries[0] = entry;
    ++*WORD(ring, sq_off.tail);
    CHECK(syscall(SYS_io_uring_enter, ring->fd, 1, 0, 0, 0, 0) == 1);
    while (*WORD(ring, cq_off.head) == *WORD(ring, cq_off.tail))
        CHECK(syscall(SYS_io_uring_enter, ring->fd, 0, 1, IORING_ENTER_GETEVENTS, 0, 0) == 0 || errno == EINTR);
    struct io_uring_cqe *completions = (void *)WORD(ring, cq_off.cqes);
    int result = completions[*WORD(ring, cq_off.head) % ring->layout.cq_entries].res;
    ++*WORD(ring, cq_off.head);
    return result;
}

static int read_through_ring(struct ring *ring, int fd, void *to, unsigned most) {
    struct __kernel_timespec time = {0, below(2 * MILLI)};
    int64_t began = now();
    struct io_uring_sqe timeout = {.opcode = IORING_OP_TIMEOUT, .addr = (uintptr_t)&time, .len = 1};
    CHECK(operate(ring, timeout) == -ETIME && now() - began >= time.tv_nsec);
    struct io_uring_sqe input = {.opcode = IORING_OP_READ, .fd = fd, .addr = (uintptr_t)to, .len = most};
    return operate(ring, input);
}

static void transfer(void) {
    int ends[2];
    struct ring ring;
    open_stream(ends);
    int has_ring = below(3) && open_ring(&ring);
    pthread_t writer = start(write_stream, &ends[1]);
    for (ssize_t done = 0, count; done < STREAM; done += count) {
        char got[40000];
        if (below(2)) await_input(ends[0]);
        if (below(2)) pthread_kill(writer, SIGUSR1);
        count = has_ring ? read_through_ring(&ring, ends[0], got, sizeof got) : RETRY(read(ends[0], got, sizeof got));
        CHECK(count > 0 && done + count <= STREAM && !memcmp(got, pattern + done, count));
    }
    CHECK(!pthread_join(writer, 0));
    if (has_ring) close(ring.fd);
    close(ends[0]);
    close(ends[1]);
}

// A periodic timer never reports more expiries than periods have passed, and none is lost in a pause.
static void count_expiries(void) {
    struct itimerspec period = {{0, MILLI}, {0, MILLI}};
    int fd = timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC);
    int64_t earliest = now();
    CHECK(!timerfd_settime(fd, 0, &period, 0));
    int64_t latest = now(), total = 0, count;
    for (int round = 0; round < 3; round++) {
        sleep_briefly();
        int64_t before = now();
        CHECK(RETRY(read(fd, &count, sizeof count)) == sizeof count);
        total += count;
        CHECK((before - latest) / MILLI <= total && total <= (now() - earliest) / MILLI);
    }
    close(fd);
}

// Real-time signals arrive once each and in order, beside that of a timer.
static void queue_signals(void) {
    sigset_t set;
    sigemptyset(&set);
    sigaddset(&set, SIGRTMIN);
    struct sigevent event = {.sigev_notify = SIGEV_THREAD_ID, .sigev_signo = SIGRTMIN, ._sigev_un._tid = gettid()};
    timer_t timer;
    int64_t end = now() + MILLI;
    CHECK(!timer_create(CLOCK_MONOTONIC, &event, &timer));
    CHECK(!timer_settime(timer, TIMER_ABSTIME, &(struct itimerspec){.it_value = as_timespec(end)}, 0));
    for (int value = 0; value < 3; value++)
        CHECK(!pthread_sigqueue(pthread_self(), SIGRTMIN, (union sigval){.sival_int = value}));
    for (int left = 4, next = 0; left > 0; left--) {
        siginfo_t info;
        CHECK(RETRY(sigwaitinfo(&set, &info)) == SIGRTMIN);
        CHECK(info.si_code == SI_TIMER ? now() >= end : info.si_value.sival_int == next++);
    }
    CHECK(!timer_delete(timer));
}

static void write_file(void) {
    char got[5000];
    int fd = RETRY(open("data", O_RDWR | O_CREAT | O_CLOEXEC, 0600));
    unsigned char *contents = pattern + below(1000);
    CHECK(!RETRY(flock(fd, LOCK_EX)));
    CHECK(pwrite(fd, contents, sizeof got, 0) == sizeof got && !fdatasync(fd));
    CHECK(pread(fd, got, sizeof got, 0) == sizeof got && !memcmp(got, contents, sizeof got));
    CHECK(!flock(fd, LOCK_UN) && !close(fd));
}

// Wherever its owner is killed, a robust mutex can be locked again.
static void kill_owner(void) {
    pthread_mutex_t *mutex = mmap(0, sizeof *mutex, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    pthread_mutexattr_t kind;
    pthread_mutexattr_init(&kind);
    pthread_mutexattr_setpshared(&kind, PTHREAD_PROCESS_SHARED);
    pthread_mutexattr_setrobust(&kind, PTHREAD_MUTEX_ROBUST);
    pthread_mutex_init(mutex, &kind);
    pid_t child = fork();
    while (child == 0) {
        CHECK(!pthread_mutex_lock(mutex));
        if (below(2)) sleep_briefly();
        CHECK(!pthread_mutex_unlock(mutex));
    }
    sleep_briefly();
    CHECK(child > 0 && !kill(child, SIGKILL));
    int error = pthread_mutex_lock(mutex);
    CHECK(!error || (error == EOWNERDEAD && !pthread_mutex_consistent(mutex)));
    CHECK(!pthread_mutex_unlock(mutex) && status_of(child, 0) == SIGKILL);
    munmap(mutex, sizeof *mutex);
}

// Runs another mixture, stops and continues it, and sometimes kills it in the middle of its work.
static void disturb_mixture(void) {
    if (is_nested) return;
    char seed[16], *arguments[] = {program, "nested", seed, 0};
    snprintf(seed, sizeof seed, "%u", below(1 << 30));
    posix_spawnattr_t attributes;
    posix_spawnattr_init(&attributes);
    posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETPGROUP);
    pid_t child;
    siginfo_t info;
    CHECK(!posix_spawn(&child, program, 0, &attributes, arguments, environ));
    for (int round = below(6); round > 0; round--) {
        pid_t target = below(2) ? child : -child;
        sleep_briefly();
        // It cannot wait for the stop, which a thread in `vfork` delays.
        CHECK(!kill(target, SIGSTOP));
        sleep_briefly();
        CHECK(!kill(target, SIGCONT));
    }
    int is_killed = below(2) && !kill(child, SIGKILL);
    CHECK(!RETRY(waitid(P_PID, child, &info, WEXITED | WNOWAIT)));
    kill(-child, SIGKILL);
    int status = status_of(child, 0);
    CHECK(status == 0 || (is_killed && status == SIGKILL));
}

// Ends a nested mixture while its other threads are at work.
static void end_early(void) {
    if (!is_nested) return;
    sigset_t all;
    sigfillset(&all);
    pthread_sigmask(SIG_BLOCK, &all, 0);
    if (below(2)) _exit(0);
    CHECK(!execl(program, program, "sleep", NULL));
}

static void (*const activities[])(void) = {
    spawn_child, spawn_child, spawn_into_fifo, contend, post_or_cancel, transfer, transfer,
    count_expiries, queue_signals, write_file, kill_owner, disturb_mixture, end_early,
};
static atomic_int finished;

static void *work(void *seed) {
    state = (uintptr_t)seed;
    for (int round = 0; round < ROUNDS; round++) activities[below(COUNT(activities))]();
    finished++;
    return 0;
}

static void ignore(int signal) { (void)signal; }

static void mix(void) {
    for (int index = 0; index < STREAM; index++) pattern[index] = below(256);
    pthread_mutexattr_t kind;
    pthread_mutexattr_init(&kind);
    pthread_mutexattr_setprotocol(&kind, PTHREAD_PRIO_INHERIT);
    CHECK(!pthread_mutex_init(&mutexes[0], 0) && !pthread_mutex_init(&mutexes[1], &kind));
    int handled[] = {SIGUSR1, SIGALRM, SIGCHLD};
    for (unsigned index = 0; index < COUNT(handled); index++)
        sigaction(handled[index], &(struct sigaction){.sa_handler = ignore, .sa_flags = below(2) * SA_RESTART}, 0);
    sigset_t queued;
    sigemptyset(&queued);
    sigaddset(&queued, SIGRTMIN);
    pthread_sigmask(SIG_BLOCK, &queued, 0);
    setitimer(ITIMER_REAL, &(struct itimerval){{0, 7000}, {0, 7000}}, 0);
    pthread_t workers[WORKERS];
    for (int index = 0; index < WORKERS; index++) workers[index] = start(work, (void *)(uintptr_t)below(1 << 30));
    while (finished < WORKERS) {
        sleep_briefly();
        pthread_kill(workers[below(WORKERS)], SIGUSR1);
    }
    for (int index = 0; index < WORKERS; index++) CHECK(!pthread_join(workers[index], 0));
}

int main(int count, char **arguments) {
    CHECK(count > 1);
    program = arguments[0];
    if (!strcmp(arguments[1], "echo")) return write(1, arguments[2], 1) == 1 ? arguments[2][0] : 1;
    if (!strcmp(arguments[1], "sleep")) return usleep(5000);
    is_nested = !strcmp(arguments[1], "nested");
    state = strtoull(arguments[count - 1], 0, 10);
    mix();
    if (!is_nested) puts("done");
}
