//! Builds a template on a kernel of its own, which has the node's initial files but no disk, network or faults.
//!
//! The interpreter runs the hook of its language, which forks between its imports. The last fork before anything that a node could
//! observe, or that depends on the run, becomes the template. The program itself then executes the remaining imports.

use super::{SavedProcess, TemplateInputs, TemplateRecord, TemplateRequest};
use crate::kernel::CallStop::Errno;
use crate::kernel::console::ConsoleKind;
use crate::kernel::descriptors::ObjectKind;
use crate::kernel::files::PathIdentity;
use crate::kernel::settings::container::{MountSource, NodeContainer, SharedMount, VolumeOrigin};
use crate::kernel::settings::{ClusterSettings, DiskSetup};
use crate::kernel::{
    CALLS_PER_TURN, CallState, Kernel, NodeLifecycle, NodeSetup, ProgramStart, SystemCall, call_name, pseudo,
};
use crate::platform::executable::sys_process::FrozenProcess;
use crate::platform::executable::templates;
use crate::platform::{AddressSpace, Launch, ProgramMain, job_status, machine_files};
use libc::*;
use seedfast_boundary::random::Random;
use seedfast_languages::starts::{HOOK_DIRECTORY, HOOK_SIGNAL};
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

/// The id of a template. No process of a node has it, so libraries that compare ids detect the fork.
const TEMPLATE_ID: i32 = 4_190_000;
/// Its wall clock, in nanoseconds since 1970. Only the standard library gets to keep a reading.
const WALL_CLOCK: i64 = 1_767_225_600_000_000_000;
/// An import that polls has to end. A large web framework needs a fiftieth of this.
const MOST_CALLS: usize = 1_000_000;
/// The CPU time for which it may run without a call. A template must not depend on the speed of the machine.
const SPIN_LIMIT: Duration = Duration::from_secs(60);
/// The dynamic loader recognises a library by its inode. A node numbers its files differently, so the ranges must not meet.
const INODE_OFFSET: u64 = 1 << 40;
/// Its only thread.
const MAIN: usize = 0;
/// The beginnings of the paths in `/proc` whose contents do not depend on the run.
const CONSTANT_IN_PROC: [&str; 5] =
    ["/proc/cpuinfo", "/proc/filesystems", "/proc/mounts", "/proc/sys/vm/", "/proc/version"];

/// What the loader and libc read there about the process itself. It is the same in a fork.
const OWN_IN_PROC: [&str; 2] = ["/proc/self/exe", "/proc/self/maps"];

/// Why a build ends.
type BuildResult<T> = Result<T, String>;

struct TemplateBuilder {
    kernel: Box<Kernel>,
    cache_directory: &'static str,
    /// The inputs up to the last fork, and those since.
    inputs: TemplateInputs,
    recent: TemplateInputs,
    looked_up: BTreeSet<(String, i32)>,
    /// Whether the hook has announced that the next fork is its own.
    expects_fork: bool,
    /// Whether no file was opened since that fork.
    has_just_forked: bool,
    /// The last fork, and the bytes that it has allocated.
    fork: Option<(SavedProcess, AddressSpace)>,
    memory: usize,
    has_spun: bool,
}

/// Builds a template for the current process of a node, and stores it.
pub(super) fn build(node: &Kernel, request: &TemplateRequest) -> (TemplateRecord, Option<FrozenProcess>) {
    let mut settings = ClusterSettings {
        names: node.cluster.names.clone(),
        further_names: node.cluster.further_names.clone(),
        files: node.cluster.files.clone(),
        ..ClusterSettings::default()
    };
    settings.files.crash_points = Default::default();
    let mut builder = TemplateBuilder {
        kernel: Box::new(Kernel::new(
            initial_setup(&node.setup, &request.directory),
            settings.into(),
            Rc::default(),
            None,
        )),
        cache_directory: request.plan.cache_directory,
        inputs: TemplateInputs::default(),
        recent: TemplateInputs::default(),
        looked_up: BTreeSet::new(),
        expects_fork: false,
        has_just_forked: false,
        fork: None,
        memory: 0,
        has_spun: false,
    };
    let (Err(ending), reads) = machine_files::unrecorded(|| {
        let run = || builder.load(node, request).and_then(|()| builder.run());
        (job_status().with_longer_spin_limit(SPIN_LIMIT, run), machine_files::take_reads())
    });
    let reads = reads.map(|(aspect, path)| (aspect, path.to_string_lossy().into())).collect();
    let (process, mut space) = builder.fork.unzip();
    let record = TemplateRecord { process, inputs: builder.inputs, reads, ending };
    // Real time may have decided this ending. The cold start reports a loop, and an overdue run is discarded.
    if builder.has_spun || job_status().is_overdue() {
        return (record, None);
    }
    let bytes = serde_json::to_vec(&record).expect("it is plain data");
    (
        record,
        templates::store(
            request.key(),
            request.number,
            &bytes,
            space.as_mut().map(AddressSpace::executable),
            builder.memory,
        ),
    )
}

