//! Timers: those that are read through a descriptor, and those that send a signal.

use super::{AnyClock, Countdown, DeadlineFlags, NANO, SECOND, check_waitable, is_processor_clock};
use crate::kernel::CallStop::Errno;
use crate::kernel::base::arguments::{Address, CallArgument, Fd, Signed, Unsigned, choices, flags};
use crate::kernel::base::{MICRO, ObjectId};
use crate::kernel::calls::calls;
use crate::kernel::descriptors::{ObjectKind, ObjectTable};
use crate::kernel::signals::SentSignal;
use crate::kernel::{CallResult, Caller, Kernel};
use libc::*;
use seedfast_sim::BTreeMap;

/// The key of the timer of `alarm`. Those of the other interval timers lie below it, and those of POSIX timers above.
const ALARM: i32 = -1;

choices! {
    enum TimerFileClock {
        modelled: [CLOCK_REALTIME, CLOCK_MONOTONIC, CLOCK_BOOTTIME],
        refused: [CLOCK_REALTIME_ALARM, CLOCK_BOOTTIME_ALARM],
        otherwise: EINVAL,
    }
    enum IntervalTimer { modelled: [ITIMER_REAL, ITIMER_VIRTUAL, ITIMER_PROF], otherwise: EINVAL }
    enum TimerNotice { modelled: [SIGEV_SIGNAL, SIGEV_NONE, SIGEV_THREAD_ID], refused: [SIGEV_THREAD], otherwise: EINVAL }
}

flags! {
    struct TimerFileFlags { modelled: [TFD_NONBLOCK, TFD_CLOEXEC], otherwise: EINVAL }
    struct TimerFileSetting { modelled: [TFD_TIMER_ABSTIME, TFD_TIMER_CANCEL_ON_SET], otherwise: EINVAL }
}

calls! { |kernel, _|
    SYS_timerfd_create(clock: TimerFileClock, flags: TimerFileFlags) =>
        kernel.objects.open(&mut kernel.caller, ObjectKind::Timer(Countdown { clock: clock as i32, ..Countdown::default() }), flags.bits());
    SYS_timerfd_settime(fd: Fd, flags: TimerFileSetting, new: Address, old: Address) =>
        kernel.objects.set_timer_file(&mut kernel.caller, fd, flags, new, old);
    SYS_timerfd_gettime(fd: Fd, to: Address) => {
        let countdown = *kernel.objects.timer_file(kernel.caller.object_id(fd)?)?;
        kernel.caller.put_countdown(to, NANO, countdown)
    };
    SYS_alarm(seconds: Unsigned) => Ok(kernel.caller.set_alarm(seconds.into()) as i64);
    /// A timer of CPU time follows the clock that `clock_gettime` describes.
    SYS_setitimer(which: IntervalTimer, new: Address, old: Address) => {
        let clock = if which == IntervalTimer::ITIMER_REAL { CLOCK_MONOTONIC } else { CLOCK_PROCESS_CPUTIME_ID };
        let new = if new == 0 { Countdown::default() } else { kernel.caller.get_countdown(new, MICRO, clock, false)? };
        let former = kernel.caller.process.timers.interval(which).replace(new);
        if old == 0 { Ok(0) } else { kernel.caller.put_countdown(old, MICRO, former) }
    };
    SYS_getitimer(which: IntervalTimer, to: Address) => {
        let countdown = kernel.caller.process.timers.interval(which).countdown;
        kernel.caller.put_countdown(to, MICRO, countdown)
    };
    /// A timer of CPU time follows the clock that `clock_gettime` describes.
    SYS_timer_create(clock: AnyClock, event: Address, to: Address) with [TimerNotice] => kernel.caller.create_timer(clock, event, to);
    SYS_timer_settime(id: Signed, flags: DeadlineFlags, new: Address, old: Address) => {
        let clock = kernel.caller.process.timers.get(id)?.countdown.clock;
        let new = kernel.caller.get_countdown(new, NANO, clock, flags.has(TIMER_ABSTIME))?;
        let former = kernel.caller.process.timers.get(id)?.replace(new);
        kernel.expire_timers()?;
        if old == 0 { Ok(0) } else { kernel.caller.put_countdown(old, NANO, former) }
    };
    SYS_timer_gettime(id: Signed, to: Address) => {
        let countdown = kernel.caller.process.timers.get(id)?.countdown;
        kernel.caller.put_countdown(to, NANO, countdown)
    };
    SYS_timer_getoverrun(id: Signed) => Ok(kernel.caller.process.timers.get(id)?.overruns.into());
    SYS_timer_delete(id: Signed) => {
        kernel.caller.process.timers.get(id)?;
        kernel.caller.process.timers.by_id.remove(&id);
        Ok(0)
    };
}

