//! The calls that replace the program of a process. Sources: `execve(2)`, `arch_prctl(2)`.

use crate::kernel::CallStop::{self, Errno, Refused};
use crate::kernel::ProgramStart;
use crate::kernel::base::arguments::{Address, Fd, Signed, choices, flags};
use crate::kernel::calls::calls;
use crate::kernel::files::InodeId;
use crate::kernel::memory::loader::OpenProgram;
use crate::kernel::threads::ThreadState;
use crate::kernel::{CallResult, CallState, Kernel, SystemCall, pseudo};
use crate::platform::{ElfProgram, ExecutableFormat, Launch, ProgramMain, USER_END};
use libc::*;
use std::rc::Rc;

/// Maximum number of scripts of which each is the interpreter of the former.
const MOST_SCRIPTS: usize = 4;
/// Maximum length of the arguments, and of the variables, with their pointers.
const LONGEST_STRINGS: usize = 2 << 20;
/// The time that loading a program takes, in nanoseconds.
const EXECUTION_TIME: u64 = 2_000_000;
/// The status with which a shell reports a program that it cannot start.
const CANNOT_EXECUTE: i32 = 127;
const UNLOADABLE: CallStop = Refused("an executable with a layout");
const ARCH_SET_GS: i32 = 0x1001;
const ARCH_SET_FS: i32 = 0x1002;
const ARCH_GET_FS: i32 = 0x1003;
const ARCH_GET_GS: i32 = 0x1004;

flags! {
    struct ExecutionFlags { modelled: [AT_EMPTY_PATH, AT_SYMLINK_NOFOLLOW], otherwise: EINVAL }
}

choices! {
    enum ArchitectureOption { modelled: [ARCH_SET_FS, ARCH_GET_FS], refused: [ARCH_SET_GS, ARCH_GET_GS], otherwise: EINVAL }
}

calls! { |kernel, thread|
    /// It runs ELF files for x86-64 and scripts with `#!`. No file grants capabilities.
    SYS_execve(path: Address, arguments: Address, variables: Address) =>
        kernel.execute_at(thread, (AT_FDCWD, path), [arguments, variables], 0);
    SYS_execveat(fd: Fd, path: Address, arguments: Address, variables: Address, flags: ExecutionFlags) =>
        kernel.execute_at(thread, (fd, path), [arguments, variables], flags.bits());
    SYS_arch_prctl(option: ArchitectureOption, word: Address) => {
        let registers = kernel.caller.process.space.registers(thread).ok_or(Refused("a change of a function's thread pointer"))?;
        let former = registers.tls;
        match option {
            ArchitectureOption::ARCH_SET_FS if word >= USER_END => return Err(Errno(EPERM)),
            ArchitectureOption::ARCH_SET_FS => registers.tls = word,
            ArchitectureOption::ARCH_GET_FS => kernel.caller.put_value(word, former)?,
        }
        Ok(0)
    };
    /// Addresses are never random, and no other execution domain is offered.
    SYS_personality(persona: Signed) =>
        if matches!(persona, -1 | 0 | ADDR_NO_RANDOMIZE) { Ok(ADDR_NO_RANDOMIZE.into()) } else { Err(Errno(EINVAL)) };
    pseudo::EXECUTE() => kernel.execute_launch(thread);
}

impl Kernel {
    /// Creates the first thread of an executable or a command. Loading it may wait for the disk, so that is its first call.
    pub(in crate::kernel) fn start_executable(&mut self, launch: Rc<Launch>) {
        self.caller.process.space.expect_executable(launch);
        self.caller.process.signals.restore_default(SIGPIPE);
        if !self.has_other_processes() {
            self.watch_program();
        }
        let main = self.create_image_thread(None).expect("the main thread can be created");
        self.caller.process.threads.set_state(
            main,
            ThreadState::Waiting(SystemCall::new(pseudo::EXECUTE, &[]), CallState::default()),
        );
        self.wake_thread(main);
    }

    fn execute_launch(&mut self, thread: usize) -> CallResult {
        let Launch { main: ProgramMain::Executable(path), arguments, environment } =
            self.caller.process.space.launch()
        else {
            return Err(Errno(ENOSYS));
        };
        let [arguments, variables] = [arguments, environment]
            .map(|strings| strings.iter().map(|string| string.clone().into_bytes()).collect());
        let (name, start) =
            (path.clone(), ProgramStart { path: path.clone().into_bytes(), arguments, variables });
        self.files.show_system_paths();
        match self
            .with_files(|call| call.enter_container())
            .and_then(|()| self.execute(thread, AT_FDCWD, 0, start))
        {
            Err(Errno(number)) => {
                self.notice(format_args!(
                    "cannot execute {name}: {}",
                    std::io::Error::from_raw_os_error(number)
                ));
                Err(self.end_process(super::ProcessEnd::Exited(CANNOT_EXECUTE)))
            }
            result => result,
        }
    }

