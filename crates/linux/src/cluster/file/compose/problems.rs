//! Reports all problems of a project in one message, and reads the tables `[[omit]]` that this message offers.

use super::tables::{ComposeOrigins, program_name};
use crate::Cluster;
use crate::cluster::file::keys::keys_of;
use crate::cluster::file::source::ScenarioSource;
use crate::cluster::file::values::{Mistake, ParseResult, TomlEntry, in_order};
use crate::cluster::file::{apply, container, lifecycle, programs};
use crate::kernel::ProgramRole;
use seedfast_containers::OpenArchives;
use seedfast_containers::compose::{
    ComposePlace, ComposeProblem, ComposeProject, ServiceOmission, join_path, omissions,
};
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

/// Leaves the services as they will be after the paste, so that their further checks report nothing twice.
pub(super) fn remove_refused_mounts(project: &mut ComposeProject) {
    for remedy in project.problems.iter().filter_map(|problem| problem.remedy.as_ref()) {
        for service in project.services.iter_mut().filter(|service| service.name == remedy.service) {
            service.mounts.retain(|mount| !remedy.mounts.contains(&mount.target));
        }
    }
}

/// Returns a cluster without programs, with the settings in which they find their files.
fn empty_cluster(entries: &[TomlEntry<'_>], source: &mut ScenarioSource) -> ParseResult<Cluster> {
    let mut settings = entries.iter().filter(|entry| matches!(entry.key, "images" | "machine_paths"));
    settings.try_fold(Cluster::new(), |cluster, entry| apply(cluster, *entry, source))
}

/// Brings an image into the cache. The archives stay open even if it is missing, so each is decompressed once.
fn load_image(
    cluster: Cluster,
    image: TomlEntry<'_>,
    archives: &mut OpenArchives,
    source: &mut ScenarioSource,
) -> ParseResult<()> {
    let mut cluster = cluster.executables("image", 1, "");
    cluster.executables.open_archives = std::mem::take(archives);
    let mut cluster = container::image(cluster, image, source)?;
    *archives = std::mem::take(&mut cluster.executables.open_archives);
    cluster.last().check_container().map_err(|why| image.mistake(why))
}

/// Builds each service alone, and returns the first mistake of each. A missing image is reported once.
fn mistakes_of_services(document: &DeTable<'_>, source: &mut ScenarioSource) -> Vec<Mistake> {
    let entries = in_order(document);
    let servers = entries.iter().find(|entry| entry.key == "server");
    let servers = servers.and_then(|servers| servers.entries("").ok()).unwrap_or_default();
    let mut missing = Vec::new();
    let mut archives = OpenArchives::default();
    let check = |&server: &TomlEntry<'_>| {
        let Some(image) = server.get("image") else { return Ok(()) };
        let name = image.get("name").or(image.get("built")).unwrap_or(image).text()?.to_owned();
        if missing.contains(&name) {
            return Ok(());
        }
        load_image(empty_cluster(&entries, source)?, image, &mut archives, source)
            .inspect_err(|_| missing.push(name))?;
        let cluster = programs::add(empty_cluster(&entries, source)?, server, ProgramRole::Server, source)?;
        lifecycle::apply(cluster, server, &servers, source).map(drop)
    };
    servers.iter().map(check).filter_map(Result::err).collect()
}

/// Returns one mistake for the problems of a project and of its services. `first` has stopped the cluster's build.
pub(in crate::cluster::file) fn report(
    mut problems: Vec<ComposeProblem>,
    first: Option<Mistake>,
    document: &DeTable<'_>,
    source: &mut ScenarioSource,
    origins: &mut ComposeOrigins,
) -> Mistake {
    for Mistake { offset, what } in first.into_iter().chain(mistakes_of_services(document, source)) {
        let Some(error) = origins.place(offset).map(|place| place.error(what)) else { continue };
        // A variable that has no value stays in its string, and is reported already.
        let is_cause = |known: &ComposeProblem| {
            known.error.place == error.place && (known.error.what == error.what || error.what.contains('$'))
        };
        if !problems.iter().any(is_cause) {
            problems.push(error.into());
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