#[derive(Default)]
struct SignalTimer {
    countdown: Countdown,
    signal: Option<SentSignal>,
    /// Number of expiries beyond the first that its last signal stands for.
    overruns: i32,
}

impl SignalTimer {
    fn replace(&mut self, new: Countdown) -> Countdown {
        let period = if new.due.is_some() { new.period } else { 0 };
        self.overruns = 0;
        std::mem::replace(&mut self.countdown, Countdown { period, ..new })
    }
}

/// The timers of a program that send signals.
#[derive(Default)]
pub(in crate::kernel) struct SignalTimers {
    by_id: BTreeMap<i32, SignalTimer>,
    next_id: i32,
}

impl SignalTimers {
    /// Deletes the POSIX timers, as `execve` does.
    pub(in crate::kernel) fn keep_only_interval_timers(&mut self) {
        self.by_id.retain(|id, _| *id <= ALARM);
    }

    /// Whether a timer has expired by these readings of the monotonic clock and of the processor time.
    pub(in crate::kernel) fn has_expired(&self, now: u64, used: u64) -> bool {
        let mut countdowns = self.by_id.values().map(|timer| &timer.countdown);
        countdowns.any(|countdown| {
            countdown.has_expired(if is_processor_clock(countdown.clock) { used } else { now })
        })
    }

    #[inline]
    pub(in crate::kernel) fn deadline(&self, caller: &Caller) -> Option<u64> {
        self.by_id.values().filter_map(|timer| timer.countdown.deadline(caller)).min()
    }

    fn interval(&mut self, which: IntervalTimer) -> &mut SignalTimer {
        let number = match which {
            IntervalTimer::ITIMER_REAL => SIGALRM,
            IntervalTimer::ITIMER_VIRTUAL => SIGVTALRM,
            IntervalTimer::ITIMER_PROF => SIGPROF,
        };
        let signal = Some(SentSignal { number, code: SI_KERNEL, ..SentSignal::default() });
        self.by_id.entry(ALARM - which as i32).or_insert(SignalTimer { signal, ..SignalTimer::default() })
    }

    fn get(&mut self, id: i32) -> CallResult<&mut SignalTimer> {
        self.by_id.get_mut(&id).filter(|_| id > ALARM).ok_or(Errno(EINVAL))
    }
}

impl ObjectTable {
    fn timer_file(&mut self, id: ObjectId) -> CallResult<&mut Countdown> {
        match &mut self.get(id)?.kind {
            ObjectKind::Timer(countdown) => Ok(countdown),
            _ => Err(Errno(EINVAL)),
        }
    }

    fn set_timer_file(
        &mut self,
        caller: &mut Caller,
        fd: i32,
        flags: TimerFileSetting,
        new: usize,
        old: usize,
    ) -> CallResult {
        let id = caller.object_id(fd)?;
        let former = *self.timer_file(id)?;
        let new = caller.get_countdown(new, NANO, former.clock, flags.has(TFD_TIMER_ABSTIME))?;
        *self.timer_file(id)? = Countdown { cancels_on_step: flags.has(TFD_TIMER_CANCEL_ON_SET), ..new };
        self.edge(id);
        if old == 0 { Ok(0) } else { caller.put_countdown(old, NANO, former) }
    }

    /// Fills `scratch` with the number of expiries.
    pub(in crate::kernel) fn read_timer(
        &mut self,
        caller: &mut Caller,
        id: ObjectId,
        most: usize,
    ) -> CallResult<()> {
        if most < size_of::<u64>() {
            return Err(Errno(EINVAL));
        }
        let (now, countdown) = (caller.now(), self.timer_file(id)?);
        if !countdown.has_expired(now) {
            return Err(Errno(EAGAIN));
        }
        let (count, is_cancelled) = (countdown.consume(now), std::mem::take(&mut countdown.is_cancelled));
        // The next expiry is a new event for edge-triggered watches.
        self.edge(id);
        caller.scratch.extend(count.to_ne_bytes());
        if is_cancelled { Err(Errno(ECANCELED)) } else { Ok(()) }
    }
}

