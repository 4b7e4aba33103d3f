//! Supplies the bytecode that an interpreter lacks, so that no start of a program compiles its modules.
//!
//! An import calls `stat` on the source of a module, and then opens its cache. If that is missing or out of date, the
//! call gets a file in memory instead, as if another process had written it just before and removed it just after. No
//! directory changes, so this works where the program may not write, and no fault or listing meets the file.

use super::inodes::{Inode, InodeKind, Mount, SECOND};
use super::names::ROOT;
use super::paths::ResolvedFile;
use super::{FileCall, InodeId, NodeFiles};
use crate::kernel::CallResult;
use crate::kernel::CallStop::Errno;
use crate::kernel::compiler::{BytecodeCompiler, OWN_BYTECODE};
use libc::{AT_FDCWD, EACCES, R_OK};
use seedfast_languages::starts::{BytecodeFormat, SourceStamp, bytecode_formats, is_bytecode};
use seedfast_sim::BTreeMap;

/// What the imports of a program have in common.
#[derive(Default)]
pub(super) struct ModuleImports {
    /// The module and the inode of each thread's latest `stat` of a path, if that was a source.
    examined: BTreeMap<i32, (String, InodeId, &'static BytecodeFormat)>,
    /// By the inode of the interpreter.
    compilers: BTreeMap<InodeId, BytecodeCompiler>,
}

fn file_name(path: &[u8]) -> Option<&str> {
    str::from_utf8(path.rsplit(|byte| *byte == b'/').next()?).ok()
}

/// Returns the name of the module and the format of its bytecode, if a path is that of a source.
fn module_of(path: &[u8]) -> Option<(&str, &'static BytecodeFormat)> {
    let (module, extension) = file_name(path)?.rsplit_once('.')?;
    Some((module, bytecode_formats().find(|format| format.source_extension == extension)?))
}

impl NodeFiles {
    /// Whether an inode is supplied bytecode, whose source may be private.
    pub(super) fn is_supplied_bytecode(&self, inode: InodeId) -> bool {
        let Inode { mount, former_entry, .. } = self.inode(inode);
        *mount == Mount::Memory
            && former_entry.as_ref().is_some_and(|(_, name)| file_name(name).is_some_and(is_bytecode))
    }

    /// Creates a file in memory that all users may write.
    pub(in crate::kernel) fn add_exchange_file(&mut self, path: &str) -> InodeId {
        let key = self.make_room(path);
        let inode = self.add_initial(key, InodeKind::File, 0o666);
        self.inode_mut(inode).mount = Mount::Memory;
        inode
    }

    /// Replaces the contents of a file in memory.
    pub(in crate::kernel) fn replace_contents(&mut self, inode: InodeId, contents: &[u8]) {
        self.store.generate(inode, contents);
    }
}

impl FileCall<'_> {
    /// Notes that the caller has called `stat` on a path.
    pub(super) fn note_examined(&mut self, path: &[u8], file: ResolvedFile) {
        let Some(thread) = self.caller.process.caller_id() else { return };
        let examined = &mut self.files.program.imports.examined;
        match module_of(path).zip(file.inode()) {
            Some(((module, format), source)) => examined.insert(thread, (module.to_owned(), source, format)),
            None => examined.remove(&thread),
        };
    }

    /// Returns the file to read in place of a path, if that is a missing or outdated cache of a module.
    pub(super) fn supply_bytecode(&mut self, path: &[u8]) -> CallResult<Option<InodeId>> {
        let Some(thread) = self.caller.process.caller_id() else { return Ok(None) };
        let examined = self.files.program.imports.examined.get(&thread);
        let Some(&(ref module, source, format)) = examined else { return Ok(None) };
        let tag = file_name(path).and_then(|name| (format.tag)(name, module));
        let Some(tag) = tag.filter(|_| self.is_installed_source(source)) else {
            return Ok(None);
        };
        let modified = self.files.inode(source).times.modified;
        let stamp =
            SourceStamp { modified: (modified / SECOND) as u32, length: self.files.length(source) as u32 };
        if let Some(cache) = self.find_path(AT_FDCWD, path, 0).ok().and_then(ResolvedFile::inode)
            && (format.is_current)(&self.read_start(cache, format.header_length)?, stamp)
        {
            return Ok(None);
        }
        let Some(interpreter) = self.prepare_compiler(format) else { return Ok(None) };
        let text = self.read_start(source, u64::MAX)?;
        // The call cannot wait any more. Another one for the same path is no part of this import.
        self.files.program.imports.examined.remove(&thread);
        let compiler = self.files.program.imports.compilers.get_mut(&interpreter).expect("it was prepared");
        let compiled = compiler.compile(tag, &text, self.node.setup, self.cluster);
        let Some(contents) = (format.assemble)(&compiled, stamp) else { return Ok(None) };
        let former_entry = Some((ROOT, path.strip_prefix(b"/").unwrap_or(path).to_vec()));
        let inode = Inode { former_entry, ..Inode::new(InodeKind::File, Mount::Memory, 0o444, modified) };
        let inode = self.files.add_inode(inode);
        self.files.replace_contents(inode, &contents);
        Ok(Some(inode))
    }

    /// Whether the caller may read a file that the program has not generated. Such a one may differ in every run.
    fn is_installed_source(&self, source: InodeId) -> bool {
        let inode = self.files.inode(source);
        let is_installed = match inode.kind {
            InodeKind::Real(_) => true,
            InodeKind::File => !self.files.is_of_program(source),
            _ => false,
        };
        is_installed && inode.check_access(self.caller.credentials(), R_OK).is_ok()
    }

    /// Returns the caller's executable, if that is an interpreter of the machine or of an image. It then has a compiler.
    fn prepare_compiler(&mut self, format: &BytecodeFormat) -> Option<InodeId> {
        let process = &self.caller.process;
        let executable = process.space.executable_inode()?;
        let environment = &process.space.launch().environment;
        if environment.iter().any(|entry| entry == OWN_BYTECODE) {
            return None;
        }
        if !self.files.program.imports.compilers.contains_key(&executable) {
            let InodeKind::Real(file) = &self.files.inode(executable).kind else { return None };
            let path = self.files.path_of(executable);
            file_name(path.as_bytes()).filter(|name| name.starts_with(format.interpreter))?;
            let mut mapped = process.mappings.regions().filter_map(|region| region.source.as_ref());
            let library = mapped.find(|source| self.files.path_of(source.inode).contains(format.library));
            let code = [file.identity(), library.map_or(0, |source| source.pages.identity())];
            self.files
                .program
                .imports
                .compilers
                .insert(executable, BytecodeCompiler::new(format, path, &code, environment));
        }
        Some(executable)
    }

    /// Returns the first bytes of a file, once they are in the page cache.
    pub(in crate::kernel) fn read_start(&mut self, inode: InodeId, most: u64) -> CallResult<Vec<u8>> {
        if let InodeKind::Real(file) = &self.files.inode(inode).kind {
            file.open().ok_or(Errno(EACCES))?;
        }
        let bytes = 0..self.files.length(inode).min(most);
        self.load(inode, bytes.clone())?;
        self.caller.scratch.clear();
        self.read_cached(inode, bytes);
        Ok(self.caller.scratch.clone())
    }
}
