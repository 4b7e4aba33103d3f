//! A resolver for child processes, whose names a test controls. It sends no query to any name server.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Replaces `getaddrinfo`. The file with a host's name has its address, and the seconds that a lookup takes.
const SOURCE: &str = r#"
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <netdb.h>
#include <stdio.h>
#include <unistd.h>

int getaddrinfo(const char *name, const char *service, const struct addrinfo *hints, struct addrinfo **found) {
    char path[4096], address[64];
    unsigned seconds;
    snprintf(path, sizeof path, "%s/%s", DIRECTORY, name);
    FILE *file = fopen(path, "r");
    if (!file) {
        snprintf(path, sizeof path, "%s/%s.failed", DIRECTORY, name);
        close(creat(path, 0600));
        return EAI_AGAIN;
    }
    int fields = fscanf(file, "%63s %u", address, &seconds);
    fclose(file);
    if (fields != 2) return EAI_AGAIN;
    while (seconds) seconds = sleep(seconds);
    __typeof__(&getaddrinfo) real = dlsym(RTLD_NEXT, "getaddrinfo");
    return real(address, service, hints, found);
}
"#;

/// An address that is reserved for documentation (RFC 5737), so no machine can listen at it.
pub const ABSENT_ADDRESS: &str = "192.0.2.1";

/// The resolver of the processes that have its [`library`](Self::library) in `LD_PRELOAD`.
pub struct TestResolver(PathBuf);

impl TestResolver {
    /// Compiles a resolver without any names in a new directory.
    pub fn new(directory: &Path) -> Self {
        let resolver = TestResolver(directory.to_owned());
        let source = directory.join("resolver.c");
        fs::create_dir(directory).and_then(|()| fs::write(&source, SOURCE)).expect("a new directory");
        let mut compiler = Command::new("cc");
        compiler.args(["-shared", "-fPIC", &format!("-DDIRECTORY=\"{}\"", directory.display()), "-o"]);
        assert!(compiler.args([resolver.library(), source]).status().expect("a C compiler").success());
        resolver
    }

    /// Returns the path of the library.
    pub fn library(&self) -> PathBuf {
        self.0.join("resolver.so")
    }

    /// Whether a process has looked `name` up before it had an address.
    pub fn has_failed(&self, name: &str) -> bool {
        self.0.join(format!("{name}.failed")).exists()
    }

    /// Gives `name` an address, and makes each lookup of it take that many seconds.
    pub fn set(&self, name: &str, address: &str, seconds: u32) {
        fs::write(self.0.join(name), format!("{address} {seconds}")).expect("the directory exists");
    }
}
