//! `seedfast new`: writes a crate from the files in `template/`. The example `template` of `examples/raft` tests its sources.

mod dependency;
mod surroundings;

use dependency::SeedfastDependency;
use seedfast_campaign::cli::Console;
use seedfast_campaign::files::plain;
use seedfast_campaign::text::shell_path;
use seedfast_campaign::user_error::UserError;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

const MANIFEST: &str = include_str!("../../template/Cargo.toml.in");
const INSTRUCTIONS: &str = include_str!("../../template/AGENTS.md.in");
const UNIT: &str = include_str!("../../template/deploy/node.service");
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

#[derive(clap::Args)]
pub(crate) struct NewCrateArgs {
    /// The name of the crate, its directory and its protocol
    name: String,
    /// The directory in which to create it
    #[arg(long = "in", value_name = "DIR", default_value = ".")]
    parent: PathBuf,
    /// Depend on this checkout of Seedfast [default: one above or beside the crate, or else the one that built this program]
    #[arg(long, value_name = "DIR", conflicts_with = "git")]
    checkout: Option<PathBuf>,
    /// Depend on this repository of Seedfast, at the commit of this program
    #[arg(long, value_name = "URL")]
    git: Option<String>,
}

pub(crate) fn run(args: &NewCrateArgs, console: &mut Console<'_>) -> Result<u8, UserError> {
    let name = &args.name;
    check_name(name)?;
    let parent = args.parent.canonicalize().ok().filter(|parent| parent.is_dir()).ok_or_else(|| {
        UserError::new(format!("there is no directory {}: create it first", args.parent.display()))
    })?;
    let directory = parent.join(name);
    let workspace = surroundings::outer_workspace(&directory)?;
    let repository = parent.ancestors().find(|above| above.join(".git").exists()).unwrap_or(&directory);
    let dependency = match &args.git {
        Some(url) => SeedfastDependency::of_git(url)?,
        None => SeedfastDependency::of_checkout(args.checkout.as_deref(), &directory, repository)?,
    };

    let in_repository = Path::new(".").join(directory.strip_prefix(repository).expect("it lies above"));
    let workflow = include_str!("../../template/simulation.yml")
        .replace("@RUST@", env!("CARGO_PKG_RUST_VERSION"))
        .replace("\"@DIRECTORY@\"", &quoted(&in_repository.to_string_lossy()))
        .replace("      # @FETCH@\n", &dependency.fetch_step);
    // The setting for a dependency with the same name would leave this crate unoptimised too.
    let manifest = MANIFEST.replace(&format!("\n{name}.opt-level = 0"), "");
    let instructions = INSTRUCTIONS.replace("@NAME@", name).replace("@MANUAL@", &dependency.manual);
    let unit = format!("deploy/{name}.service");
    let mut files = vec![
        ("Cargo.toml", manifest.replace("@NAME@", name).replace("@SOURCE@", &dependency.keys)),
        ("src/main.rs", include_str!("../../template/src/main.rs").replace("@NAME@", name)),
        ("src/node.rs", include_str!("../../template/src/node.rs").to_owned()),
        ("src/simulation.rs", include_str!("../../template/src/simulation.rs").to_owned()),
        ("AGENTS.md", instructions),
        (&unit, UNIT.replace("@NAME@", name)),
        (".gitignore", "/target\n/seedfast-failures\n".to_owned()),
        (WORKFLOW, workflow),
    ];
    files.extend(dependency.lock_file.map(|text| ("Cargo.lock", text)));

    let shown = args.parent.join(name);
    let shown = shell_path(shown.strip_prefix(".").unwrap_or(&shown));
    create(&directory, &files).map_err(|error| match error.kind() {
        ErrorKind::AlreadyExists => UserError::new(format!("{shown} exists already: choose another name")),
        _ => UserError::new(format!(
            "cannot create {shown}: {}; choose another place with --in",
            plain(&error)
        )),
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
    console.print(&text).map(|()| 0)
}

fn check_name(name: &str) -> Result<(), UserError> {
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
    Err(UserError::new(format!("{name:?} cannot be the name of the crate: {why}")))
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

/// Quotes a string for TOML and YAML, which both read the escapes of JSON.
fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}
