// The entry point, which chooses a part by the first argument.
#include "node.h"

char **environment;
const char *own_path;

// `cargo xtask golden` looks for this hash, to notice sources that were not compiled.
__attribute__((used)) static const char sources[] = SOURCES;

__asm__(".globl _start\n_start: mov %rsp, %rdi\n call begin\n");

// Each section has a process of its own, so that its descriptors and handlers end with it.
static void run_sections(void) {
    void (*const sections[])(void) = {threads, processes, signals, timers, memory, descriptors, files, sockets, ring};
    for (unsigned index = 0; index < sizeof sections / sizeof *sections; index++) {
        report("section", index);
        long child = QUIET(fork);
        if (child == 0) {
            sections[index]();
            print("the section is complete\n");
            quit(0);
        }
        reap(child);
        sleep_for(100 * MILLISECOND);
    }
}

static bool is(const char *word, const char *other) {
    while (*word && *word == *other) word++, other++;
    return *word == *other;
}

_Noreturn void begin(long *stack) {
    char **arguments = (char **)(stack + 1);
    const char *command = stack[0] > 1 ? arguments[1] : "";
    const char *instance = 0;
    own_path = arguments[0];
    environment = arguments + stack[0] + 1;
    for (char **variable = environment; *variable && !instance; variable++)
        instance = after(*variable, "SEEDFAST_INSTANCE=");
    if (!instance) {
        print("this program uses simulated addresses and files: run a cluster file beside it\n");
        quit(2);
    }
    if (is(command, "disk") && stack[0] == 3) disk(parse_number(arguments[2]));
    if (is(command, "store")) store();
    if (is(command, "gossip")) gossip(parse_number(instance));
    if (is(command, "adapter")) adapter();
    if (is(command, "health")) probe(LOOPBACK);
    if (is(command, "probe")) probe(FIRST_SERVER);
    if (is(command, "calls-forever"))
        for (;;) run_sections();
    if (is(command, "calls")) run_sections();
    else if (is(command, "print") && stack[0] == 3) print_number(arguments[2], QUIET(getpid), "\n");
    else if (is(command, "hash") && stack[0] == 3) report_file(arguments[2]);
    else quit(2);
    quit(0);
}
