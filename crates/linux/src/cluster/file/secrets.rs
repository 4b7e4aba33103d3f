//! Shows the scenario's source the secrets that nodes can reach: declared ones, files of variables, and mounted files.

use super::files::{REPOSITORIES, VOLATILE};
use super::projects::is_installed;
use crate::Cluster;
use crate::cluster::file::source::ScenarioSource;
use seedfast_campaign::decode_leniently;
use seedfast_containers::compose::join_path;
use seedfast_sim::BTreeSet;
use std::collections::VecDeque;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::atomic::Ordering;

/// The number of names that are examined of one mount, the uppermost first. It may be a large tree of data.
const MOST_EXAMINED: usize = 5_000;
/// The length up to which a mounted file is examined. Keys and credentials are short.
const LONGEST_EXAMINED: u64 = 16 << 10;

/// Conceals a file of variables, and the secrets among its values.
pub(super) fn conceal_env_file(path: &str, source: &mut ScenarioSource) {
    source.conceal_file(path);
    let text = decode_leniently(&source.fetch(path).unwrap_or_default());
    super::dotenv::readings(&text).iter().for_each(|(name, value)| source.conceal(Some(name), value));
}

/// Does so if the file, or the one to which it links, has a name like `.env`, `.env-prod`, `db.env` or `.envrc`.
pub(super) fn conceal_if_env_file(path: &str, source: &mut ScenarioSource) {
    let is_env_file = |path: &Path| {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        // An editor's backup has the same secrets.
        let name = name.trim_matches(['~', '#']);
        let is_sample = ["example", "sample", "template"].iter().any(|end| name.ends_with(end));
        let has_name = name.ends_with(".env") || name.starts_with(".env") || name == ".flaskenv";
        (has_name || path.iter().any(|step| step == ".envs")) && !is_sample
    };
    let on_machine = source.directory().join(path);
    let is_linked =
        || on_machine.is_symlink() && on_machine.canonicalize().is_ok_and(|real| is_env_file(&real));
    if is_env_file(path.as_ref()) || is_linked() {
        conceal_env_file(path, source);
    }
}

/// Conceals a secret of a Compose project, which is a file or a directory.
pub(super) fn conceal_secret(path: &str, source: &mut ScenarioSource) {
    let below = source.list(path).into_iter().flatten().map(|name| format!("{path}/{name}"));
    for file in below.chain([path.to_owned()]) {
        let bytes = source.fetch(&file).unwrap_or_default();
        source.conceal(None, &decode_leniently(&bytes));
        source.conceal_file(&file);
    }
}

/// Looks for secrets in a file or a directory that nodes mount. Outside the project, it does not descend.
pub(super) fn examine_mount(top: &str, source: &mut ScenarioSource) {
    source.add_name(top);
    let is_outside = Path::new(top).is_absolute() && !Path::new(top).starts_with(source.directory());
    let mut waiting = VecDeque::from([top.to_owned()]);
    for _ in 0..MOST_EXAMINED {
        let Some(path) = waiting.pop_front() else { return };
        let on_machine = source.directory().join(&path);
        let Ok(metadata) = on_machine.metadata() else { continue };
        if metadata.is_file() {
            conceal_if_env_file(&path, source);
            let is_system_program = is_outside && metadata.permissions().mode() & 0o111 != 0;
            if metadata.len() <= LONGEST_EXAMINED && !is_system_program {
                let contents = source.fetch(&path).unwrap_or_default();
                source.examine_mounted(&path, &contents);
            }
        } else if !is_installed(&on_machine) && (path == top || !(is_outside || on_machine.is_symlink())) {
            let entries = on_machine.read_dir().into_iter().flatten().flatten();
            let names =
                BTreeSet::from_iter(entries.map(|entry| entry.file_name().to_string_lossy().into_owned()));
            let names =
                names.iter().filter(|name| !VOLATILE.split(' ').chain(REPOSITORIES).any(|own| own == *name));
            waiting.extend(names.map(|name| join_path(&path, &format!("./{name}"))));
        }
    }
}

/// Marks the files on nodes whose data reports must not show.
pub(super) fn mark_private_files(cluster: &Cluster, source: &mut ScenarioSource) {
    source.find_private_files();
    let files = cluster.programs.iter().flat_map(|program| &program.files);
    for origin in files.filter_map(|(_, contents)| contents.origin.as_ref()) {
        origin.is_private.store(source.is_private(&origin.path), Ordering::Relaxed);
    }
}
