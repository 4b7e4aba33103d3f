//! .NET.

use crate::Language;
use crate::errors::stack::read_stack;
use crate::errors::watch::{ErrorSeverity, ErrorSign};
use crate::errors::{ErrorFormat, ErrorReport, class_and_message};
use crate::frames::{LibraryPaths, OwnedFrame, source_frame};
use crate::runtimes::{CodeKind, RuntimeHooks};
use crate::text::begins_with_any;
use seedfast_sim::ProgramError;

const UNHANDLED: &str = "Unhandled exception.";

pub(crate) const LANGUAGE: Language = Language {
    errors: ErrorFormat { read, sign, mistakes: "NullReferenceException", ..ErrorFormat::NONE },
    libraries: LibraryPaths { dependency_functions: "System. Microsoft.", ..LibraryPaths::NONE },
    runtime: RuntimeHooks {
        code_kind: |name, _| begins_with_any(name, "libcoreclr libclrjit").then_some(CodeKind::Quiet),
        ..RuntimeHooks::NONE
    },
    ..Language::NONE
};

fn sign(line: &str) -> Option<ErrorSign> {
    line.starts_with(UNHANDLED).then_some(ErrorSign::Message(ErrorSeverity::Exception))
}

/// Reads `at Shop.Pay(Int32 order) in /src/Shop.cs:line 12`.
fn frame(line: &str) -> Option<OwnedFrame> {
    let (function, rest) = line.strip_prefix("   at ")?.split_once('(')?;
    let source = rest.split_once(") in ").and_then(|(_, place)| {
        let (path, number) = place.rsplit_once(":line ")?;
        Some((path, number.parse().ok()?))
    });
    (!function.contains(' ')).then(|| source_frame(function, source))
}

fn read(lines: &[&str], at: usize) -> Option<ErrorReport> {
    let report = read_stack(lines, at, frame, &[])?;
    let error = ProgramError {
        frames: report.error.frames,
        ..class_and_message(report.summary.trim_start_matches(UNHANDLED))
    };
    // The released kinds of these failures have no functions.
    Some(ErrorReport { error, identity: Some(Vec::new()), ..report })
}
