// The client of all services. A request is `POST /FUNCTION/KEY` with a value in JSON, and so is the body of a response.
// The status 200 means that it took effect, 409 that it was refused, and any other that it is in doubt.
//
//   client adapter HOST   forwards the operations of a ready workload
//   client submit HOST    submits the numbers 1 to 30, each until it is acknowledged
//   client report HOST    prints what the service has stored, once no work is pending
#include <jansson.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

enum { NOT_SENT = -1, NO_RESPONSE = 0, OK = 200, REFUSED = 409 };

// Connects to the addresses of the host in turn.
static int connect_to(const char *host) {
    static unsigned turn;
    struct addrinfo hints = {.ai_family = AF_INET, .ai_socktype = SOCK_STREAM}, *all;
    if (getaddrinfo(host, "8000", &hints, &all)) return -1;
    struct addrinfo *chosen = all;
    for (unsigned skip = turn++ % 6; skip; skip--) chosen = chosen->ai_next ? chosen->ai_next : all;
    struct timeval timeout = {.tv_sec = 1, .tv_usec = 500000};
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout);
    setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout);
    if (connect(fd, chosen->ai_addr, chosen->ai_addrlen)) {
        close(fd);
        fd = -1;
    }
    freeaddrinfo(all);
    return fd;
}

// Returns the status. After OK, the caller owns `*result`.
static int post(const char *host, const char *function, long long key, const char *body, json_t **result) {
    static char text[1 << 16];
    int fd = connect_to(host);
    if (fd < 0) return NOT_SENT;
    int length = snprintf(text, sizeof text, "POST /%s/%lld HTTP/1.0\r\nContent-Length: %zu\r\n\r\n%s", function, key,
                          strlen(body), body);
    ssize_t count = send(fd, text, length, MSG_NOSIGNAL), received = 0;
    while (count > 0 && (count = read(fd, text + received, sizeof text - 1 - received)) > 0) received += count;
    close(fd);
    text[received] = 0;
    int status;
    char *end_of_head = strstr(text, "\r\n\r\n");
    // Each body ends with a newline, so that a truncated number is not taken for a smaller one.
    if (!end_of_head || text[received - 1] != '\n' || sscanf(text, "HTTP/%*s %d", &status) != 1) return NO_RESPONSE;
    if (status == OK && !(*result = json_loads(end_of_head + 4, JSON_DECODE_ANY, NULL))) return NO_RESPONSE;
    return status;
}

static int adapter(const char *host) {
    for (char line[4096]; fgets(line, sizeof line, stdin);) {
        json_t *operation = json_loads(line, 0, NULL), *result;
        char *value = json_dumps(json_object_get(operation, "value"), JSON_ENCODE_ANY);
        int status = post(host, json_string_value(json_object_get(operation, "f")),
                          json_integer_value(json_object_get(operation, "key")), value, &result);
        const char *type = status == REFUSED || status == NOT_SENT ? "fail" : "info";
        json_t *reply = status == OK ? json_pack("{ss so}", "type", "ok", "value", result)
                                     : json_pack("{ss so}", "type", type, "error", json_sprintf("status %d", status));
        json_dumpf(reply, stdout, JSON_COMPACT);
        putchar('\n');
        json_decref(reply);
        json_decref(operation);
        free(value);
    }
    return 0;
}

static int submit(const char *host) {
    for (int number = 1; number <= 30; number++) {
        char body[16];
        json_t *result;
        snprintf(body, sizeof body, "%d", number);
        for (int delay_ms = 50; post(host, "submit", 0, body, &result) != OK; delay_ms *= delay_ms < 800 ? 2 : 1)
            usleep(delay_ms * 1000);
        json_decref(result);
        printf("acknowledged %d\n", number);
        usleep(250000);
    }
    return 0;
}

static int report(const char *host) {
    json_t *stored;
    for (int attempt = 1; post(host, "report", 0, "null", &stored) != OK; attempt++) {
        if (attempt == 60) return 1;
        sleep(1);
    }
    for (size_t i = 0; i < json_array_size(stored); i++)
        printf("stored %lld\n", json_integer_value(json_array_get(stored, i)));
    return 0;
}

int main(int argc, char **argv) {
    setlinebuf(stdout);
    if (argc == 3 && !strcmp(argv[1], "adapter")) return adapter(argv[2]);
    if (argc == 3 && !strcmp(argv[1], "submit")) return submit(argv[2]);
    if (argc == 3 && !strcmp(argv[1], "report")) return report(argv[2]);
    fputs("usage: client adapter|submit|report HOST\n", stderr);
    return 2;
}
