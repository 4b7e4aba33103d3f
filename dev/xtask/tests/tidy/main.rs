//! Checks the style rules of this repository that can be checked automatically. Each rule is one test.

mod languages;
mod layers;
mod links;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;

/// Maximum length of a file in lines.
const LONGEST: usize = 500;

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).expect("xtask lies in dev/")
}

/// Returns the files of the working tree with their relative paths, as git lists them or, without a repository, all
/// except build outputs.
fn files(wanted: impl Fn(&str) -> bool) -> Vec<(String, String)> {
    let listed = Command::new("git")
        .current_dir(root())
        .args(["ls-files", "-z", "--cached", "--others", "--exclude-standard"])
        .output();
    let names: Vec<String> = match listed {
        Ok(output) if output.status.success() => {
            String::from_utf8_lossy(&output.stdout).split('\0').map(str::to_owned).collect()
        }
        _ => walk(root()),
    };
    let wanted = names.into_iter().filter(|name| wanted(name));
    let read = |name: String| Some((name.clone(), std::fs::read_to_string(root().join(&name)).ok()?));
    let files: Vec<_> = wanted.filter_map(read).collect();
    assert!(!files.is_empty(), "no file matches this rule");
    files
}

fn walk(directory: &Path) -> Vec<String> {
    let entries = std::fs::read_dir(directory).expect("a directory of the tree can be listed");
    let paths = entries.flatten().map(|entry| entry.path());
    let (directories, files): (Vec<PathBuf>, Vec<PathBuf>) = paths.partition(|path| path.is_dir());
    let names =
        files.iter().map(|path| path.strip_prefix(root()).expect("it lies in it").display().to_string());
    let kept = directories.iter().filter(|path| {
        let name = path.file_name().unwrap_or_default();
        name != "target" && name != ".git"
    });
    names.chain(kept.flat_map(|path| walk(path))).collect()
}

fn rust() -> Vec<(String, String)> {
    files(|name| name.ends_with(".rs"))
}

/// Returns a line without its comment and without the contents of its string literals.
fn code(line: &str) -> String {
    if !line.contains('"') && !line.contains('/') {
        return line.to_owned();
    }
    let (mut code, mut quoted, mut escaped) = (String::new(), false, false);
    let mut characters = line.chars().peekable();
    while let Some(c) = characters.next() {
        match c {
            _ if escaped => escaped = false,
            '\\' if quoted => escaped = true,
            // A quote as a character literal opens no string.
            '"' if !quoted && code.ends_with('\'') && characters.peek() == Some(&'\'') => {}
            '"' => quoted = !quoted,
            '/' if !quoted && characters.peek() == Some(&'/') => break,
            _ if quoted => {}
            _ => code.push(c),
        }
    }
    code
}

/// Returns the words of a line of code.
fn words(code: &str) -> impl Iterator<Item = &str> {
    code.split(|c: char| !c.is_alphanumeric() && c != '_').filter(|word| !word.is_empty())
}

/// Returns `file:line: text` for every line of code that `wrong` selects.
fn lines(files: Vec<(String, String)>, wrong: impl Fn(&str, &str) -> bool) -> Vec<String> {
    let mut found = Vec::new();
    for (name, text) in files {
        for (number, line) in text.lines().enumerate() {
            if wrong(&name, &code(line)) {
                found.push(format!("{name}:{}: {}", number + 1, line.trim()));
            }
        }
    }
    found
}

#[track_caller]
fn none(found: Vec<String>, rule: &str) {
    assert!(found.is_empty(), "{rule}:\n{}", found.join("\n"));
}

#[test]
fn every_file_begins_with_a_module_comment() {
    let silent = rust().into_iter().filter(|(_, text)| !text.starts_with("//!")).map(|(name, _)| name);
    none(silent.collect(), "these files do not begin with //!");
}

#[test]
fn no_file_is_too_long() {
    let long =
        rust().into_iter().map(|(name, text)| (name, text.lines().count())).filter(|(_, n)| *n > LONGEST);
    none(long.map(|(name, n)| format!("{name}: {n} lines")).collect(), "split these files by topic");
}