impl Caller {
    /// Returns the seconds that were left, rounded, but not to zero.
    fn set_alarm(&mut self, seconds: u64) -> u64 {
        let now = self.now();
        let new = Countdown { due: (seconds > 0).then_some(now + seconds * SECOND), ..Countdown::default() };
        let left = self.process.timers.interval(IntervalTimer::ITIMER_REAL).replace(new).left(now);
        (left.saturating_add(SECOND / 2) / SECOND).max(u64::from(left > 0))
    }

    fn create_timer(&mut self, clock: i32, event: usize, to: usize) -> CallResult {
        if !is_processor_clock(clock) {
            check_waitable(clock)?;
        }
        let id = self.process.timers.next_id;
        let mut signal = SentSignal {
            number: SIGALRM,
            code: SI_TIMER,
            origin: [id, 0],
            value: id as usize,
            thread_id: None,
        };
        let mut notice = TimerNotice::SIGEV_SIGNAL;
        let mut thread_id = 0;
        if event != 0 {
            let event: sigevent = self.get(event)?;
            signal.value = event.sigev_value.sival_ptr.addr();
            signal.number = event.sigev_signo;
            notice = TimerNotice::decode(event.sigev_notify as usize)?;
            thread_id = event.sigev_notify_thread_id;
        }
        let signal = match notice {
            TimerNotice::SIGEV_NONE => None,
            _ if !(1..=SIGRTMAX()).contains(&signal.number) => return Err(Errno(EINVAL)),
            TimerNotice::SIGEV_SIGNAL => Some(signal),
            TimerNotice::SIGEV_THREAD_ID => {
                self.process.threads.by_id(thread_id).or(Err(Errno(EINVAL)))?;
                Some(SentSignal { thread_id: Some(thread_id), ..signal })
            }
        };
        self.put_value(to, id)?;
        let countdown = Countdown { clock, ..Countdown::default() };
        self.process.timers.by_id.insert(id, SignalTimer { countdown, signal, overruns: 0 });
        self.process.timers.next_id += 1;
        Ok(0)
    }
}

impl Kernel {
    /// Sends the signals of the timers that have expired, which may end the program.
    #[inline]
    pub(in crate::kernel) fn expire_timers(&mut self) -> CallResult<()> {
        if self.caller.process.timers.by_id.is_empty() { Ok(()) } else { self.signal_expired_timers() }
    }

    fn signal_expired_timers(&mut self) -> CallResult<()> {
        let now = self.caller.now();
        let used = self.caller.process.attributes.processor_time;
        let reading =
            |timer: &SignalTimer| if is_processor_clock(timer.countdown.clock) { used } else { now };
        while let Some((id, timer)) = self
            .caller
            .process
            .timers
            .by_id
            .iter_mut()
            .find(|(_, timer)| timer.countdown.has_expired(reading(timer)))
        {
            let count = i32::try_from(timer.countdown.consume(reading(timer))).unwrap_or(i32::MAX);
            // Threads share one clock, so the work of another would set off the watchdog of a thread that waits.
            if timer.countdown.clock == CLOCK_THREAD_CPUTIME_ID && !self.caller.process.threads.is_alone() {
                continue;
            }
            if let Some(pending) = self.caller.process.signals.pending_of_timer(*id) {
                timer.overruns = timer.overruns.saturating_add(count);
                pending.origin[1] = timer.overruns;
            } else if let Some(mut signal) = timer.signal {
                timer.overruns = if *id <= ALARM { 0 } else { count - 1 };
                signal.origin[1] = timer.overruns;
                self.caller.process.post_signal(signal, &mut self.objects);
                self.apply_default_actions()?;
            }
        }
        Ok(())
    }

    /// Moves the timers that were set to a reading of the wall clock, which has stepped.
    pub(in crate::kernel) fn follow_clock_step(&mut self, step: i64) {
        let parked = self.program.processes.parked.iter_mut().map(|other| &mut other.timers);
        for timers in parked.chain([&mut self.caller.process.timers]) {
            timers.by_id.values_mut().for_each(|timer| timer.countdown.follow_step(step));
        }
        for id in self.objects.active.clone() {
            if let Ok(countdown) = self.objects.timer_file(id) {
                countdown.follow_step(step);
            }
        }
    }
}
