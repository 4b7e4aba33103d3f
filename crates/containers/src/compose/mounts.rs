//! The volumes, bind mounts, secrets and configs of a service.

use super::keys::check_known;
use super::long_form::join_path;
use super::problems::ProblemList;
use super::project::{ProjectLoader, definition};
use super::yaml::YamlNode;
use super::{ComposePlace, ComposeResult};
use std::path::Path;

/// The devices that each node has itself.
const PLAIN_DEVICES: [&str; 5] = ["/dev/full", "/dev/null", "/dev/random", "/dev/urandom", "/dev/zero"];

/// What a container has at a path, instead of what its image has.
#[derive(Debug)]
#[non_exhaustive]
pub struct ServiceMount {
    /// The absolute path in the container.
    pub target: String,
    /// What appears there.
    pub source: ServiceMountSource,
    /// Whether the container cannot write it.
    pub is_read_only: bool,
    /// Whether its contents must not be stored.
    pub is_secret: bool,
    /// Where the service asks for it.
    pub place: ComposePlace,
}

/// The contents of a mount.
#[derive(Debug, PartialEq, Eq)]
pub enum ServiceMountSource {
    /// A new volume.
    Volume {
        /// Its name, followed by the subpath. An anonymous volume has none.
        name: Option<String>,
        /// Whether it begins with what the image has at the target.
        copies_image: bool,
    },
    /// A file or a directory of the machine.
    Bind {
        /// The path on the machine.
        path: String,
        /// Whether it is an empty directory if it does not exist.
        may_be_absent: bool,
    },
    /// A directory in memory.
    Tmpfs,
    /// A secret or a config, by its path on the machine.
    File(String),
    /// A secret or a config, by its contents.
    Text(String),
}

impl ServiceMount {
    fn new(entry: &YamlNode, source: ServiceMountSource, is_read_only: bool) -> Self {
        ServiceMount {
            target: entry.key.clone(),
            source,
            is_read_only,
            is_secret: false,
            place: entry.place.clone(),
        }
    }
}

pub(super) fn read(
    service: &YamlNode,
    model: &YamlNode,
    loader: &mut ProjectLoader<'_>,
) -> ComposeResult<Vec<ServiceMount>> {
    let mut mounts = Vec::new();
    let omitted = loader.problems.current.mounts.clone();
    let is_wanted = |entry: &&YamlNode| !omitted.contains(&entry.key);
    for entry in service.entries_of("volumes")?.iter().filter(is_wanted) {
        match volume(entry, model, &mut loader.problems) {
            Ok(Some(source)) => {
                mounts.push(ServiceMount::new(entry, source, entry.flag("read_only", false)?))
            }
            Ok(None) => {}
            Err(error) => loader.problems.add(error),
        }
    }
    for entry in service.elements_of("tmpfs") {
        let target = join_path("/", entry.text()?.split(':').next().unwrap_or_default());
        mounts.push(ServiceMount { target, ..ServiceMount::new(entry, ServiceMountSource::Tmpfs, false) });
    }
    for section in ["configs", "secrets"] {
        for entry in service.entries_of(section)?.iter().filter(is_wanted) {
            let defined = definition(model, section, &entry.required("source")?, entry)?;
            let source = match contents(defined, loader) {
                Ok(source) => source,
                Err(error) => {
                    let why = format!("cannot have {}: {}", entry.key, error.what);
                    loader.problems.refuse_mount(&entry.key, &error.place, &why);
                    continue;
                }
            };
            // Compose mounts a file, and copies a text into the container.
            let is_mounted = matches!(source, ServiceMountSource::File(_));
            mounts.push(ServiceMount {
                is_secret: section == "secrets",
                ..ServiceMount::new(entry, source, is_mounted)
            });
        }
    }
    mounts.retain(|mount| !omitted.contains(&mount.target));
    if loader.checks_paths {
        mounts.iter().for_each(|mount| check_path(mount, loader));
    }
    Ok(mounts)
}

fn reaches_host(path: &str) -> bool {
    let is_of_kernel =
        ["/dev", "/proc", "/sys", "/run", "/var/run"].iter().any(|top| Path::new(path).starts_with(top));
    (is_of_kernel && !path.starts_with("/run/media/")) || path == "/" || path.ends_with(".sock")
}

