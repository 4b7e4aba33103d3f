//! Names the place in a program's code from which it made a call.

/// Shortens the path of a source file to a form that is the same on every machine. For a dependency it begins with
/// the crate and its version.
pub(crate) fn portable(path: &str) -> &str {
    if !path.starts_with('/') {
        return path.trim_start_matches("./");
    }
    let crate_end =
        ["/src/", "/tests/", "/examples/"].iter().filter_map(|directory| path.rfind(directory)).max();
    path[..crate_end.unwrap_or(path.len())].rfind('/').map_or(path, |start| &path[start + 1..])
}

/// Returns where a backtrace enters the program, and the nearest line of the user's own code if that is in a
/// dependency.
pub(crate) fn in_program(backtrace: &str) -> Option<String> {
    let lines = backtrace.lines().map(str::trim).take_while(|line| !line.contains("exit_status_of_main"));
    let is_program = |file: &&str| {
        let is_ours = ["names", "thread", "traps", "start"]
            .iter()
            .any(|name| file.contains(&format!("src/sys_{name}.rs")));
        file.contains(".rs:") && !file.starts_with("/rustc/") && !file.contains("/rustlib/src/") && !is_ours
    };
    let mut files = lines.clone().filter_map(|line| line.strip_prefix("at ")).filter(is_program);
    let is_dependency = |file: &str| file.contains("/registry/src/") || file.contains("/git/checkouts/");
    let without_column = |file| portable(file).rsplit_once(':').map_or(file, |(line, _)| line);
    if let Some(first) = files.next() {
        let own = files.find(|file| is_dependency(first) && !is_dependency(file));
        let own = own.map(|own| format!(", called from {}", without_column(own))).unwrap_or_default();
        return Some(format!("at {}{own}", without_column(first)));
    }
    let functions = lines.filter_map(|line| Some(line.split_once(": ")?.1.trim_start_matches('<')));
    let mut functions = functions.filter(|name| name.contains("::"));
    let function = functions.find(|name| {
        !["std::", "core::", "alloc::", "seedfast_host::"].iter().any(|own| name.starts_with(own))
    })?;
    Some(format!("in {function}; the debug information has no line for it"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_dependency_and_its_caller_are_named() {
        let backtrace = "   0: seedfast_host::sys_thread::capture
             at /a/registry/src/index/seedfast-host-0.1.0/src/sys_thread.rs:140:35
   1: std::sys::mmap
             at /rustc/1234/library/std/src/sys/mod.rs:3:9
   2: memmap2::os::MmapInner::new
             at /a/registry/src/index/memmap2-0.9.5/src/unix.rs:84:23
   3: shop::open
             at ./src/store.rs:12:5";
        assert_eq!(
            in_program(backtrace).unwrap(),
            "at memmap2-0.9.5/src/unix.rs:84, called from src/store.rs:12"
        );
        let without_lines: Vec<_> = backtrace.lines().step_by(2).collect();
        assert!(
            in_program(&without_lines.join("\n")).unwrap().starts_with("in memmap2::os::MmapInner::new;")
        );
    }
}
