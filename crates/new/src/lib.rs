//! Writes a crate from the files in `template/`, for `seedfast new` and for the alias `cargo new-protocol`. The example
//! `template` of `examples/raft` tests the template's sources.
//!
//! This crate is internal to Seedfast, and may change in any release (`docs/simulating/interface.md`). It depends on no
//! other crate of Seedfast, so that a newcomer has to wait only for the build of the new crate.
#![forbid(unsafe_code)]

mod args;
mod dependency;
mod surroundings;
mod text;

pub use args::NewCrateArgs;
pub use dependency::commit_of_own_checkout;

use dependency::SeedfastDependency;
use std::io::{self, ErrorKind};
use std::path::Path;
use std::{fmt, fs};
use text::{plain, quoted, shell_path};

const MANIFEST: &str = include_str!("../template/Cargo.toml.in");
const INSTRUCTIONS: &str = include_str!("../template/AGENTS.md.in");
const UNIT: &str = include_str!("../template/deploy/node.service");
const WORKFLOW: &str = ".github/workflows/simulation.yml";

/// Maximum length of a name, as on crates.io.
const MAX_NAME: usize = 64;
/// Rust's keywords and libraries, the directories of a build, and the crate's dependency.
const RESERVED: &str = concat!(
    "Self abstract as async await become box break const continue crate do dyn else enum extern false ",
    "final fn for gen if impl in let loop macro match mod move mut override priv pub ref return self ",
    "static struct super trait true try type typeof unsafe unsized use virtual where while yield alloc ",
    "core proc_macro std test build deps examples incremental proptest serde ",
);

/// The reason why no crate was written, as one sentence with the next step.
#[derive(Debug)]
pub struct NewCrateError(String);

impl fmt::Display for NewCrateError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for NewCrateError {}

/// Writes the crate, and returns the text that shows the user the next steps. `commit` is that of the running program, if
/// it is known.
///
/// # Errors
/// If the name, the place or the source of Seedfast is unusable. Nothing has then been written.
pub fn write_crate(args: &NewCrateArgs, commit: Option<&str>) -> Result<String, NewCrateError> {
    let name = &args.name;
    check_name(name)?;
    let parent = args.parent.canonicalize().ok().filter(|parent| parent.is_dir()).ok_or_else(|| {
        NewCrateError(format!("there is no directory {}: create it first", args.parent.display()))
    })?;
    let directory = parent.join(name);
    let workspace = surroundings::outer_workspace(&directory)?;
    let repository = parent.ancestors().find(|above| above.join(".git").exists()).unwrap_or(&directory);
    let dependency = match &args.git {
        Some(url) => SeedfastDependency::of_git(url, commit)?,
        None => SeedfastDependency::of_checkout(args.checkout.as_deref(), &directory, repository, commit)?,
    };

    let in_repository = Path::new(".").join(directory.strip_prefix(repository).expect("it lies above"));
    let workflow = include_str!("../template/simulation.yml")
        .replace("@RUST@", env!("CARGO_PKG_RUST_VERSION"))
        .replace("\"@DIRECTORY@\"", &quoted(&in_repository.to_string_lossy()))
        .replace("      # @FETCH@\n", &dependency.fetch_step);
    // The setting for a dependency with the same name would leave this crate unoptimised too.
    let manifest = MANIFEST.replace(&format!("\n{name}.opt-level = 0"), "");
    let instructions = INSTRUCTIONS.replace("@NAME@", name).replace("@MANUAL@", &dependency.manual);
    let unit = format!("deploy/{name}.service");
    let mut files = vec![
        ("Cargo.toml", manifest.replace("@NAME@", name).replace("@SOURCE@", &dependency.keys)),
        ("src/main.rs", include_str!("../template/src/main.rs").replace("@NAME@", name)),
        ("src/node.rs", include_str!("../template/src/node.rs").to_owned()),
        ("src/simulation.rs", include_str!("../template/src/simulation.rs").to_owned()),
        ("AGENTS.md", instructions),
        (&unit, UNIT.replace("@NAME@", name)),
        (".gitignore", "/target\n/seedfast-failures\n".to_owned()),
        (WORKFLOW, workflow),
    ];
    files.extend(dependency.lock_file.map(|text| ("Cargo.lock", text)));

    let shown = args.parent.join(name);
    let shown = shell_path(shown.strip_prefix(".").unwrap_or(&shown));
    create(&directory, &files).map_err(|error| match error.kind() {
        ErrorKind::AlreadyExists => NewCrateError(format!("{shown} exists already: choose another name")),
        _ => {
            NewCrateError(format!("cannot create {shown}: {}; choose another place with --in", plain(&error)))
        }
    })?;

    let mut text =
        format!("Created {shown}, with a protocol in src/node.rs and its tests in src/simulation.rs.\n");
    text += "AGENTS.md shows a coding agent how to test another protocol.\n";
    text += &format!("{unit} runs a node under systemd.\n\n");
    text += &format!("  cd {shown}\n");
    text += "  cargo test            # the first build takes a few minutes\n";
    text += "  cargo run -- run      # searches further seeds\n";
    text += "  cargo run -- local    # starts three real processes\n\n";
    text += &dependency.advice;
    if repository != directory {
        text += &format!(
            "GitHub reads {WORKFLOW} only at the root of a repository, so move it to {}.\n",
            repository.display()
        );
    }
    if let Some(manifest) = workspace {
        text += &format!(
            "The crate is no member of {}, because cargo would then ignore its profiles.\n",
            manifest.display()
        );
    }
    Ok(text)
}

fn check_name(name: &str) -> Result<(), NewCrateError> {
    let identifier = name.replace('-', "_");
    let is_valid = identifier.starts_with(|first: char| first.is_ascii_alphabetic())
        && identifier.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
        && name.len() <= MAX_NAME;
    let is_taken = RESERVED.split(' ').any(|word| word == identifier)
        || identifier.split('_').next() == Some("seedfast");
    let why = if name.contains('/') {
        "it is a path; give its directory with --in".to_owned()
    } else if !is_valid {
        format!("begin with a letter, and use at most {MAX_NAME} ASCII letters, digits, `-` and `_`")
    } else if is_taken {
        "Rust, cargo or a dependency uses it; choose another".to_owned()
    } else {
        return Ok(());
    };
    Err(NewCrateError(format!("{name:?} cannot be the name of the crate: {why}")))
}

/// Creates the directory with all of its files, or nothing.
fn create(directory: &Path, files: &[(&str, String)]) -> io::Result<()> {
    fs::create_dir(directory)?;
    let written = files.iter().try_for_each(|(name, text)| {
        let path = directory.join(name);
        fs::create_dir_all(path.parent().unwrap_or(directory))?;
        fs::write(path, text)
    });
    written.inspect_err(|_| _ = fs::remove_dir_all(directory))
}