/// Returns a node with what is the same in all runs: its image and its mounts, but no copied files or shared volumes.
fn initial_setup(of_node: &NodeSetup, directory: &str) -> NodeSetup {
    let mut container =
        NodeContainer { working_directory: Some(directory.to_owned()), ..of_node.container.clone() };
    for mount in &mut container.mounts {
        if let MountSource::Shared(SharedMount { origin, subpath, .. }) = &mount.source {
            mount.source = match origin {
                VolumeOrigin::Machine(path) => MountSource::Machine(path.iter().chain(subpath).collect()),
                VolumeOrigin::Image(..) => MountSource::Volume,
                VolumeOrigin::Empty => MountSource::New,
            };
        }
    }
    NodeSetup {
        node: of_node.node,
        role: of_node.role,
        lifecycle: NodeLifecycle::default(),
        launch: None,
        preparation: None,
        preparation_after_loss: None,
        audit: None,
        files: Vec::new(),
        disk: DiskSetup { may_be_damaged: false, ..of_node.disk },
        container,
        is_driven: false,
    }
}

impl TemplateBuilder {
    fn load(&mut self, node: &Kernel, request: &TemplateRequest) -> BuildResult<()> {
        let kernel = &mut *self.kernel;
        kernel.starts = None;
        kernel.random = Random::from_seed(request.entropy());
        kernel.caller.clock().wall_offset = WALL_CLOCK;
        kernel.supervisor.is_running = true;
        kernel.format();
        kernel.files.inode_offset = INODE_OFFSET;
        kernel.files.install_cached(
            &format!("{HOOK_DIRECTORY}/{}", request.plan.hook_name),
            request.plan.hook.clone().into(),
        );
        kernel.mount(false);
        let main = ProgramMain::Executable(request.interpreter.clone());
        kernel.start_executable(Rc::new(Launch { main, arguments: Vec::new(), environment: Vec::new() }));
        kernel.files.show_system_paths();
        kernel
            .with_files(|call| call.enter_container())
            .or(Err("the working directory is not an initial one"))?;
        for (is_null, access) in request.null_streams.iter().zip([O_RDONLY, O_WRONLY, O_WRONLY]) {
            let kind = if *is_null { ObjectKind::Null } else { ObjectKind::Console(ConsoleKind::Output) };
            kernel
                .objects
                .open(&mut kernel.caller, kind, access)
                .expect("a new program has free descriptors");
        }
        // The allowed calls show only the credentials and the limits, which are part of the request.
        kernel.caller.process.attributes = node.caller.process.attributes.fork(TEMPLATE_ID);
        kernel.caller.process.signals.restore_actions(&request.actions);
        let [arguments, variables] = [request.arguments.clone(), request.plan.variables.clone()]
            .map(|all| all.into_iter().map(String::into_bytes).collect());
        let start = ProgramStart { path: request.interpreter.clone().into(), arguments, variables };
        // A call that has begun takes no more time.
        kernel.caller.call.begin();
        kernel.execute(MAIN, AT_FDCWD, 0, start).or(Err("the interpreter is a file of the node"))?;
        Ok(())
    }

    fn run(&mut self) -> BuildResult<std::convert::Infallible> {
        let mut result = 0;
        for _ in 0..MOST_CALLS {
            let kernel = &mut *self.kernel;
            // Each reading of the clock has to be a call.
            kernel.caller.clock().free_readings = 0;
            kernel.caller.clock().budget = CALLS_PER_TURN;
            let call = kernel.prepare_return(MAIN, result).unwrap_or_else(|| {
                let process = &mut *kernel.caller.process;
                process.space.resume(MAIN, result, &mut kernel.random, &process.mappings)
            });
            kernel.caller.call = CallState::default();
            self.has_spun = call.number == pseudo::SPIN;
            result = self.serve(&call)?;
        }
        Err("too many calls".to_owned())
    }

