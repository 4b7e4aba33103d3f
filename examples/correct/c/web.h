// Serves the requests of client.c with libevent.
#include <err.h>
#include <event2/buffer.h>
#include <event2/event.h>
#include <event2/http.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { OK = 200, UNAVAILABLE = 503 };

// The service defines this. It returns the status, and may write a result. A value that is no number is 0.
static int handle(const char *function, long value, struct evbuffer *result);

static void on_request(struct evhttp_request *request, void *unused) {
    char function[32] = "", body[32] = "";
    sscanf(evhttp_request_get_uri(request), "/%31[a-z]", function);
    evbuffer_remove(evhttp_request_get_input_buffer(request), body, sizeof body - 1);
    struct evbuffer *result = evhttp_request_get_output_buffer(request);
    int status = strcmp(function, "setup") ? handle(function, atol(body), result) : OK;
    evbuffer_add_printf(result, evbuffer_get_length(result) ? "\n" : "null\n");
    evhttp_send_reply(request, status, NULL, NULL);
}

static void on_sigterm(evutil_socket_t signal, short events, void *base) { event_base_loopexit(base, NULL); }

// Runs the loop until SIGTERM.
static int serve(struct event_base *base) {
    signal(SIGPIPE, SIG_IGN);
    struct evhttp *http = evhttp_new(base);
    evhttp_set_timeout(http, 5);
    evhttp_set_gencb(http, on_request, NULL);
    if (evhttp_bind_socket(http, "0.0.0.0", 8000)) err(1, "cannot listen");
    event_add(evsignal_new(base, SIGTERM, on_sigterm, base), NULL);
    return event_base_dispatch(base);
}
