//! Compiles modules to bytecode outside the run, with the interpreter of the program that imports them.
//!
//! That interpreter may belong to a container image, so it runs on a second kernel with the node's initial files. This
//! kernel belongs to no world: it has its own time, and its outputs reach no trace. So a run is the same whether a module
//! was compiled just now or by an earlier run.

use super::files::InodeId;
use super::settings::container::{FileOwner, NodeContainer, NodeUser};
use super::settings::{DiskSetup, ReadinessRules};
use super::{
    ClusterSettings, FailureTolerance, FileSettings, Kernel, NodeLifecycle, NodeSetup, ProgramRole,
    SharedVolumes, SupervisionRules,
};
use crate::platform::results::try_lasting_result;
use crate::platform::{Launch, ProgramMain, job_status, machine_files};
use seedfast_boundary::checksum::{xxh3_64, xxh3_64_with_seed};
use seedfast_boundary::{
    ClusterId, Incarnation, Input, Instant, NodeId, Now, Outbox, Output, PeerSet, Start, TimerId, WallTime,
};
use seedfast_languages::starts::BytecodeFormat;
use std::rc::Rc;
use std::time::Duration;

/// The variable with which a program compiles its modules itself.
pub(super) const OWN_BYTECODE: &str = "SEEDFAST_BYTECODE=0";
/// The file through which the script receives a source, and returns its bytecode.
const EXCHANGE_PATH: &str = "/seedfast-module";
/// Maximum number of turns for one module. It takes about five, unless the executable only has the name of an interpreter.
const MOST_TURNS: usize = 1_000;
/// The CPU time for which the compiler may run without a call. The result must not depend on the speed of the machine.
const SPIN_LIMIT: Duration = Duration::from_secs(600);

/// The compiler for one interpreter of a node.
pub(super) struct BytecodeCompiler {
    launch: Rc<Launch>,
    /// The hash of all that decides its results, beside the source.
    identity: u64,
    /// `None` as long as earlier runs have compiled all modules.
    running: Option<Box<CompilerKernel>>,
}

impl BytecodeCompiler {
    /// `code` identifies the contents of the executable and of its shared library.
    pub(super) fn new(format: &BytecodeFormat, path: String, code: &[u64], of_program: &[String]) -> Self {
        let needed = of_program
            .iter()
            .filter(|entry| format.needed_variables.iter().any(|name| entry.starts_with(name)));
        let own = [OWN_BYTECODE].iter().chain(format.compiler_variables).map(|entry| (*entry).to_owned());
        let environment = Vec::from_iter(needed.cloned().chain(own));
        let identity = xxh3_64(format!("{path} {code:?} {environment:?}").as_bytes());
        let arguments = [&[path.as_str()], format.compiler_arguments, &[EXCHANGE_PATH]].concat();
        let arguments = arguments.into_iter().map(str::to_owned).collect();
        let launch = Rc::new(Launch { main: ProgramMain::Executable(path), arguments, environment });
        BytecodeCompiler { launch, identity, running: None }
    }

    /// Returns the bytecode of a module, or nothing if the program has to compile it.
    pub(super) fn compile(
        &mut self,
        tag: &str,
        source: &[u8],
        node: &NodeSetup,
        cluster: &ClusterSettings,
    ) -> Vec<u8> {
        let request = [tag.as_bytes(), b"\n", source].concat();
        let key = xxh3_64_with_seed(&request, self.identity);
        let compile = || {
            let start = || Box::new(CompilerKernel::new(self.launch.clone(), node, cluster));
            let running = self.running.get_or_insert_with(start);
            let result = running.exchange(&request);
            // A script that cannot start is not tried again, but no module may spoil it for the next.
            self.running.take_if(|running| result.is_none() && running.has_started);
            result
        };
        try_lasting_result(key, || {
            machine_files::unrecorded(|| job_status().with_longer_spin_limit(SPIN_LIMIT, compile))
        })
        .unwrap_or_default()
    }
}

/// A kernel that runs the compiler's script.
struct CompilerKernel {
    kernel: Kernel,
    file: InodeId,
    has_started: bool,
    /// The time and the input of its next turn. `None` once the script has failed.
    next: Option<(u64, Input)>,
}

impl CompilerKernel {
    fn new(launch: Rc<Launch>, node: &NodeSetup, cluster: &ClusterSettings) -> Self {
        let setup = NodeSetup {
            node: 0,
            role: ProgramRole::Server,
            lifecycle: NodeLifecycle::default(),
            launch: Some(launch),
            preparation: None,
            preparation_after_loss: None,
            audit: None,
            files: Vec::new(),
            disk: DiskSetup { max_file_data: u64::MAX, ..node.disk },
            // Nodes share the results, so their users and directories must make no difference.
            container: NodeContainer {
                user: Some(NodeUser { ids: FileOwner::ROOT, groups: Vec::new(), home: "/".to_owned() }),
                working_directory: Some("/".to_owned()),
                ..node.container.clone()
            },
            is_driven: false,
        };
        let no_nodes = vec![PeerSet::default()];
        let settings = ClusterSettings {
            names: vec!["compiler".to_owned()],
            files: FileSettings {
                machine_paths: cluster.files.machine_paths.clone(),
                stated_paths: cluster.files.stated_paths.clone(),
                ..FileSettings::default()
            },
            supervision: SupervisionRules {
                readiness: ReadinessRules {
                    awaited: no_nodes.clone(),
                    awaited_starts: no_nodes,
                    ..Default::default()
                },
                // A module that crashes the compiler must end only its child.
                tolerance: FailureTolerance { allows_panics: true, ..FailureTolerance::default() },
                ..SupervisionRules::default()
            },
            ..ClusterSettings::default()
        };
        let mut kernel =
            Kernel::new(setup, settings.into(), Rc::default(), None).with_volumes(&SharedVolumes::default());
        kernel.format();
        let file = kernel.with_files(|call| call.files.add_exchange_file(EXCHANGE_PATH));
        let start = Start {
            incarnation: Incarnation(1),
            entropy: [1; 32],
            cluster: ClusterId(0),
            node: NodeId(0),
            devices: Vec::new(),
            queue_depth: 0,
            frame_limit: 0,
        };
        CompilerKernel { kernel, file, has_started: false, next: Some((0, Input::Start(start))) }
    }

    /// Returns `None` if the script has failed, and no bytes if it has rejected the module.
    fn exchange(&mut self, request: &[u8]) -> Option<Vec<u8>> {
        let CompilerKernel { kernel, file, has_started, next } = self;
        kernel.files.replace_contents(*file, request);
        for _ in 0..MOST_TURNS {
            let (at, input) = next.take()?;
            let mut out = Outbox::new(true);
            kernel.turn(
                Now { monotonic: Instant::from_nanos(at), wall: WallTime(at as i64) },
                input,
                &mut out,
            );
            let timer = kernel.turn.timer.filter(|_| kernel.supervisor.is_running);
            *next = timer.map(|at| (at, Input::Timer { id: TimerId(0) }));
            for output in out.outputs() {
                match output {
                    Output::Observe { bytes, .. } if bytes[..] == *b"started" => *has_started = true,
                    Output::Observe { bytes, .. } if bytes[..] == *b"rejected" => return Some(Vec::new()),
                    Output::Observe { bytes, .. } if bytes[..] == *b"compiled" => {
                        return kernel.with_files(|call| call.read_start(*file, u64::MAX)).ok();
                    }
                    _ => {}
                }
            }
        }
        *next = None;
        None
    }
}
