// Pipes, terminals, polling, sockets within a node, and io_uring.
#include "node.h"
#include <linux/io_uring.h>
#include <linux/rtnetlink.h>
#include <sys/ioctl.h>

static char bytes[4 * PAGE];

static void report_read(long descriptor) {
    report_bytes("bytes", bytes, CALL(read, descriptor, bytes, sizeof bytes));
}

static void write_later(long descriptor) {
    long one = 1;
    sleep_for(2 * MILLISECOND);
    CALL(write, descriptor, &one, sizeof one);
}

void descriptors(void) {
    int ends[2], other[2], writers[2];
    CALL(pipe2, ends, O_NONBLOCK);
    long counter = CALL(eventfd2, 0, O_NONBLOCK);
    long epoll = CALL(epoll_create1, 0);
    struct epoll_event events[2] = {{EPOLLIN | EPOLLET, {.u64 = 1}}, {EPOLLIN | EPOLLONESHOT, {.u64 = 2}}};
    CALL(epoll_ctl, epoll, EPOLL_CTL_ADD, ends[0], &events[0]);
    CALL(epoll_ctl, epoll, EPOLL_CTL_ADD, counter, &events[1]);
    start_thread(write_later, ends[1], &writers[0]);
    start_thread(write_later, counter, &writers[1]);
    while (CALL(epoll_wait, epoll, events, 2, 10) > 0) SHOW(events);
    join_thread(&writers[0]);
    join_thread(&writers[1]);
    report_read(counter);

    long readable = 1L << ends[0] | 1L << counter;
    struct timeval timeout = {0, 1000};
    CALL(select, 64, &readable, 0, 0, &timeout);
    SHOW(readable);
    CALL(pipe2, other, O_NONBLOCK);
    CALL(tee, ends[0], other[1], 4);
    CALL(splice, ends[0], 0, other[1], 0, 8);
    report_read(CALL(dup3, other[0], 40, O_CLOEXEC));
    CALL(fcntl, ends[1], F_SETPIPE_SZ, PAGE);
    CALL(write, ends[1], bytes, sizeof bytes);
    CALL(write, ends[1], bytes, 1);

    int unlocked = 0;
    long master = CALL(open, "/dev/ptmx", O_RDWR | O_NOCTTY);
    CALL(ioctl, master, TIOCSPTLCK, &unlocked);
    long terminal = CALL(ioctl, master, TIOCGPTPEER, O_RDWR | O_NOCTTY);
    CALL(write, master, "ab\177c\r", 5);
    report_read(terminal);
    report_read(master);
    report_directory("/proc/self/fd");
}

static void pass_descriptor(void) {
    int pair[2];
    CALL(socketpair, AF_UNIX, SOCK_SEQPACKET, 0, pair);
    struct {
        struct cmsghdr header;
        int descriptor;
    } control = {{CMSG_LEN(sizeof(int)), SOL_SOCKET, SCM_RIGHTS}, 1};
    struct iovec part = {bytes, 3};
    struct msghdr message = {0, 0, &part, 1, &control, sizeof control};
    CALL(sendmsg, pair[0], &message);
    CALL(recvmsg, pair[1], &message);
    CALL(write, control.descriptor, "through a passed descriptor\n", 28);
}

void sockets(void) {
    report("connect", connect_to(LOOPBACK, 9));
    long listener = listen_on(7001, 0);
    long client = report("connect", connect_to(LOOPBACK, 7001));
    struct sockaddr_in peer = {0};
    int length = sizeof peer;
    long server = CALL(accept4, listener, &peer, &length, SOCK_NONBLOCK);
    SHOW(peer);
    CALL(write, server, "hello", 5);
    CALL(recvfrom, client, bytes, 2, MSG_PEEK);
    CALL(recvfrom, client, bytes, 5, MSG_WAITALL);
    report_file("/proc/net/tcp");
    CALL(shutdown, server, SHUT_WR);
    report_read(client);
    // A close with unread bytes resets the connection.
    CALL(write, client, "unread", 6);
    sleep_for(MILLISECOND);
    CALL(close, server);
    sleep_for(MILLISECOND);
    CALL(sendto, client, "late", 4, MSG_NOSIGNAL);

    struct sockaddr_in closed = address_of(LOOPBACK, 9);
    long datagrams = CALL(socket, AF_INET, SOCK_DGRAM | SOCK_NONBLOCK);
    CALL(connect, datagrams, &closed, sizeof closed);
    CALL(write, datagrams, "lost", 4);
    sleep_for(MILLISECOND);
    report_read(datagrams);

    pass_descriptor();
    struct {
        struct nlmsghdr header;
        struct ifaddrmsg body;
    } request = {{sizeof request, RTM_GETADDR, NLM_F_REQUEST | NLM_F_DUMP}};
    long netlink = CALL(socket, AF_NETLINK, SOCK_DGRAM | SOCK_NONBLOCK, NETLINK_ROUTE);
    CALL(write, netlink, &request, sizeof request);
    report_read(netlink);
    report_file("/etc/hosts");
}

