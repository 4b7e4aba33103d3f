//! Makes `cargo test` build its binaries without running them.

use crate::suites::compiled::{CompiledBinary, CompilerCall, TestCompiler};
use std::io;
use std::path::Path;
use std::process::Command;

/// The flags of `cargo test` whose value is the next word.
const VALUE_FLAGS: &str = "-p --package --exclude --bin --example --test --bench -F --features -j --jobs --profile \
    --target --target-dir --manifest-path --color --config -Z";

pub(super) const COMPILER: TestCompiler = TestCompiler {
    tool: "cargo",
    build_variables: "CARGO_ RUST SQLX_OFFLINE",
    run_variables: "CARGO_MANIFEST_DIR=$PWD ",
    compile,
};

fn compile(call: &CompilerCall, mut command: Command) -> io::Result<Vec<CompiledBinary>> {
    let mut arguments = Vec::new();
    let mut words = call.arguments.iter().cloned();
    while let Some(word) = words.next() {
        match word.as_str() {
            "--" => arguments.extend(words.by_ref()),
            flag if VALUE_FLAGS.split(' ').any(|known| known == flag) => _ = words.next(),
            flag if flag.starts_with('-') => {}
            _ => arguments.push(word),
        }
    }
    command.args(["--no-run", "--message-format=json-render-diagnostics"]).args(&call.arguments);
    let binary = |line: &str| {
        let artifact = serde_json::from_str::<serde_json::Value>(line).ok()?;
        Some(CompiledBinary {
            package: Path::new(artifact["manifest_path"].as_str()?).parent()?.to_owned(),
            path: artifact["executable"].as_str()?.into(),
            arguments: (artifact["profile"]["test"] == true).then(|| arguments.clone()),
        })
    };
    Ok(call.output_of(&mut command)?.lines().filter_map(binary).collect())
}
