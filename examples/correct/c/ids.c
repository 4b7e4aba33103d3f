// Hands out identifiers from blocks, which a background thread reserves in Redis.
#include "web.h"
#include <hiredis/hiredis.h>
#include <pthread.h>
#include <unistd.h>

enum { BLOCK = 10 };
static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t spare_taken = PTHREAD_COND_INITIALIZER;
static long last_id, end_of_block, end_of_spare;

// Returns the last identifier of a new block. A block whose reply is lost is never used.
static long reserve(void) {
    static redisContext *redis;
    const struct timeval timeout = {.tv_sec = 1};
    for (int delay_ms = 50;; delay_ms *= delay_ms < 800 ? 2 : 1) {
        if (!redis && !(redis = redisConnectWithTimeout("redis", 6379, timeout))) errx(1, "out of memory");
        int is_connected = !redis->err && redisSetTimeout(redis, timeout) == REDIS_OK;
        redisReply *reply = is_connected ? redisCommand(redis, "INCRBY ids %d", BLOCK) : NULL;
        long end = reply && reply->type == REDIS_REPLY_INTEGER ? reply->integer : 0;
        if (!end) warnx("cannot reserve a block: %s", reply ? reply->str : redis->errstr);
        freeReplyObject(reply);
        if (end) return end;
        redisFree(redis);
        redis = NULL;
        usleep(delay_ms * 1000);
    }
}

static void *refill(void *unused) {
    for (;;) {
        long end = reserve();
        pthread_mutex_lock(&mutex);
        end_of_spare = end;
        while (end_of_spare) pthread_cond_wait(&spare_taken, &mutex);
        pthread_mutex_unlock(&mutex);
    }
    return NULL;
}

static int handle(const char *function, long value, struct evbuffer *result) {
    pthread_mutex_lock(&mutex);
    if (last_id == end_of_block && end_of_spare) {
        end_of_block = end_of_spare;
        last_id = end_of_block - BLOCK;
        end_of_spare = 0;
        pthread_cond_signal(&spare_taken);
    }
    long id = last_id < end_of_block ? ++last_id : 0;
    pthread_mutex_unlock(&mutex);
    if (!id) return UNAVAILABLE;
    evbuffer_add_printf(result, "%ld", id);
    return OK;
}

int main(void) {
    pthread_t thread;
    signal(SIGPIPE, SIG_IGN);
    if (pthread_create(&thread, NULL, refill, NULL)) errx(1, "cannot start a thread");
    return serve(event_base_new());
}