/// Refuses a mount of what the machine lacks, or through which a container reaches its host.
fn check_path(mount: &ServiceMount, loader: &mut ProjectLoader<'_>) {
    use ServiceMountSource::{Bind, File};
    let why = match &mount.source {
        Bind { path, .. } | File(path) if PLAIN_DEVICES.contains(&path.as_str()) => return,
        Bind { path, .. } if reaches_host(&loader.files.project_path(path)) => {
            format!("cannot reach {path} of the machine")
        }
        Bind { path, may_be_absent: false } | File(path) if !loader.files.has_path(path) => {
            format!("mounts {path}, which does not exist")
        }
        _ => return,
    };
    loader.problems.refuse_mount(&mount.target, &mount.place, &why);
}

/// Returns `None` for a type of mount that is refused.
fn volume(
    entry: &YamlNode,
    model: &YamlNode,
    problems: &mut ProblemList,
) -> ComposeResult<Option<ServiceMountSource>> {
    check_known(entry, "type source target read_only consistency bind volume tmpfs image")?;
    let kind = entry.required("type")?;
    let options = entry.get(&kind).cloned().unwrap_or_default();
    match kind.as_str() {
        "tmpfs" => Ok(Some(ServiceMountSource::Tmpfs)),
        "bind" => {
            check_known(&options, "create_host_path propagation recursive selinux")?;
            let may_be_absent = options.flag("create_host_path", entry.get("bind").is_some())?;
            Ok(Some(ServiceMountSource::Bind { path: entry.required("source")?, may_be_absent }))
        }
        "volume" => {
            check_known(&options, "nocopy subpath labels")?;
            let copies_image = !options.flag("nocopy", false)?;
            let Some(name) = entry.setting("source")? else {
                return Ok(Some(ServiceMountSource::Volume { name: None, copies_image }));
            };
            let subpath = options.setting("subpath")?.unwrap_or_default();
            if subpath.starts_with('/') || join_path(".", &subpath).split('/').next() == Some("..") {
                return Err(options.needs("a `subpath` within the volume"));
            }
            named_volume(definition(model, "volumes", &name, entry)?, &subpath, copies_image, problems)
                .map(Some)
        }
        _ => {
            let why = format!("has a mount of the type `{kind}`, and nodes have only volume, bind and tmpfs");
            problems.refuse_mount(&entry.key, &entry.place, &why);
            Ok(None)
        }
    }
}

fn named_volume(
    volume: &YamlNode,
    subpath: &str,
    copies_image: bool,
    problems: &mut ProblemList,
) -> ComposeResult<ServiceMountSource> {
    check_known(volume, "name driver driver_opts external labels")?;
    let driver = volume.get("driver_opts").cloned().unwrap_or_default();
    if driver.text_of("o")?.is_some_and(|options| options.split(',').any(|option| option == "bind")) {
        let path = join_path(&driver.required("device")?, subpath);
        return Ok(ServiceMountSource::Bind { path, may_be_absent: false });
    }
    if driver.get("device").is_some() && driver.text_of("type")? != Some("tmpfs") {
        let why = format!(
            "cannot mount a device or a server; without `driver_opts`, `{}` is a plain volume",
            volume.key
        );
        problems.refuse_key("driver_opts", &driver.place, &why);
    }
    let name = volume.setting("name")?.unwrap_or_else(|| volume.key.clone());
    Ok(ServiceMountSource::Volume { name: Some(join_path(&name, subpath)), copies_image })
}

fn contents(defined: &YamlNode, loader: &mut ProjectLoader<'_>) -> ComposeResult<ServiceMountSource> {
    check_known(defined, "file environment content name labels external driver driver_opts template_driver")?;
    match (defined.text_of("file")?, defined.text_of("environment")?, defined.text_of("content")?) {
        _ if defined.get("driver").or(defined.get("template_driver")).is_some() => {
            Err(defined.place.error("only Swarm has drivers for secrets and configs: remove it"))
        }
        (Some(path), None, None) => Ok(ServiceMountSource::File(path.to_owned())),
        (None, Some(name), None) => {
            let text = loader.variable(name).map(ServiceMountSource::Text);
            text.ok_or_else(|| defined.needs(&format!("the variable {name}: set it in .env or in the shell")))
        }
        (None, None, Some(text)) => Ok(ServiceMountSource::Text(text.to_owned())),
        _ => Err(defined.needs(
            "one of `file`, `environment` and `content`, because nothing external exists in a simulation",
        )),
    }
}
