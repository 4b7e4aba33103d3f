//! Reports all problems of a project in one message, and reads the tables `[[omit]]` that this message offers.

use super::tables::{ComposeOrigins, program_name};
use crate::Cluster;
use crate::cluster::file::keys::keys_of;
use crate::cluster::file::values::{Mistake, ParseResult, TomlEntry, in_order};
use crate::cluster::file::{apply, container};
use seedfast_campaign::scenario_files::ScenarioSource;
use seedfast_containers::compose::{ComposePlace, ComposeProblem, ServiceOmission, join_path, omissions};
use toml::de::DeTable;

pub(super) fn omission(table: TomlEntry<'_>) -> ParseResult<ServiceOmission> {
    table.fields("[[omit]]", &keys_of("omit"))?;
    let texts = |key| -> ParseResult<Vec<String>> {
        table
            .get(key)
            .into_iter()
            .flat_map(TomlEntry::elements)
            .map(|one| Ok(one.text()?.to_owned()))
            .collect()
    };
    let mut omission = ServiceOmission::default();
    omission.service = table.get("service").ok_or_else(|| table.needs("a `service`"))?.text()?.to_owned();
    omission.keys = texts("keys")?;
    omission.mounts = texts("mounts")?.iter().map(|target| join_path("/", target)).collect();
    if omission.keys.is_empty() && omission.mounts.is_empty() {
        return Err(
            table.needs("`keys` or `mounts`; `without` in the table `compose` leaves out a whole service")
        );
    }
    Ok(omission)
}

/// Whether a table of the cluster file replaces the mount that has a problem.
pub(super) fn is_overridden(problem: &ComposeProblem, overrides: &[TomlEntry<'_>]) -> bool {
    let Some(ServiceOmission { service, mounts, .. }) = &problem.remedy else { return false };
    let tables = overrides.iter().filter(|table| program_name(table.key) == program_name(service));
    tables
        .filter_map(|table| table.get("mounts"))
        .any(|own| mounts.iter().any(|target| own.get(target).is_some()))
}

/// Returns a mistake for each image of a service that cannot be loaded.
fn missing_images(document: &DeTable<'_>, source: &mut ScenarioSource) -> Vec<Mistake> {
    let entries = in_order(document);
    let find = |key| entries.iter().copied().find(|entry| entry.key == key);
    let servers = find("server").and_then(|servers| servers.entries("").ok()).unwrap_or_default();
    let mut tried = Vec::new();
    let mut mistakes = Vec::new();
    let mut archives = Default::default();
    for image in servers.into_iter().filter_map(|server| server.get("image")) {
        let name = image.get("name").or(image.get("built")).and_then(|name| name.text().ok());
        // A variable that has no value is reported already.
        if name.is_none_or(|name| name.contains('$')) || tried.contains(&name) {
            continue;
        }
        tried.push(name);
        let mut load = || {
            let mut cluster = Cluster::new().executables("image", 1, "");
            cluster.executables.open_archives = std::mem::take(&mut archives);
            let cluster = find("images")
                .into_iter()
                .try_fold(cluster, |cluster, entry| apply(cluster, entry, source))?;
            let mut cluster = container::image(cluster, image, source)?;
            archives = std::mem::take(&mut cluster.executables.open_archives);
            cluster.last().check_container().map_err(|why| image.mistake(why))
        };
        mistakes.extend(load().err());
    }
    mistakes
}

/// Returns one mistake for the problems of a project and its missing images. `first` has stopped the cluster's build.
pub(in crate::cluster::file) fn report(
    mut problems: Vec<ComposeProblem>,
    first: Option<Mistake>,
    document: &DeTable<'_>,
    source: &mut ScenarioSource,
    origins: &mut ComposeOrigins,
) -> Mistake {
    for Mistake { offset, what } in first.into_iter().chain(missing_images(document, source)) {
        if problems.iter().all(|known| known.error.what != what) {
            problems.extend(origins.place(offset).map(|place| place.error(what).into()));
        }
    }
    let mut what = match &problems[..] {
        [only] => only.to_string(),
        all => {
            let lines = String::from_iter(all.iter().map(|problem| format!("\n  {problem}")));
            format!("the Compose project has {} problems:{lines}", all.len())
        }
    };
    let mut remedies = problems.iter().filter_map(|problem| problem.remedy.as_ref()).peekable();
    if remedies.peek().is_some() {
        remedies
            .flat_map(|remedy| remedy.mounts.iter().chain(&remedy.keys))
            .for_each(|name| source.add_name(name));
        let others = if problems.iter().any(|problem| problem.remedy.is_none()) {
            "correct the others, and "
        } else {
            ""
        };
        what += &format!(
            "\nTo run without the parts that nodes cannot have, {others}add this to the end of {}:\n\n{}",
            source.name(),
            omissions(&problems).trim_end()
        );
    }
    origins.mistake(&ComposePlace::default(), what)
}