/// Returns the name of the type or trait that a line defines at the top level of its file.
fn defined(line: &str) -> Option<&str> {
    let item = if line.starts_with("pub") { line.split_once(' ')?.1 } else { line };
    let (keyword, rest) = item.split_once(' ')?;
    ["struct", "enum", "trait", "type"].contains(&keyword).then(|| words(rest).next())?
}

#[test]
fn a_type_name_has_one_meaning() {
    // Each of these is the same concept wherever it is defined, and its module says of what.
    let conventional =
        ["BrokenRule", "Client", "Cluster", "CommandLine", "Error", "Limits", "Lowering", "Options"];
    let sources =
        files(|name| name.contains("/src/") && name.ends_with(".rs") && !name.ends_with("tests.rs"));
    let mut places = BTreeMap::<&str, Vec<&str>>::new();
    for (file, text) in &sources {
        text.lines().filter_map(defined).for_each(|name| places.entry(name).or_default().push(file));
    }
    places.retain(|name, files| files.len() > 1 && !conventional.contains(name));
    let found = places.iter().map(|(name, files)| format!("{name}: {}", files.join(", ")));
    none(found.collect(), "give these types names that say how they differ");
}

#[test]
fn processes_are_described_in_technical_terms() {
    let vague = [
        "nobody", "somebody", "anybody", "whoever", "told", "tells", "hears", "heard", "speaks", "life",
        "lives",
    ];
    let mut found = Vec::new();
    let exempt = [file!(), "LICENSE"];
    for (name, text) in files(|name| !exempt.iter().any(|part| name.contains(part))) {
        // The upgrade steps have to name these two former fields.
        let former = ["`peers_heard`", "`lives`"].into_iter().filter(|_| name == "CHANGELOG.md");
        let text = former.fold(text.to_lowercase(), |text, field| text.replace(field, ""));
        for (number, line) in text.lines().enumerate() {
            let word = line.split(|c: char| !c.is_alphabetic()).find(|word| vague.contains(word));
            found.extend(word.map(|word| format!("{name}:{}: {word}", number + 1)));
        }
    }
    none(found, "name the node, client or incarnation, and say that it sends, receives or reports");
}

/// Returns the doc comments of the files that define the commands of `seedfast`, from which clap makes the help.
fn help_of_the_simulator() -> Vec<(String, String)> {
    let crates = ["crates/campaign/src/", "repro/src/", "crates/help/src/", "dev/components/src/"];
    let mut sources = files(|name| crates.iter().any(|folder| name.starts_with(folder)));
    sources.retain(|(_, text)| text.contains("#[arg(") || text.contains("#[command("));
    for (_, text) in &mut sources {
        let comments: Vec<_> = text.lines().filter(|line| line.trim_start().starts_with("///")).collect();
        *text = comments.join("\n");
    }
    sources
}

#[test]
fn the_manual_and_the_help_use_the_words_of_the_field() {
    let replaced = [
        ("strike|strikes|struck", "inject"),
        ("processor time|processor seconds|processor minutes", "CPU time"),
        ("mend|mends|mended|mending", "fix"),
        ("for good", "permanently"),
        ("texts|a text in|a text that|a text with|a text or", "string"),
        ("story|stories", "timeline"),
    ];
    // The help of the server is in these comments.
    let others = ["README.md", "CHANGELOG.md", "server/src/cli.rs", "server/src/offline/cli.rs"];
    let about_directed_tests = ["state-machine.md", "scenarios/src/story/", "CHANGELOG.md"];
    let mut found = Vec::new();
    let pages = files(|name| name.starts_with("docs/") || others.contains(&name));
    for (name, text) in pages.into_iter().chain(help_of_the_simulator()) {
        // Released names and output stand in back quotes.
        let prose = String::from_iter(text.split('`').step_by(2)).to_lowercase();
        for line in prose.lines() {
            let has_stories =
                about_directed_tests.iter().any(|page| name.ends_with(page) || line.contains(page));
            let spaced = format!(" {} ", Vec::from_iter(words(line)).join(" "));
            for (former, term) in replaced.iter().filter(|(_, term)| !has_stories || *term != "timeline") {
                let used = former.split('|').find(|phrase| spaced.contains(&format!(" {phrase} ")));
                found.extend(used.map(|phrase| format!("{name}: \"{term}\", not \"{phrase}\": {line}")));
            }
        }
    }
    none(found, "write the terms that readers search for");
}