    /// Carries out a call whose only effect is on the process, and whose result is the same in all runs or is checked.
    #[expect(non_upper_case_globals, reason = "libc names the system calls so")]
    fn serve(&mut self, call: &SystemCall) -> BuildResult<i64> {
        let [first, second, third, fourth, ..] = call.arguments;
        let (fd, caller) = (first as i32, &mut self.kernel.caller);
        let is_own = fd > STDERR_FILENO;
        let writes = |flags: usize| flags as i32 & (O_ACCMODE | O_CREAT | O_TRUNC) != 0;
        let refusal = || format!("an import calls `{}`", call_name(call.number));
        match call.number {
            SYS_brk | SYS_mmap | SYS_munmap | SYS_mremap | SYS_mprotect | SYS_madvise | SYS_futex
            | SYS_arch_prctl => {}
            SYS_set_tid_address
            | SYS_set_robust_list
            | SYS_rseq
            | SYS_gettid
            | SYS_sched_getaffinity
            | pseudo::HELD => {}
            SYS_rt_sigaction | SYS_rt_sigprocmask | SYS_rt_sigreturn | SYS_getuid | SYS_geteuid
            | SYS_getgid | SYS_getegid => {}
            SYS_sigaltstack | SYS_getrlimit | SYS_uname | SYS_sysinfo | SYS_clock_getres | SYS_getcwd
            | SYS_fstat | SYS_lseek => {}
            // Libraries probe for features with descriptors that they close again.
            SYS_dup | SYS_epoll_create1 | SYS_socket => {}
            SYS_poll if second == 0 => {}
            SYS_bind if caller.get::<[u16; 2]>(second).is_ok_and(|head| head == [AF_INET6 as u16, 0]) => {}
            SYS_read | SYS_readv | SYS_pread64
                if caller.object_id(fd).is_ok_and(|id| self.kernel.files.inode_of_object(id).is_some()) => {}
            SYS_close if is_own => {}
            SYS_fcntl
                if matches!(second as i32, F_GETFD | F_GETFL) || (is_own && second as i32 == F_SETFD) => {}
            SYS_ioctl
                if matches!(second as u64, TCGETS | TCGETS2 | TIOCGWINSZ)
                    || (is_own && second as u64 == FIOCLEX) => {}
            SYS_prlimit64 if first == 0 && third == 0 => {}
            SYS_prctl if fd == PR_CAPBSET_READ => {}
            // The hook decides whether the code that asks may keep the value.
            SYS_clock_gettime | SYS_gettimeofday | SYS_time | SYS_getpid | SYS_getrandom => {
                if !caller.process.signals.has_default_action(HOOK_SIGNAL) {
                    caller.process.signal_caller(HOOK_SIGNAL, &mut self.kernel.objects);
                }
            }
            // An interpreter may count its threads after a fork, and can do without this file.
            SYS_open | SYS_openat
                if std::mem::take(&mut self.has_just_forked)
                    && caller
                        .string(if call.number == SYS_open { first } else { second })
                        .is_ok_and(|path| path == b"/proc/self/stat") =>
            {
                return Ok((-ENOENT).into());
            }
            SYS_open if !writes(second) => self.look_up(AT_FDCWD, first, 0)?,
            SYS_openat if !writes(third) => self.look_up(fd, second, 0)?,
            SYS_open | SYS_mkdir | SYS_openat => {
                let path = self.path(if call.number == SYS_openat { second } else { first })?;
                return if path.contains(self.cache_directory) {
                    Ok((-EACCES).into())
                } else {
                    Err(format!("an import writes {path}"))
                };
            }
            SYS_access if caller.string(first).is_ok_and(|path| path == HOOK_DIRECTORY.as_bytes()) => {
                self.expects_fork = true
            }
            SYS_stat | SYS_access => self.look_up(AT_FDCWD, first, 0)?,
            SYS_lstat | SYS_readlink => self.look_up(AT_FDCWD, first, AT_SYMLINK_NOFOLLOW)?,
            SYS_readlinkat => self.look_up(fd, second, AT_SYMLINK_NOFOLLOW)?,
            SYS_newfstatat => self.look_up(fd, second, fourth as i32 & AT_SYMLINK_NOFOLLOW)?,
            SYS_statx => self.look_up(fd, second, third as i32 & AT_SYMLINK_NOFOLLOW)?,
            // glibc tries the socket of a cache before it reads `/etc/passwd`. One that exists ends the build.
            SYS_connect if caller.get::<u16>(second).is_ok_and(|family| family == AF_UNIX as u16) => {
                let path = second + std::mem::offset_of!(sockaddr_un, sun_path);
                self.path(path)?.starts_with('/').then_some(()).ok_or_else(refusal)?;
                self.look_up(AT_FDCWD, path, 0)?;
            }
            SYS_getdents64 => self.list(fd).ok_or_else(refusal)?,
            SYS_fork if self.expects_fork => return self.fork(0),
            SYS_clone if self.expects_fork && fd == CLONE_CHILD_SETTID | CLONE_CHILD_CLEARTID | SIGCHLD => {
                return self.fork(fourth);
            }
            // This is the hook's last word, or what a library prints.
            SYS_write => {
                return Err(String::from_utf8_lossy(caller.bytes(second, third).unwrap_or_default())
                    .trim()
                    .into());
            }
            _ => return Err(refusal()),
        }
        match self.kernel.dispatch_with_signals(MAIN, call) {
            Ok(value) => Ok(value),
            Err(Errno(number)) => Ok((-number).into()),
            Err(_) => Err(refusal()),
        }
    }

