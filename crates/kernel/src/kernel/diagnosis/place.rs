//! Turns the text of a backtrace into frames, and names the place in a program's code from which it made a call.

use seedfast_languages::{FrameOwner, portable};
use seedfast_sim::explanation::SourceFrame;
use std::path::Path;

/// Whether a file is a source of this crate, which is in the directory `kernel`, or of `seedfast-linux`, whose module
/// `record` programs call. That is a sibling, in a checkout and among packages.
fn is_of_model(file: &Path, kernel: &str) -> bool {
    let (parent, name) = kernel.rsplit_once('/').unwrap_or((".", kernel));
    let linux = format!("{parent}/{}", name.replace("kernel", "linux"));
    [kernel, &linux].iter().any(|package| file.starts_with(Path::new(package).join("src")))
}

fn owner(function: &str, file: &str) -> FrameOwner {
    let is_in =
        |crates: &[&str]| crates.iter().any(|name| function.trim_start_matches('<').starts_with(name));
    let is_below = |directories: &[&str]| directories.iter().any(|directory| file.contains(directory));
    // A backtrace abbreviates the working directory.
    let is_ours = std::path::absolute(file).is_ok_and(|file| is_of_model(&file, env!("CARGO_MANIFEST_DIR")));
    if is_ours || is_in(&["seedfast_kernel::", "seedfast_linux::"]) {
        FrameOwner::Simulator
    } else if is_below(&["/registry/src/", "/git/checkouts/", "/vendor/"]) {
        FrameOwner::Dependency
    } else if file.starts_with("/rustc/") || is_below(&["/rustlib/src/", "/rust/deps/"]) {
        FrameOwner::Runtime
    } else if file.contains(".rs:") {
        FrameOwner::User
    } else if is_in(&["std::", "core::", "alloc::", "__rustc"]) || !function.contains("::") {
        FrameOwner::Runtime
    } else {
        FrameOwner::Program
    }
}

/// Removes the type arguments that the debug information appends to a name.
fn without_arguments(function: &str) -> &str {
    match function.split_once('<') {
        Some((name, _)) if !name.is_empty() && function.ends_with('>') => name.trim_end_matches("::"),
        _ => function,
    }
}

fn parse(backtrace: &str) -> Vec<(FrameOwner, SourceFrame)> {
    let lines = backtrace.lines().map(str::trim).take_while(|line| !line.contains("exit_status_of_main"));
    let (mut lines, mut frames) = (lines.peekable(), Vec::new());
    while let Some(line) = lines.next() {
        let function = line.split_once(": ").map_or(line, |(_, function)| function);
        let file = lines.next_if(|line| line.starts_with("at ")).map_or("", |line| &line["at ".len()..]);
        let (owner, mut frame) = (owner(function, file), SourceFrame::default());
        frame.function = without_arguments(function).to_owned();
        frame.place = portable(file).split(':').take(2).collect::<Vec<_>>().join(":");
        frame.is_own = owner == FrameOwner::User;
        frames.push((owner, frame));
    }
    frames
}

/// Returns the frames of a program, the innermost first.
pub(crate) fn frames(backtrace: &str) -> Vec<SourceFrame> {
    relevant(parse(backtrace))
}

/// Removes the frames of the runtime, except for the function that the program has called.
pub(super) fn relevant(mut frames: Vec<(FrameOwner, SourceFrame)>) -> Vec<SourceFrame> {
    let is_program = |owner: &FrameOwner| !matches!(owner, FrameOwner::Simulator | FrameOwner::Runtime);
    let entry = frames.iter().position(|(owner, _)| is_program(owner)).unwrap_or(frames.len());
    frames.drain(..entry.saturating_sub(1));
    let kept = frames.into_iter().enumerate().filter(|(index, (owner, frame))| {
        is_program(owner) || (*index == 0 && *owner == FrameOwner::Runtime && frame.function != "<unknown>")
    });
    kept.map(|(_, (_, frame))| frame).collect()
}

/// Returns where a backtrace enters the program, and the nearest line of the user's own code if that is in a
/// dependency.
pub(crate) fn in_program(backtrace: &str) -> Option<String> {
    let frames = parse(backtrace);
    let first = |owners: &[FrameOwner]| {
        frames.iter().find(|(owner, _)| owners.contains(owner)).map(|(_, frame)| frame)
    };
    Some(match (first(&[FrameOwner::Dependency, FrameOwner::User]), first(&[FrameOwner::User])) {
        (Some(entry), Some(own)) if !entry.is_own => format!("at {}, called from {}", entry.place, own.place),
        (Some(entry), _) => format!("at {}", entry.place),
        (None, _) => {
            format!(
                "in {}; the debug information has no line for it",
                first(&[FrameOwner::Program])?.function
            )
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_dependency_and_its_caller_are_named() {
        let backtrace = "   0: seedfast_kernel::sys_thread::capture
             at /a/registry/src/index/seedfast-kernel-0.1.4/src/sys_thread.rs:140:35
   1: std::sys::mmap
             at /rustc/1234/library/std/src/sys/mod.rs:3:9
   2: memmap2::os::MmapInner::new
             at /a/registry/src/index/memmap2-0.9.5/src/unix.rs:84:23
   3: shop::open
             at /a/shop/src/store.rs:12:5";
        assert_eq!(
            in_program(backtrace).unwrap(),
            "at memmap2-0.9.5/src/unix.rs:84, called from shop/src/store.rs:12"
        );
        let without_lines: Vec<_> = backtrace.lines().step_by(2).collect();
        assert!(
            in_program(&without_lines.join("\n")).unwrap().starts_with("in memmap2::os::MmapInner::new;")
        );
    }

    #[test]
    fn the_sources_of_both_crates_are_recognised_in_a_checkout_and_among_packages() {
        let is_ours = |file: &str, kernel| super::is_of_model(file.as_ref(), kernel);
        assert!(is_ours("/a/crates/kernel/src/lib.rs", "/a/crates/kernel"));
        assert!(is_ours("/a/crates/linux/src/record.rs", "/a/crates/kernel"));
        assert!(is_ours("/a/seedfast-linux-0.1.4/src/record.rs", "/a/seedfast-kernel-0.1.4"));
        assert!(is_ours("/seedfast-kernel/seedfast-linux/src/a.rs", "/seedfast-kernel/seedfast-kernel"));
        assert!(!is_ours("/a/src/main.rs", "/a/seedfast-kernel-0.1.4"));
    }
}
