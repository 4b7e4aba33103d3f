//! Checks that the kernel knows no language. That knowledge belongs to `crates/languages/`.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

/// Languages, runtimes and frameworks, in lower case. The kernel itself is written in Rust, and runs functions of it.
const NAMES: &str = "asyncio celery cjs coreclr cpython deno django dotnet erlang fastapi flask gevent golang gopclntab \
    goroutine goroutines gunicorn hotspot java javascript jdk jest jvm kotlin libjvm libnode libpython libruby libuv \
    maven mjs nodejs npm perl php py pyc pycache pytest python rails rb ruby tokio typescript uvicorn vitest";
/// Those that are names only in this spelling.
const SPELLINGS: [&str; 5] = [".js\"", "node_modules", " Node ", ".NET", " V8"];

/// Whether a line has such a name, also as a part of an identifier.
fn names_language(line: &str, names: &BTreeSet<&str>) -> bool {
    let mut spaced = String::new();
    for letter in line.chars() {
        if letter.is_uppercase() && spaced.ends_with(char::is_lowercase) {
            spaced.push(' ');
        }
        spaced.push(letter);
    }
    let is_name = |word: &str| word == "Go" || names.contains(word.to_lowercase().as_str());
    spaced.split(|letter: char| !letter.is_alphabetic()).filter(|word| word.len() > 1).any(is_name)
        || SPELLINGS.iter().any(|name| line.contains(name))
}

#[test]
fn the_kernel_names_no_language() {
    let names = NAMES.split(' ').collect();
    let lines =
        ["struct GoTable;", "if is_java {", "\"libpython3\"", "hook.py", "go_home(RemoteEnd::Node(1))"];
    assert_eq!(lines.map(|line| names_language(line, &names)), [true, true, true, true, false]);

    let mut pending = vec![Path::new(env!("CARGO_MANIFEST_DIR")).join("../../crates/kernel/src")];
    let mut found = String::new();
    while let Some(path) = pending.pop() {
        let mut text = path.file_name().unwrap().display().to_string() + "\n";
        if path.is_dir() {
            pending.extend(fs::read_dir(&path).unwrap().map(|entry| entry.unwrap().path()));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            text += &fs::read_to_string(&path).unwrap();
        }
        for (number, line) in text.lines().enumerate().filter(|(_, line)| names_language(line, &names)) {
            found += &format!("{}:{number}: {}\n", path.display(), line.trim());
        }
    }
    assert!(found.is_empty(), "move this behind a hook of crates/languages:\n{found}");
}