    fn path(&mut self, address: usize) -> BuildResult<String> {
        let path = self.kernel.caller.string(address).ok().and_then(|path| String::from_utf8(path).ok());
        path.ok_or_else(|| "a path is not UTF-8".to_owned())
    }

    fn look_up(&mut self, fd: i32, path: usize, flags: i32) -> BuildResult<()> {
        match self.path(path)? {
            path if path.is_empty() || path.starts_with(HOOK_DIRECTORY) || OWN_IN_PROC.contains(&&*path) => {
                Ok(())
            }
            path if fd == AT_FDCWD || path.starts_with('/') => self.depend_on(path, flags),
            path => Err(format!("an import looks for {path} in an open directory")),
        }
    }

    fn depend_on(&mut self, path: String, flags: i32) -> BuildResult<()> {
        if !self.looked_up.insert((path.clone(), flags)) {
            return Ok(());
        }
        let identity = self.kernel.with_files(|call| call.identify(&path, flags));
        let is_missing = identity == PathIdentity::Missing;
        let describes_run =
            path.starts_with("/proc") && !CONSTANT_IN_PROC.iter().any(|own| path.starts_with(own));
        if identity == PathIdentity::Variable || (describes_run && !is_missing) {
            return Err(format!("an import reads {path}"));
        }
        // Bytecode only stands for its source, and the node may have compiled that itself.
        if !path.contains(self.cache_directory) {
            self.recent.lookups.push((path, flags, identity));
        }
        Ok(())
    }

    fn list(&mut self, fd: i32) -> Option<()> {
        let kernel = &mut *self.kernel;
        let path = kernel.files.path_of(kernel.files.inode_of_object(kernel.caller.object_id(fd).ok()?)?);
        if path != HOOK_DIRECTORY && self.looked_up.insert((path.clone(), O_DIRECTORY)) {
            let names = kernel.with_files(|call| call.names_at(&path))?;
            self.recent
                .listings
                .push((path, Vec::from_iter(names.into_iter().map(|(name, _)| name)).join("/")));
        }
        Some(())
    }

    /// Keeps a copy of the process in place of the former one, and lets the process continue as its parent.
    fn fork(&mut self, id_word: usize) -> BuildResult<i64> {
        self.expects_fork = false;
        self.has_just_forked = true;
        if self.kernel.caller.open_descriptors().any(|(fd, _)| fd > STDERR_FILENO) {
            return Err("an import leaves a descriptor open".to_owned());
        }
        let mappings = self.kernel.save_mappings().ok_or("an import maps shared memory")?;
        mappings.files.iter().try_for_each(|path| self.depend_on(path.clone(), 0))?;
        let process = &mut *self.kernel.caller.process;
        let mut space = process.space.fork(MAIN, false).expect("an executable can be forked");
        process.mappings.fork(&mut space).or(Err("memory cannot be wiped"))?;
        let saved = SavedProcess {
            space: space.executable().save(MAIN),
            mappings,
            actions: process.signals.save_actions(),
            mask: process.threads.get(MAIN).mask,
            signal_stack: process.signals.save_stack(TEMPLATE_ID),
            strings: process.attributes.strings,
            id_word,
        };
        self.fork = Some((saved, space));
        self.memory = process.mappings.allocated_bytes();
        self.inputs.lookups.append(&mut self.recent.lookups);
        self.inputs.listings.append(&mut self.recent.listings);
        Ok((TEMPLATE_ID + 1).into())
    }
}
