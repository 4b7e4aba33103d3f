//! C and C++, whose libraries most other runtimes use too.

use crate::Language;
use crate::errors::ErrorFormat;
use crate::errors::watch::{ErrorSeverity, ErrorSign};
use crate::frames::{FrameOwner, LibraryPaths};
use crate::runtimes::{CodeKind, ExportTest, RuntimeHooks};
use crate::starts::StartHooks;
use crate::text::{begins_with_any, contains_any};

/// What the loader, libc and the tools of the system look up.
const PROBED_PATHS: &str = "/bin/ /dev/ /lib /proc/ /sbin/ /sys/ /usr/ /etc/ld.so /etc/locale /etc/gai.conf /etc/perl \
    /etc/selinux /etc/ssl/openssl.cnf /etc/terminfo /etc/inputrc /run/systemd/ /var/run/nscd/";

pub(crate) const LANGUAGE: Language = Language {
    errors: ErrorFormat { sign, trailers: &["make:", "make[", "Aborted"], ..ErrorFormat::NONE },
    libraries: LibraryPaths {
        dependency_sources: "third_party/",
        is_standard,
        of_object,
        ..LibraryPaths::NONE
    },
    start: StartHooks { probed_paths: PROBED_PATHS, ..StartHooks::NONE },
    runtime: RuntimeHooks { code_kind, quiet_functions: "je_ _rjem_ _ZN8tcmalloc", ..RuntimeHooks::NONE },
    ..Language::NONE
};

fn sign(line: &str) -> Option<ErrorSign> {
    begins_with_any(
        line.strip_prefix("SUMMARY: ")?,
        "AddressSanitizer: ThreadSanitizer: UndefinedBehaviorSanitizer:",
    )
    .then_some(ErrorSign::Unhandled(ErrorSeverity::Fatal))
}

fn is_standard(function: &str, path: &str) -> bool {
    contains_any(path, "/usr/include/ /include/c++/ <")
        || (path.is_empty() && begins_with_any(function, "std:: __ _start pthread_"))
}

fn of_object(name: &str) -> Option<FrameOwner> {
    begins_with_any(name, "libc. libpthread ld- libstdc++ libc++ libgcc").then_some(FrameOwner::Runtime)
}

fn code_kind(name: &str, _: ExportTest<'_>) -> Option<CodeKind> {
    if begins_with_any(name, "libc. libc- libpthread ld-musl") {
        return Some(CodeKind::Locks);
    }
    begins_with_any(name, "ld- libstdc++ libgcc libcrypto libssl libicu libLLVM libjemalloc libtcmalloc")
        .then_some(CodeKind::Quiet)
}