#[test]
fn no_file_is_marked_as_unfinished() {
    let macros = ["todo", "unimplemented", "dbg"];
    let calls = |_: &str, code: &str| {
        code.contains('!')
            && words(code).any(|word| macros.contains(&word) && code.contains(&format!("{word}!")))
    };
    none(lines(rust(), calls), "unfinished");
    // The marks are concatenated, so that this file does not contain them.
    let marks = [concat!("FIX", "ME"), concat!("XX", "X")];
    let noted = files(|name| [".rs", ".md", ".toml", ".tla"].iter().any(|end| name.ends_with(end)));
    let noted = noted
        .into_iter()
        .filter(|(_, text)| marks.iter().any(|mark| text.contains(mark)))
        .map(|(name, _)| name);
    none(noted.collect(), "marked as unfinished");
}

#[test]
fn unsafe_code_is_only_in_the_modules_for_system_calls() {
    let outside = |name: &str, code: &str| {
        let belongs = [
            "runtime-real/src/sys_",
            "crates/linux/src/job/sys_",
            "crates/protocol-core/src/sys_",
            "crates/protocol-core/src/simulation/run/host/sys_",
            "crates/kernel/src/platform/sys_",
            "crates/kernel/src/platform/function/sys_",
            "crates/kernel/src/platform/executable/sys_",
            "host/tests/programs/sys_",
            "host/tests/linux/sys_",
            "examples/crates/src/stores/sys_",
        ]
        .iter()
        .any(|place| name.starts_with(place));
        !belongs && words(code).any(|word| word == "unsafe")
    };
    none(
        lines(rust(), outside),
        "unsafe code is allowed only in the files sys_*.rs of runtime-real, linux and protocol-core",
    );
}

#[test]
fn each_unsafe_block_has_a_safety_comment() {
    let mut bare = Vec::new();
    for (name, text) in rust() {
        let rows: Vec<&str> = text.lines().collect();
        for (number, row) in rows.iter().enumerate() {
            if code(row).contains("unsafe {") {
                let above = &rows[number.saturating_sub(4)..number];
                if !above.iter().any(|row| row.contains("SAFETY:")) {
                    bare.push(format!("{name}:{}", number + 1));
                }
            }
        }
    }
    none(bare, "no `SAFETY:` comment within the four lines above");
}

#[test]
fn core_and_sim_use_no_clock_thread_random_map_or_float() {
    let banned =
        ["HashMap", "HashSet", "RandomState", "SystemTime", "thread_rng", "from_os_rng", "f32", "f64"];
    let found = lines(
        files(|name| {
            [
                "crates/boundary/src/",
                "crates/runtime/src/",
                "core/src/",
                "crates/protocol-core/src/log/",
                "dev/crash-images/src/",
                "sim/src/",
            ]
            .iter()
            .any(|place| name.starts_with(place))
                && name.ends_with(".rs")
        }),
        |_, code| {
            words(code).any(|word| banned.contains(&word))
                || ["std::time", "std::thread", "std::env", "std::net", "std::fs"]
                    .iter()
                    .any(|path| code.contains(path))
        },
    );
    none(found, "a run must depend only on its seed");
}

#[test]
fn sim_does_not_depend_on_paxos() {
    let known = ["paxos", "Ballot", "Acceptor", "StateMachine", "ChunkedMachine", "Replica"];
    let found = lines(files(|name| name.starts_with("sim/src/") && name.ends_with(".rs")), |_, code| {
        words(code).any(|word| known.contains(&word))
    });
    none(found, "the simulator must not depend on a protocol");
}

