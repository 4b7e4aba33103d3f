//! The tables `[suite.NAME]`.

use super::commands::words_of;
use super::keys::keys_of;
use super::programs;
use super::values::{ParseResult, TomlEntry};
use crate::Cluster;
use crate::cluster::file::source::ScenarioSource;
use crate::cluster::shell_words::split;
use crate::cluster::suites::{JUNIT, compiled};
use crate::kernel::ProgramRole;
use seedfast_campaign::names::kept;
use seedfast_languages::suites::compiled::CompiledBinary;
use seedfast_languages::suites::runner_names;

const EXAMPLE: &str = "[suite.NAME]";

pub(super) fn add_all(
    mut cluster: Cluster,
    table: TomlEntry<'_>,
    source: &mut ScenarioSource,
) -> ParseResult<Cluster> {
    for suite in table.entries(EXAMPLE)? {
        if !suite.value.is_table() {
            return Err(table.needs(&format!("a name in its header: {EXAMPLE}")));
        }
        source.add_name(suite.key);
        let fields = suite.fields(EXAMPLE, &keys_of("suite"))?;
        // Its command is read as that of a suite.
        cluster.suites.entry(kept(suite.key)).or_default();
        cluster = programs::add(cluster, suite, ProgramRole::Client, source)?.make_suite();
        cluster = fields.into_iter().try_fold(cluster, set)?;
        cluster.check_names().and_then(|()| cluster.check_suites()).map_err(|why| suite.mistake(why))?;
    }
    Ok(cluster)
}

fn set(cluster: Cluster, entry: TomlEntry<'_>) -> ParseResult<Cluster> {
    Ok(match entry.key {
        "runner" => {
            let names: Vec<_> = runner_names().chain([JUNIT]).map(|name| (name, name)).collect();
            cluster.runner_named(entry.choice(&names)?)
        }
        "junit" => cluster.junit_report(entry.text()?),
        "select" if entry.value.is_str() => {
            let wanted = "an array of arguments, because it has more shell syntax than quotes";
            cluster.select_test_with(split(entry.text()?).ok_or_else(|| entry.needs(wanted))?)
        }
        "select" => cluster.select_test_with(words_of(entry)?),
        "hang_after" => cluster.hang_after(entry.duration()?),
        _ => cluster,
    })
}

/// Compiles the tests of the program that was added last, if it is a suite whose command does that.
pub(super) fn compile(
    mut cluster: Cluster,
    command: TomlEntry<'_>,
    source: &mut ScenarioSource,
) -> ParseResult<Cluster> {
    let name = cluster.last().name;
    let Some(call) = compiled::find(&words_of(command)?, &cluster.last().environment)
        .filter(|_| cluster.suites.contains_key(name))
    else {
        return Ok(cluster);
    };
    let mistake = |why: String| command.mistake(format!("the suite `{name}` {why}"));
    // A bundle starts nothing on the machine. It names the binaries of its run, as it does other executables.
    let built = if source.is_bundle() {
        Vec::new()
    } else {
        compiled::compile(&call, source.directory()).map_err(mistake)?
    };
    let built = built.iter().flat_map(serde_json::to_string).collect();
    let answer = source.answer(&format!("binaries {name}"), built);
    let binaries =
        Vec::from_iter(answer.iter().flat_map(|binary| serde_json::from_str::<CompiledBinary>(binary)));
    if let Some(missing) = binaries.iter().find(|binary| !binary.path.is_file()) {
        let path = missing.path.display();
        return Err(mistake(format!("lacks its binary {path}; `seedfast replay FILE BUNDLE` compiles it")));
    }
    Ok(compiled::install(&call, cluster, binaries))
}
