// A task queue in SQLite. Each task runs as a child process, and runs again if it is not done within two seconds.
#include "web.h"
#include <spawn.h>
#include <sqlite3.h>
#include <sys/wait.h>

extern char **environ;
static sqlite3 *db;
static pid_t child;
static long running_task;

// Runs a statement with at most one parameter. Returns its last number, 0 without a row, or -1 after an error.
static long query(const char *sql, long parameter, struct evbuffer *list) {
    sqlite3_stmt *statement;
    long last = 0;
    if (sqlite3_prepare_v2(db, sql, -1, &statement, NULL) == SQLITE_OK) {
        if (sqlite3_bind_parameter_count(statement)) sqlite3_bind_int64(statement, 1, parameter);
        for (int row = 0; sqlite3_step(statement) == SQLITE_ROW; row++) {
            last = sqlite3_column_int64(statement, 0);
            if (list) evbuffer_add_printf(list, "%s%ld", row ? "," : "", last);
        }
        if (sqlite3_finalize(statement) == SQLITE_OK) return last;
    }
    warnx("%s", sqlite3_errmsg(db));
    return -1;
}

static void start_task(evutil_socket_t fd, short events, void *unused) {
    if (child) return;
    running_task = query("UPDATE tasks SET due = unixepoch() + 2 WHERE id = "
                         "(SELECT min(id) FROM tasks WHERE NOT done AND due <= unixepoch()) RETURNING id", 0, NULL);
    char *arguments[] = {"sleep", "0.1", NULL};
    if (running_task > 0 && posix_spawnp(&child, arguments[0], NULL, NULL, arguments, environ)) child = 0;
}

static void finish_task(evutil_socket_t signal, short events, void *unused) {
    int status;
    if (!child || waitpid(child, &status, WNOHANG) != child) return;
    child = 0;
    if (status == 0) query("UPDATE tasks SET done = 1 WHERE id = ?", running_task, NULL);
}

static int handle(const char *function, long value, struct evbuffer *result) {
    if (!strcmp(function, "submit"))
        return query("INSERT OR IGNORE INTO tasks (id) VALUES (?)", value, NULL) < 0 ? UNAVAILABLE : OK;
    if (query("SELECT count(*) FROM tasks WHERE NOT done", 0, NULL)) return UNAVAILABLE;
    evbuffer_add_printf(result, "[");
    long last = query("SELECT id FROM tasks", 0, result);
    evbuffer_add_printf(result, "]");
    return last < 0 ? UNAVAILABLE : OK;
}

int main(void) {
    // The checkpoint makes durable what an earlier process has written and not synced.
    const char *start = "PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; PRAGMA wal_checkpoint(TRUNCATE);"
                        "CREATE TABLE IF NOT EXISTS tasks (id INTEGER PRIMARY KEY, due DEFAULT 0, done DEFAULT 0)";
    if (sqlite3_open("/data/tasks.db", &db) || sqlite3_exec(db, start, NULL, NULL, NULL))
        errx(1, "cannot open the database: %s", sqlite3_errmsg(db));
    struct event_base *base = event_base_new();
    event_add(event_new(base, -1, EV_PERSIST, start_task, NULL), &(struct timeval){.tv_usec = 200000});
    event_add(evsignal_new(base, SIGCHLD, finish_task, NULL), NULL);
    return serve(base);
}