#[test]
fn no_file_contains_an_absolute_path_of_one_machine() {
    let places =
        [concat!("/ho", "me/"), concat!("/ro", "ot/"), concat!("/wo", "rk/"), concat!("/Us", "ers/")];
    let all = files(|name| !name.ends_with(".png"));
    let found = all.iter().flat_map(|(name, text)| {
        let lines =
            text.lines().enumerate().filter(|(_, line)| places.iter().any(|place| line.contains(place)));
        lines.map(move |(number, line)| format!("{name}:{}: {}", number + 1, line.trim()))
    });
    none(found.collect(), "these lines contain an absolute path of one machine");
}

#[test]
fn no_crate_lies_inside_another() {
    let manifests = files(|name| name.ends_with("/Cargo.toml") && !name.starts_with("examples/"));
    let folders = Vec::from_iter(manifests.iter().map(|(name, _)| name.trim_end_matches("Cargo.toml")));
    let is_nested =
        |folder: &&&str| folders.iter().any(|outer| outer != *folder && folder.starts_with(outer));
    none(
        folders.iter().filter(is_nested).map(|&folder| folder.to_owned()).collect(),
        "move these to `crates/`",
    );
}

#[test]
fn the_lock_file_uses_only_one_registry() {
    let lock = std::fs::read_to_string(root().join("Cargo.lock")).expect("the lock file is committed");
    let sources = lock.lines().filter_map(|line| line.strip_prefix("source = "));
    let foreign =
        sources.filter(|source| *source != "\"registry+https://github.com/rust-lang/crates.io-index\"");
    none(foreign.map(str::to_owned).collect(), "the lock file names another source");
}

/// Returns the invariant numbers in a text: words that consist of `I` and digits.
fn invariants(text: &str) -> BTreeSet<u32> {
    text.split(|c: char| !c.is_alphanumeric())
        .filter_map(|word| word.strip_prefix('I'))
        .filter(|digits| !digits.is_empty() && digits.bytes().all(|digit| digit.is_ascii_digit()))
        .filter_map(|digits| digits.parse().ok())
        .collect()
}

#[test]
fn invariants_are_numbered_once_in_one_table() {
    let table = std::fs::read_to_string(root().join("docs/internals/paxos.md"))
        .expect("docs/internals/paxos.md holds the table");
    let known = invariants(&table);
    let mut unknown = Vec::new();
    let spoken = files(|name| {
        let ours = [
            "crates/boundary/",
            "crates/runtime/",
            "core/",
            "crates/kv/",
            "crates/harness/",
            "scenarios/",
            "dev/components/",
            "dev/spec/",
        ]
        .iter()
        .any(|place| name.starts_with(place));
        ours && [".rs", ".tla", ".cfg", ".toml", ".list"].iter().any(|end| name.ends_with(end))
    });
    for (name, text) in spoken {
        let missing = invariants(&text).into_iter().filter(|number| !known.contains(number));
        unknown.extend(missing.map(|number| format!("{name}: I{number}")));
    }
    none(unknown, "docs/internals/paxos.md has no invariant with this number");
}

#[test]
fn every_invariant_has_a_test_of_its_own() {
    let table = std::fs::read_to_string(root().join("docs/internals/paxos.md"))
        .expect("docs/internals/paxos.md holds the table");
    let mut untested = invariants(&table);
    for (_, text) in rust() {
        let above = text.lines().zip(text.lines().skip(1)).filter(|(_, next)| *next == "#[test]");
        above.flat_map(|(comment, _)| invariants(comment)).for_each(|number| _ = untested.remove(&number));
    }
    none(untested.iter().map(|number| format!("I{number}")).collect(), "no test names these in its comment");
}