    /// Reads an array of strings that ends with null.
    fn get_strings(&mut self, array: usize) -> CallResult<Vec<Vec<u8>>> {
        let (mut strings, mut length) = (Vec::new(), 0);
        while array != 0
            && let address @ 1.. = self.caller.get_word(array + strings.len() * size_of::<usize>())?
        {
            length += strings.push_mut(self.caller.string(address)?).len() + 1 + size_of::<usize>();
            if length > LONGEST_STRINGS {
                return Err(Errno(E2BIG));
            }
        }
        Ok(strings)
    }

    fn execute_at(
        &mut self,
        thread: usize,
        (fd, path): (i32, usize),
        arrays: [usize; 2],
        flags: i32,
    ) -> CallResult {
        let [arguments, variables] = arrays.map(|array| self.get_strings(array));
        let start =
            ProgramStart { path: self.caller.string(path)?, arguments: arguments?, variables: variables? };
        self.execute(thread, fd, flags, start)
    }

    /// Follows `#!` lines to an ELF file, and puts the interpreters before the arguments.
    fn find_program(
        &mut self,
        fd: i32,
        flags: i32,
        start: &mut ProgramStart,
    ) -> CallResult<(InodeId, ElfProgram)> {
        let mut found = self.with_files(|call| call.executable_file(fd, &start.path, flags))?;
        let mut path =
            if start.path.is_empty() { format!("/dev/fd/{fd}").into() } else { start.path.clone() };
        for _ in 0..=MOST_SCRIPTS {
            let words = match found {
                (inode, ExecutableFormat::Elf(program)) => return Ok((inode, program)),
                (_, ExecutableFormat::Script(words)) => words,
            };
            let script = std::mem::replace(&mut path, words[0].clone());
            start.arguments.splice(..start.arguments.len().min(1), words.into_iter().chain([script]));
            found = self.with_files(|call| call.executable_file(AT_FDCWD, &path, 0))?;
        }
        Err(Errno(ELOOP))
    }

    fn open_program<'a>(&mut self, inode: InodeId, headers: &'a ElfProgram) -> CallResult<OpenProgram<'a>> {
        let source = self.open_executable(inode).or(Err(UNLOADABLE))?;
        self.with_files(|call| call.note_executed(&source.pages));
        Ok((source, headers))
    }

    pub(in crate::kernel) fn execute(
        &mut self,
        thread: usize,
        fd: i32,
        flags: i32,
        mut start: ProgramStart,
    ) -> CallResult {
        self.files.show_system_paths();
        if let Some(driver) = &self.driver {
            driver.change_start(&mut start);
        }
        let (inode, program) = self.find_program(fd, flags, &mut start)?;
        let loader = match program
            .interpreter
            .as_ref()
            .map(|path| self.with_files(|call| call.executable_file(AT_FDCWD, path, 0)))
            .transpose()?
        {
            Some((inode, ExecutableFormat::Elf(loader))) => Some((inode, loader)),
            Some(_) => return Err(Errno(ELIBBAD)),
            None => None,
        };
        let delay = self.start_delay(inode);
        self.caller.take_time(EXECUTION_TIME + delay)?;
        // From here on, the call cannot return to the former program.
        self.abandon_all_mutexes();
        self.release_memory();
        let may_gain = !self.caller.process.attributes.has_no_new_privileges();
        self.caller.credentials_mut().execute(self.files.granted_ids(inode), may_gain);
        self.caller.process.mappings = Default::default();
        let text = |bytes: &Vec<u8>| String::from_utf8_lossy(bytes).into_owned();
        let launch = Launch {
            main: ProgramMain::Executable(text(&start.path)),
            arguments: start.arguments.iter().map(text).collect(),
            environment: start.variables.iter().map(text).collect(),
        };
        let cached = self.cached_start(thread, inode, &start);

        let process = &mut *self.caller.process;
        process.signals.keep_pending_of(process.threads.get(thread).id, process.attributes.ids.own);
        self.caller.process.threads =
            self.caller.process.threads.fork(thread, self.caller.process.attributes.ids.own);
        self.caller
            .process
            .threads
            .set_name(thread, start.path.rsplit(|byte| *byte == b'/').next().unwrap_or_default());
        self.caller.process.signals.forget_handlers();
        self.caller.process.timers.keep_only_interval_timers();
        if let Some(cached) = cached {
            self.continue_template(thread, Rc::new(launch), inode, cached).or(Err(UNLOADABLE))?;
        } else {
            self.caller.process.space.execute(Rc::new(launch), inode)?;
            let program = self.open_program(inode, &program)?;
            let loader =
                loader.as_ref().map(|(inode, loader)| self.open_program(*inode, loader)).transpose()?;
            let registers =
                self.caller.load_program(program, loader, &start, &mut self.random).or(Err(UNLOADABLE))?;
            *self.caller.process.space.executable().context(thread) = registers;
        }
        self.close_descriptors(true);
        if self.has_other_processes() {
            self.count_calls();
        }
        Ok(0)
    }
}