static long uring;
static struct io_uring_params layout;
static char *queues;
static struct io_uring_sqe *entries;
static unsigned queued;

#define WORD(offset) (*(volatile unsigned *)(queues + (offset)))

static struct io_uring_sqe *queue(int operation, long descriptor, const void *address, long length, int flags) {
    unsigned tail = WORD(layout.sq_off.tail);
    unsigned index = tail % layout.sq_entries;
    entries[index] = (struct io_uring_sqe){
        .opcode = operation, .flags = flags, .fd = descriptor, .addr = (long)address, .len = length, .user_data = tail};
    WORD(layout.sq_off.array + 4 * index) = index;
    WORD(layout.sq_off.tail) = tail + 1;
    queued++;
    return &entries[index];
}

// Submits the queued entries, and prints their completions in the order in which they arrive.
static void complete(void) {
    struct io_uring_cqe *completions = (struct io_uring_cqe *)(queues + layout.cq_off.cqes);
    CALL(io_uring_enter, uring, queued, queued, IORING_ENTER_GETEVENTS);
    for (queued = 0; WORD(layout.cq_off.head) != WORD(layout.cq_off.tail); WORD(layout.cq_off.head)++) {
        struct io_uring_cqe *completion = &completions[WORD(layout.cq_off.head) % layout.cq_entries];
        report("completion", completion->user_data);
        report("result", completion->res);
    }
}

void ring(void) {
    uring = CALL(io_uring_setup, 8, &layout);
    queues = (char *)CALL(mmap, 0, PAGE, PROT_READ | PROT_WRITE, MAP_SHARED, uring, IORING_OFF_SQ_RING);
    entries = (void *)CALL(mmap, 0, PAGE, PROT_READ | PROT_WRITE, MAP_SHARED, uring, IORING_OFF_SQES);
    struct timespec delay = {0, 3 * MILLISECOND};

    int file = CALL(open, "/data/ring", O_RDWR | O_CREAT, 0600);
    CALL(io_uring_register, uring, IORING_REGISTER_FILES, &file, 1);
    queue(IORING_OP_TIMEOUT, -1, &delay, 1, 0);
    queue(IORING_OP_WRITE, 0, "through the ring", 16, IOSQE_FIXED_FILE | IOSQE_IO_LINK);
    queue(IORING_OP_FSYNC, file, 0, 0, IOSQE_IO_LINK);
    queue(IORING_OP_READ, file, bytes, 32, 0);
    queue(IORING_OP_NOP, -1, 0, 0, 0);
    complete();

    struct sockaddr_in address = address_of(LOOPBACK, 7002);
    long listener = listen_on(7002, 0);
    long client = CALL(socket, AF_INET, SOCK_STREAM);
    queue(IORING_OP_ACCEPT, listener, 0, 0, 0);
    queue(IORING_OP_CONNECT, client, &address, 0, 0)->off = sizeof address;
    complete();
    // The accepted connection has the lowest free descriptor.
    queue(IORING_OP_RECV, client + 1, bytes + 32, 32, 0);
    queue(IORING_OP_SEND, client, "ping", 4, 0);
    queue(IORING_OP_RECV, client, bytes, 32, IOSQE_IO_LINK);
    queue(IORING_OP_LINK_TIMEOUT, -1, &delay, 1, 0);
    complete();
    struct io_uring_sqe *poll = queue(IORING_OP_POLL_ADD, listener, 0, 0, 0);
    poll->poll32_events = POLLIN;
    queue(IORING_OP_ASYNC_CANCEL, -1, (void *)poll->user_data, 0, 0);
    complete();
    report_bytes("bytes", bytes, 64);
}