/// The structs with more than a dozen fields, and why each is not divided.
const LARGE_TYPES: [(&str, &str); 6] = [
    (
        "Bundle ExportedEvent Header JobResponse Mutant SavedCampaign SubmissionEntry Tally TriggerRule",
        "mirrors a stored format, field by field",
    ),
    (
        "CheckArgs Cluster Config Disk ProgramSpec ProtocolDefinition ReplayArgs SimulationSpec TortureSettings TestCluster",
        "independent settings, which users set by name",
    ),
    (
        "Explanation FailureRecord LogReport ProgramAction ShownMessage TortureReport",
        "results that are printed, one field for each item",
    ),
    (
        "DutyTurn Judge Kernel LoneReplica PaxosScene ProtocolScene RunningNodes Machine MeshState NodeFiles ServiceState",
        "owns parts that have their own types and methods",
    ),
    (
        "Acceptor Service Journal Leader Snapshots Fetching ConnectionState Pipe Link Node RunHealing SmallRaft FullRaft VrReplica Submission",
        "one state machine, whose invariants span its fields",
    ),
    (
        "Auditor Call Explorer NodeRecord OperationLog ProtocolClients ReferenceStore RunSymptoms ServiceModel WorkloadClient",
        "a model or driver, with the state that it checks",
    ),
];

#[test]
fn a_type_with_more_than_a_dozen_fields_has_a_reason() {
    let mut large = BTreeSet::new();
    for (_, text) in files(|name| name.contains("/src/") && name.ends_with(".rs")) {
        // Parsing is slow, and rustfmt gives each field a line.
        let is_long = |rest: &str| rest.lines().take_while(|line| *line != "}").count() > 12;
        if !text.split("struct ").skip(1).any(is_long) {
            continue;
        }
        for item in syn::parse_file(&text).expect("the file compiles").items {
            if let syn::Item::Struct(item) = item
                && item.fields.len() > 12
            {
                large.insert(item.ident.to_string());
            }
        }
    }
    let listed = LARGE_TYPES.iter().flat_map(|(names, _)| names.split(' ')).map(str::to_owned).collect();
    none(
        large.symmetric_difference(&listed).cloned().collect(),
        "divide these types, or correct `LARGE_TYPES`",
    );
}

#[test]
fn every_mutant_can_still_be_planted() {
    let checked = Command::new(env!("CARGO_BIN_EXE_xtask")).args(["mutants", "--check"]).output();
    let checked = checked.expect("it was built for this test");
    assert!(checked.status.success(), "{}", String::from_utf8_lossy(&checked.stderr));
}

#[test]
fn the_rules_detect_violations() {
    assert_eq!(code("let a = \"unsafe // no\"; // unsafe"), "let a = ; ");
    assert_eq!(code("if c == '\"' { f64() }"), "if c == '' { f64() }");
    assert_eq!([defined("pub(crate) struct A<T>(T);"), defined("    type B = u8;")], [Some("A"), None]);
    assert!(words("fn a() -> f64 {").any(|word| word == "f64"));
    assert_eq!(invariants("contract \"I12\" (I3), ID7, I"), BTreeSet::from([3, 12]));
}

#[test]
fn no_library_has_tests_that_its_manifest_turns_off() {
    let sources = rust();
    let has_doctest = |text: &str| {
        let comments = text.lines().map(str::trim_start).filter(|line| line.starts_with("//"));
        let fences = comments.filter_map(|line| Some(line.split_once(" ```")?.1));
        fences.step_by(2).any(|kind| ["", "rust", "no_run", "should_panic", "compile_fail"].contains(&kind))
    };
    let mut found = Vec::new();
    for (manifest, text) in files(|name| name.ends_with("/Cargo.toml") && !name.contains("template")) {
        let table: toml::Table = text.parse().expect("cargo reads it");
        let is_off = |key: &str| table.get("lib").and_then(|lib| lib.get(key)?.as_bool()) == Some(false);
        let folder = manifest.replace("Cargo.toml", "src/");
        for (name, text) in sources.iter().filter(|(name, _)| name.starts_with(&folder)) {
            let has_test = || text.lines().any(|line| line.trim() == "#[test]");
            if (is_off("test") && has_test()) || (is_off("doctest") && has_doctest(text)) {
                found.push(name.clone());
            }
        }
    }
    none(found, "these tests never run: remove `test = false` or `doctest = false` from the manifest");
}
