//! Writes the files of nodes to the machine, in the job whose replay has just stopped.
//!
//! Programs have chosen these names and links. So each file is created anew, links are created after all else, and no link
//! leads above the directory of its node.

use crate::cluster::run::explain::nodes_up;
use crate::kernel::{ExportedFile, ExportedKind, Kernel};
use crate::platform::{in_kernel, leave_nodes, machine_files};
use seedfast_sim::explanation::{CopiedFiles, Explanation, FileCopyRequest, ProgramSnapshot};
use seedfast_sim::{BTreeMap, RunOutput};
use std::cell::RefCell;
use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt, symlink};
use std::path::{Component, Path, PathBuf};
use std::rc::Rc;

pub(crate) fn copy_files(
    kernels: &[Rc<RefCell<Kernel>>],
    output: &RunOutput,
    trace: &[u8],
    request: &FileCopyRequest,
) -> Explanation {
    // An earlier attempt of this run may have ended sooner.
    let _ = fs::remove_dir_all(&request.directory);
    let mut explanation = Explanation::default();
    explanation.trace_hash = output.outcome.trace_hash;
    for ((kernel, is_up), node) in kernels.iter().zip(nodes_up(trace, kernels.len())).zip(0u8..) {
        let mut kernel = kernel.borrow_mut();
        let snapshot = explanation.nodes.push_mut(ProgramSnapshot::default());
        snapshot.name = kernel.cluster().names[usize::from(node)].clone();
        let sources = request.sources.iter().filter(|(own, _)| *own == node);
        let paths = Vec::from_iter(sources.map(|(_, path)| path.as_deref()));
        if !paths.is_empty() {
            let top = Path::new(&request.directory).join(&snapshot.name);
            snapshot.copied = Some(in_kernel(node, || copy_node(&mut kernel, is_up, &paths, &top)));
            leave_nodes();
        }
    }
    // What the copy has looked up is no input of a run.
    drop(machine_files::take_reads());
    explanation
}

/// Returns a path of a node relative to its root, without `..`.
fn below_root(path: &Path) -> PathBuf {
    let mut relative = PathBuf::new();
    for component in path.components() {
        match component {
            Component::Normal(name) => relative.push(name),
            Component::ParentDir => _ = relative.pop(),
            _ => {}
        }
    }
    relative
}

/// Returns the target with which a link in a directory leads to the same place within the copy.
fn confined_target(directory: &Path, target: &Path) -> PathBuf {
    if target.is_relative() && !target.components().any(|component| component == Component::ParentDir) {
        return target.into();
    }
    let to_root = PathBuf::from_iter(directory.iter().map(|_| ".."));
    let confined = to_root.join(below_root(&directory.join(target)));
    if confined.as_os_str().is_empty() { ".".into() } else { confined }
}

/// Creates directories that only this user can enter, because nothing in them is masked.
fn create_directories(path: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(path)
}

fn copy_regular(kernel: &mut Kernel, file: &ExportedFile, path: &Path) -> io::Result<u64> {
    let copy =
        File::options().write(true).create_new(true).mode(file.permissions & 0o700 | 0o400).open(path)?;
    kernel.export_contents(file, &copy)?;
    copy.set_modified(file.modified)?;
    Ok(copy.metadata()?.len())
}

fn copy_node(
    kernel: &mut Kernel,
    is_up: bool,
    paths: &[Option<&str>],
    top: &Path,
) -> Result<CopiedFiles, String> {
    let failed = |path: &Path, why: io::Error| {
        format!(
            "has {path:?}, which cannot be written here ({why}); choose another directory, or less with --files-of"
        )
    };
    let mut files = BTreeMap::new();
    for path in paths {
        files.extend(
            kernel.exported_files(*path, is_up)?.into_iter().map(|file| (below_root(&file.path), file)),
        );
    }
    create_directories(top).map_err(|why| failed("/".as_ref(), why))?;
    let mut copied = CopiedFiles::default();
    let mut first_names = BTreeMap::<usize, PathBuf>::new();
    let mut links = Vec::new();
    for (relative, file) in &files {
        let directory = relative.parent().unwrap_or(relative);
        let path = top.join(relative);
        let copy = || {
            create_directories(&top.join(directory))?;
            match &file.kind {
                ExportedKind::Directory => create_directories(&path)?,
                ExportedKind::Withheld => copied.withheld.push(file.path.display().to_string()),
                ExportedKind::Link(target) => links.push((file, confined_target(directory, target), path)),
                ExportedKind::Regular if let Some(first) = first_names.get(&file.inode) => {
                    fs::hard_link(first, path)?
                }
                ExportedKind::Regular => {
                    copied.bytes += copy_regular(kernel, file, &path)?;
                    copied.count += 1;
                    first_names.insert(file.inode, path);
                }
            }
            Ok(())
        };
        copy().map_err(|why| failed(&file.path, why))?;
    }
    for (file, target, path) in links {
        symlink(target, path).map_err(|why| failed(&file.path, why))?;
    }
    Ok(copied)
}
