// Threads, futexes, child processes, signals, timers and memory.
#include "node.h"
#include <linux/futex.h>
#include <sys/ipc.h>
#include <sys/resource.h>
#include <sys/timerfd.h>
#include <ucontext.h>

#define BIT(signal) (1L << ((signal) - 1))

// 0 is free, 1 is locked, and 2 is locked with waiters.
static int mutex;
static int gate;
static long counter;

static void lock(void) {
    if (__sync_bool_compare_and_swap(&mutex, 0, 1)) return;
    while (__atomic_exchange_n(&mutex, 2, __ATOMIC_SEQ_CST)) CALL(futex, &mutex, FUTEX_WAIT_PRIVATE, 2);
}

static void unlock(void) {
    if (__atomic_exchange_n(&mutex, 0, __ATOMIC_SEQ_CST) == 2) CALL(futex, &mutex, FUTEX_WAKE_PRIVATE, 1);
}

// A thread that is preempted between its two critical sections loses an update, which shows in the counter.
static void count(long step) {
    while (!__atomic_load_n(&gate, __ATOMIC_SEQ_CST)) CALL(futex, &gate, FUTEX_WAIT_PRIVATE, 0);
    for (int round = 0; round < 8; round++) {
        lock();
        long seen = counter;
        if (round % 4 == 0) QUIET(sched_yield);
        unlock();
        lock();
        counter = seen + step;
        unlock();
    }
    CALL(gettid);
}

void threads(void) {
    int ids[3];
    struct timespec timeout = {0, 2 * MILLISECOND};
    for (int index = 0; index < 3; index++) start_thread(count, 1L << 8 * index, &ids[index]);
    CALL(futex, &mutex, FUTEX_WAIT_PRIVATE, 0, &timeout);
    __atomic_store_n(&gate, 1, __ATOMIC_SEQ_CST);
    CALL(futex, &gate, FUTEX_WAKE_PRIVATE, 3);
    for (int index = 0; index < 3; index++) join_thread(&ids[index]);
    report("counter", counter);
    CALL(futex, &mutex, FUTEX_LOCK_PI_PRIVATE);
    CALL(futex, &mutex, FUTEX_UNLOCK_PI_PRIVATE);
    long processors = 0;
    CALL(sched_getaffinity, 0, sizeof processors, &processors);
    SHOW(processors);
}

static void execute(long word) {
    const char *arguments[] = {own_path, "print", (const char *)word, 0};
    CALL(execve, "/absent", arguments, environment);
    CALL(execve, own_path, arguments, environment);
}

void processes(void) {
    long child = CALL(fork);
    if (child == 0) execute((long)"after fork");
    reap(start(CLONE_VM | CLONE_VFORK | SIGCHLD, execute, (long)"after vfork", 0));
    reap(child);

    child = CALL(fork);
    if (child == 0) {
        CALL(setsid);
        CALL(getppid);
        for (;;) QUIET(pause);
    }
    siginfo_t info = {0};
    CALL(kill, child, SIGSTOP);
    CALL(waitid, P_PID, child, &info, WSTOPPED);
    SHOW(info);
    CALL(kill, child, SIGCONT);
    struct pollfd ended = {CALL(pidfd_open, child), POLLIN};
    CALL(poll, &ended, 1, 3);
    CALL(pidfd_send_signal, ended.fd, SIGKILL);
    CALL(poll, &ended, 1, -1);
    reap(child);
    CALL(wait4, -1, 0, WNOHANG);

    struct rlimit limit = {0};
    CALL(prlimit64, 0, RLIMIT_NOFILE, 0, &limit);
    SHOW(limit);
    CALL(setuid, 0);
    report_file("/proc/self/stat");
    report_file("/proc/self/status");
}

static void on_signal(int signal, siginfo_t *info, void *context) {
    report("signal", signal);
    report("code", info->si_code);
    report("interrupted at", ((ucontext_t *)context)->uc_mcontext.gregs[REG_RIP]);
}

static void on_fault(int signal, siginfo_t *info, void *context) {
    on_signal(signal, info, context);
    CALL(mprotect, info->si_addr, PAGE, PROT_READ | PROT_WRITE);
}

static void read_byte(long pipe) {
    char byte;
    CALL(read, pipe, &byte, 1);
}

