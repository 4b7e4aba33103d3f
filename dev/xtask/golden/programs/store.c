// A correct store of registers over TCP and epoll, its adapter for a ready workload, and a gossip over UDP.
#include "node.h"

#define PORT 7000
#define KEYS 250
#define CONNECTIONS 256
#define PEERS 3

// A request, and its reply. A value of 0 is a read or an empty register, so the adapter adds 1 to the others.
struct message {
    long key;
    long value;
};

static struct message registers[KEYS];

// Replaces the stored state. After an error its durability is unknown, so the process ends.
static void save(void) {
    long file = QUIET(open, "/data/state.new", O_WRONLY | O_CREAT | O_TRUNC, 0644);
    long directory = QUIET(open, "/data", O_RDONLY);
    if (QUIET(write, file, registers, sizeof registers) != sizeof registers || CALL(fsync, file) ||
        QUIET(rename, "/data/state.new", "/data/state") || CALL(fsync, directory)) {
        print("cannot save: Input/output error\n");
        quit(1);
    }
    QUIET(close, file);
    QUIET(close, directory);
}

static void load(void) {
    long file = CALL(open, "/data/state", O_RDONLY);
    if (file != -ENOENT && CALL(read, file, registers, sizeof registers) != sizeof registers) {
        print("cannot load: Input/output error\n");
        quit(1);
    }
    // What was read may be only in the page cache.
    save();
}

static void apply(struct message *request) {
    struct message *found = registers;
    while (found < registers + KEYS - 1 && found->value && found->key != request->key) found++;
    if (request->value) {
        *found = *request;
        save();
        report("stored", request->value);
    }
    request->value = found->value;
}

static void watch(long epoll, long descriptor) {
    struct epoll_event event = {EPOLLIN, {.fd = descriptor}};
    if (descriptor >= CONNECTIONS || QUIET(epoll_ctl, epoll, EPOLL_CTL_ADD, descriptor, &event))
        QUIET(close, descriptor);
}

static void serve(int connection) {
    static struct message requests[CONNECTIONS];
    static unsigned long received[CONNECTIONS];
    struct message *request = &requests[connection];
    unsigned long *length = &received[connection];
    long count = CALL(read, connection, (char *)request + *length, sizeof *request - *length);
    if (count == -EAGAIN) return;
    if (count <= 0) {
        *length = 0;
        QUIET(close, connection);
    } else if ((*length += count) == sizeof *request) {
        *length = 0;
        apply(request);
        CALL(sendto, connection, request, sizeof *request, MSG_NOSIGNAL);
    }
}

_Noreturn void store(void) {
    load();
    long listener = listen_on(PORT, SOCK_NONBLOCK);
    long epoll = CALL(epoll_create1, 0);
    watch(epoll, listener);
    print("serving\n");
    for (;;) {
        struct epoll_event events[8];
        long count = QUIET(epoll_wait, epoll, events, 8, -1);
        for (long index = 0; index < count; index++) {
            if (events[index].data.fd == listener) watch(epoll, CALL(accept4, listener, 0, 0, SOCK_NONBLOCK));
            else serve(events[index].data.fd);
        }
    }
}

// Sends a request, and replaces it with the reply. Returns false if its effect is in doubt.
static bool exchange(unsigned host, struct message *message) {
    static long connection = -1;
    if (connection < 0) connection = connect_to(host, PORT);
    if (QUIET(sendto, connection, message, sizeof *message, MSG_NOSIGNAL) == sizeof *message &&
        QUIET(recvfrom, connection, message, sizeof *message, MSG_WAITALL) == sizeof *message)
        return true;
    QUIET(close, connection);
    connection = -1;
    return false;
}

_Noreturn void probe(unsigned host) {
    struct message message = {0};
    quit(!exchange(host, &message));
}

static bool read_line(char *line, long capacity) {
    long length = 0;
    while (length == 0 || line[length - 1] != '\n') {
        long count = QUIET(read, 0, line + length, capacity - 1 - length);
        if (count <= 0) return false;
        length += count;
    }
    line[length] = 0;
    return true;
}

_Noreturn void adapter(void) {
    for (char line[256]; read_line(line, sizeof line);) {
        struct message message = {parse_number(after(line, "\"key\":"))};
        if (after(line, "\"write\"")) message.value = 1 + parse_number(after(line, "\"value\":"));
        if (!exchange(FIRST_SERVER, &message)) print("{\"type\":\"info\"}\n");
        else if (!after(line, "\"read\"") || !message.value) print("{\"type\":\"ok\",\"value\":null}\n");
        else print_number("{\"type\":\"ok\",\"value\":", message.value - 1, "}\n");
    }
    quit(0);
}

// Sends the wall clock to the peers, which follow the store in the cluster file, and prints what arrives.
_Noreturn void gossip(long instance) {
    struct sockaddr_in own = address_of(INADDR_ANY, PORT);
    long socket = CALL(socket, AF_INET, SOCK_DGRAM | SOCK_NONBLOCK);
    CALL(bind, socket, &own, sizeof own);
    print("gossiping\n");
    for (;;) {
        struct timespec time;
        struct sockaddr_in peer = address_of(FIRST_SERVER + 1 + (instance + 1 + draw(PEERS - 1)) % PEERS, PORT);
        QUIET(clock_gettime, CLOCK_REALTIME, &time);
        CALL(sendto, socket, &time, sizeof time, 0, &peer, sizeof peer);
        sleep_for(200 * MILLISECOND);
        while (QUIET(read, socket, &time, sizeof time) > 0) report("clock of a peer", time.tv_nsec);
    }
}
