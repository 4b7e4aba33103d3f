/* Stands in for librdmacm.so.1 with a card that carries nothing. FAULT selects how a connection or a send fails. */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { ADDRESS_RESOLVED = 0, ROUTE_RESOLVED = 2, CONNECT_REQUEST = 4, REJECTED = 8, ESTABLISHED = 9 };
enum { DEVICE_FATAL = 8 };

struct channel { int reader, writer; };
struct id { void *verbs; struct channel *channel; void *context, *pair; char local[128], remote[128], rest[256]; };
struct event { struct id *id, *listener; int kind, status; const char *greeting; unsigned char length; char rest[55]; };
struct device_event { void *element; int kind; };
struct completions { void *verbs; int ends[2]; };

static int has_sent;
static int device_events[2];
static struct id *listener, *request;

static int is_fault(const char *name) { return strcmp(getenv("FAULT"), name) == 0; }
static int succeed(void) { return 0; }
static int poll_completions(void) { return is_fault("failed-poll") && has_sent ? -1 : 0; }

static int post_send(void) {
    struct device_event fatal = {0, DEVICE_FATAL};
    has_sent = 1;
    if (is_fault("fatal-event") && write(device_events[1], &fatal, sizeof fatal) < 0) return errno;
    if (!is_fault("refused-send")) return 0;
    /* The drivers of iWARP refuse a send with immediate data. After the first one, a peer asks for a stream. */
    if (!request) {
        struct event event = {request = malloc(sizeof *request), listener, CONNECT_REQUEST, 0, "seedfast stream 1", 17};
        *request = *listener;
        if (write(listener->channel->writer, &event, sizeof event) < 0) abort();
    }
    return EINVAL;
}

/* An ibv_context: the device, the table of operations, and two descriptors. */
static struct { void *slots[33]; int commands, events; } verbs = {
    {[12] = poll_completions, [13] = succeed, [26] = post_send, [27] = succeed},
};

__attribute__((constructor)) static void open_device(void) {
    if (pipe2(device_events, O_CLOEXEC)) abort();
    verbs.events = device_events[0];
}

static int report(struct id *id, int kind) {
    struct event event = {id, 0, kind};
    id->verbs = &verbs;
    return write(id->channel->writer, &event, sizeof event) < 0 ? -1 : 0;
}

void *rdma_create_event_channel(void) { int *ends = malloc(sizeof(struct channel)); return pipe(ends) ? 0 : ends; }
void rdma_destroy_event_channel(struct channel *channel) { close(channel->reader); close(channel->writer); }
int rdma_create_id(struct channel *channel, struct id **id) { (*id = calloc(1, sizeof **id))->channel = channel; return 0; }
int rdma_bind_addr(struct id *id, void *address) { memcpy(id->local, address, 16); id->verbs = &verbs; return 0; }
int rdma_resolve_addr(struct id *id, void *from, void *to) { memcpy(id->remote, to, 16); return report(id, ADDRESS_RESOLVED); }
int rdma_resolve_route(struct id *id) { return report(id, ROUTE_RESOLVED); }
int rdma_connect(struct id *id) { has_sent = 0; return report(id, is_fault("rejected") ? REJECTED : ESTABLISHED); }
int rdma_listen(struct id *id) { listener = id; return 0; }
int rdma_accept(void) { fputs("card: the request is accepted\n", stderr); return 0; }
int rdma_destroy_id(struct id *id) { if (id == request) fputs("card: the request is closed\n", stderr); return 0; }
int rdma_create_qp(struct id *id) { id->pair = id; return 0; }

int rdma_get_cm_event(struct channel *channel, struct event **to) {
    static __thread struct event event;
    *to = &event;
    return read(channel->reader, &event, sizeof event) < 0 ? -1 : 0;
}

int ibv_get_async_event(void *context, struct device_event *to) { return read(verbs.events, to, sizeof *to) < 0 ? -1 : 0; }
void *ibv_get_device_list(int *count) { *count = 1; return &verbs; }
void *ibv_create_comp_channel(void) { struct completions *new = calloc(1, sizeof *new); return pipe(new->ends) ? 0 : new; }
int ibv_destroy_comp_channel(struct completions *old) { close(old->ends[0]); return close(old->ends[1]); }
int ibv_get_cq_event(void) { errno = EAGAIN; return -1; }

#define CREATES(name) void *name(void) { return calloc(1, 256); }
#define SUCCEEDS(name) int name(void) { return 0; }
CREATES(ibv_alloc_pd) CREATES(ibv_reg_mr) CREATES(ibv_create_cq)
SUCCEEDS(rdma_migrate_id) SUCCEEDS(rdma_set_option)
SUCCEEDS(rdma_disconnect) SUCCEEDS(rdma_ack_cm_event) SUCCEEDS(rdma_destroy_qp) SUCCEEDS(ibv_free_device_list)
SUCCEEDS(ibv_dealloc_pd) SUCCEEDS(ibv_dereg_mr) SUCCEEDS(ibv_destroy_cq) SUCCEEDS(ibv_ack_cq_events) SUCCEEDS(ibv_ack_async_event)