void signals(void) {
    static char alternate[8 * PAGE];
    stack_t stack = {alternate, 0, sizeof alternate};
    CALL(sigaltstack, &stack);
    handle(SIGUSR1, on_signal, SA_RESTART | SA_ONSTACK);
    handle(SIGUSR2, on_signal, 0);
    handle(SIGPIPE, on_signal, 0);

    // The first signal restarts the thread's read, and the second one interrupts it.
    int ends[2], reader;
    CALL(pipe, ends);
    start_thread(read_byte, ends[0], &reader);
    int id = reader;
    sleep_for(MILLISECOND);
    CALL(tgkill, QUIET(getpid), id, SIGUSR1);
    sleep_for(MILLISECOND);
    CALL(tgkill, QUIET(getpid), id, SIGUSR2);
    sleep_for(MILLISECOND);
    CALL(write, ends[1], "a", 1);
    join_thread(&reader);
    CALL(close, ends[0]);
    CALL(write, ends[1], "b", 1);

    long blocked = BIT(SIGUSR1) | BIT(SIGUSR2), pending = 0, none = 0;
    char info[128] = {0};
    CALL(rt_sigprocmask, SIG_BLOCK, &blocked, 0, 8);
    CALL(kill, QUIET(getpid), SIGUSR2);
    CALL(kill, QUIET(getpid), SIGUSR1);
    CALL(rt_sigpending, &pending, 8);
    SHOW(pending);
    CALL(read, CALL(signalfd4, -1, &blocked, 8), info, sizeof info);
    SHOW(info);
    CALL(rt_sigsuspend, &none, 8);

    handle(SIGSEGV, on_fault, SA_ONSTACK);
    *(volatile char *)CALL(mmap, 0, PAGE, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1) = 1;
}

void timers(void) {
    struct timespec time = {0};
    for (int clock = CLOCK_REALTIME; clock <= CLOCK_BOOTTIME; clock++) {
        QUIET(clock_gettime, clock, &time);
        SHOW(time);
    }
    report("rdtsc", __builtin_ia32_rdtsc());
    CALL(clock_nanosleep, CLOCK_BOOTTIME, TIMER_ABSTIME, &time);

    handle(SIGALRM, on_signal, 0);
    struct itimerval once = {.it_value.tv_usec = 3000};
    CALL(setitimer, ITIMER_REAL, &once);
    report("nanosleep", sleep_for(20 * MILLISECOND));

    struct itimerspec periodic = {{0, 2 * MILLISECOND}, {0, 5 * MILLISECOND}};
    long descriptor = CALL(timerfd_create, CLOCK_MONOTONIC), expirations = 0;
    CALL(timerfd_settime, descriptor, 0, &periodic);
    sleep_for(10 * MILLISECOND);
    CALL(read, descriptor, &expirations, sizeof expirations);
    report("expirations", expirations);
    CALL(close, descriptor);

    long awaited = BIT(SIGALRM);
    int timer = 0;
    CALL(rt_sigprocmask, SIG_BLOCK, &awaited, 0, 8);
    CALL(timer_create, CLOCK_MONOTONIC, 0, &timer);
    CALL(timer_settime, timer, 0, &periodic);
    sleep_for(12 * MILLISECOND);
    CALL(rt_sigtimedwait, &awaited, 0, 0, 8);
    CALL(timer_getoverrun, timer);
    CALL(timer_delete, timer);
}

void memory(void) {
    CALL(brk, CALL(brk, 0) + 3 * PAGE);
    char *private = (char *)CALL(mmap, 0, 2 * PAGE, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1);
    private[0] = private[PAGE] = 1;
    private = (char *)CALL(mremap, private, 2 * PAGE, 8 * PAGE, MREMAP_MAYMOVE);
    CALL(madvise, private, PAGE, MADV_DONTNEED);
    report_bytes("private", private, 2 * PAGE);
    CALL(munmap, private + PAGE, PAGE);
    CALL(getrandom, private + PAGE, 8);

    long segment = CALL(shmget, IPC_PRIVATE, PAGE, IPC_CREAT | 0600);
    int *shared = (int *)CALL(shmat, segment);
    CALL(shmctl, segment, IPC_RMID);
    long child = CALL(fork);
    if (child == 0) {
        private[0] = 2;
        __atomic_add_fetch(shared, 1, __ATOMIC_SEQ_CST);
        CALL(futex, shared, FUTEX_WAKE, 1);
        quit(0);
    }
    CALL(futex, shared, FUTEX_WAIT, 0);
    reap(child);
    report("shared", *shared);
    report("private", private[0]);
    report_file("/proc/self/maps");
}
