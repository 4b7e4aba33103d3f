//! Races between threads, spin loops, and the switches that a shrunk schedule lists.

use super::*;
use seedfast_sim::{ProgramFault, SwitchTrigger, ThreadSwitch};
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::SeqCst};
use std::sync::{Condvar, Mutex};

fn together(first: impl Fn() + Send, second: impl Fn() + Send) {
    std::thread::scope(|scope| {
        scope.spawn(first);
        scope.spawn(second);
    });
}

fn admission<const IS_CORRECT: bool>() {
    let running = AtomicU32::new(0);
    let admit = || match IS_CORRECT {
        true => _ = running.compare_exchange(0, 1, SeqCst, SeqCst),
        false => _ = (running.load(SeqCst) == 0).then(|| running.fetch_add(1, SeqCst)),
    };
    together(admit, admit);
    assert_eq!(running.load(SeqCst), 1);
}
const ADMISSION_LINE: u32 = line!() - 5;

fn lock_order<const IS_CORRECT: bool>() {
    let locks = [Mutex::new(()), Mutex::new(())];
    let take = |first: usize| drop((locks[first].lock(), locks[1 - first].lock()));
    together(|| take(0), || take(usize::from(!IS_CORRECT)));
}

fn lost_update<const IS_CORRECT: bool>() {
    let balance = Mutex::new(0);
    let deposit = || {
        let read = *balance.lock().unwrap();
        let mut balance = balance.lock().unwrap();
        *balance = 1 + if IS_CORRECT { *balance } else { read };
    };
    together(deposit, deposit);
    assert_eq!(*balance.lock().unwrap(), 2);
}

fn lost_signal<const IS_CORRECT: bool>() {
    let (is_set, lock, signal) = (AtomicBool::new(false), Mutex::new(()), Condvar::new());
    let set = || {
        let _guard = IS_CORRECT.then(|| lock.lock());
        is_set.store(true, SeqCst);
        signal.notify_one();
    };
    together(|| drop(signal.wait_while(lock.lock().unwrap(), |()| !is_set.load(SeqCst))), set);
}

fn torn_message<const IS_CORRECT: bool>() {
    use std::io::{Read, Write};
    let ((mut reader, writer), mut bytes) = (std::io::pipe().unwrap(), [0; 4]);
    let send =
        || b"<>".chunks(1 + usize::from(IS_CORRECT)).for_each(|part| (&writer).write_all(part).unwrap());
    together(send, send);
    reader.read_exact(&mut bytes).unwrap();
    assert_eq!(&bytes, b"<><>");
}

fn preempted(main: fn()) -> Cluster {
    calm().with_preemption().clients("racer", 1, main)
}

fn first_failure(cluster: &Cluster, seeds: u64) -> Option<u64> {
    (0..seeds).find(|seed| run(cluster, *seed).broken.is_some())
}

#[test]
fn races_are_found_and_their_corrections_hold() {
    let races: [[fn(); 2]; 5] = [
        [admission::<false>, admission::<true>],
        [lock_order::<false>, lock_order::<true>],
        [lost_update::<false>, lost_update::<true>],
        [lost_signal::<false>, lost_signal::<true>],
        [torn_message::<false>, torn_message::<true>],
    ];
    for (index, [racy, correct]) in races.into_iter().enumerate() {
        assert!(first_failure(&preempted(racy), 1_000).is_some(), "race {index}");
        assert_eq!(first_failure(&preempted(correct), 50), None, "race {index}");
    }
}

/// A task hands work to a thread, and stores its waker only after it has found no result. Its locks were used often before.
fn late_waker<const SPAWNS: bool>() {
    #[inline(never)]
    fn swap(slot: &Mutex<bool>, value: bool) -> bool {
        std::mem::replace(&mut slot.lock().unwrap(), value)
    }
    let [result, waker, is_woken] = [false; 3].map(Mutex::new);
    let finish = || {
        swap(&result, true);
        swap(&is_woken, swap(&waker, false));
    };
    let is_ready = std::thread::scope(|scope| {
        let (jobs, queue) = std::sync::mpsc::channel();
        scope.spawn(move || queue.iter().for_each(|()| finish()));
        (0..5_000).for_each(|_| _ = swap(&result, false));
        sleep(50);
        if SPAWNS {
            scope.spawn(finish);
        } else {
            jobs.send(()).unwrap();
        }
        swap(&result, false) || swap(&waker, true)
    });
    assert!(is_ready || swap(&is_woken, false));
}

#[test]
fn a_race_with_a_thread_that_was_just_spawned_or_woken_is_found() {
    for main in [late_waker::<true>, late_waker::<false>] {
        assert!(first_failure(&preempted(main), 1_000).is_some());
    }
}

#[test]
fn preemption_is_a_family_that_is_on_by_default() {
    let preempts = |cluster: Cluster| {
        let cluster = cluster.clients("idle", 1, || ());
        (0..20).any(|seed| cluster.plan(seed).workload[&"preempt-percent".into()] > 0)
    };
    let clusters = [Cluster::new(), Cluster::new().without_preemption(), calm(), calm().with_preemption()];
    assert_eq!(clusters.map(preempts), [true, false, false, true]);
    let cluster = preempted(admission::<false>);
    let seed = first_failure(&cluster, 1_000).unwrap();
    let mut released = cluster.plan(seed);
    released.workload.remove(&"preempt-percent".into());
    released.workload.remove(&"preempt-reach".into());
    assert_eq!(execute(&cluster, seed, &released).broken, None);
}

#[test]
fn listed_switches_give_the_run_of_the_drawn_ones_in_another_job() {
    fn main() {
        let order = Mutex::new(0u64);
        let work = |digit| {
            for _ in 0..6_000 {
                let mut order = order.lock().unwrap();
                *order = order.wrapping_mul(3) ^ digit;
            }
        };
        together(|| work(1), || work(2));
        println!("{order:?}");
    }
    let (drawing, other) = (preempted(main), preempted(main));
    for seed in 0..2 {
        let mut plan = drawing.plan(seed);
        plan.workload.insert("preempt-percent".into(), 100);
        plan.workload.insert("preempt-reach".into(), 1 + seed);
        let listed = drawing.executor().unwrap().list_drawn_faults(seed, &plan).unwrap().unwrap();
        assert_eq!(listed.workload[&"preempt-percent".into()], 0);
        assert!(listed.schedule.faults.len() > plan.schedule.faults.len());
        assert_eq!(execute(&other, seed, &listed).hash, execute(&drawing, seed, &plan).hash);
    }
}

#[test]
fn listed_switches_give_the_same_run_while_threads_take_turns() {
    fn main() {
        let (count, changed) = (Mutex::new(0), Condvar::new());
        let work = |parity| {
            for _ in 0..20 {
                let mut count =
                    changed.wait_while(count.lock().unwrap(), |count| *count % 2 != parity).unwrap();
                *count += 1;
                drop(count);
                changed.notify_one();
            }
        };
        std::thread::scope(|scope| {
            scope.spawn(|| work(1));
            work(0);
        });
        println!("{:?}", std::time::Instant::now());
    }
    let cluster = preempted(main);
    for seed in 0..100 {
        let mut plan = cluster.plan(seed);
        plan.workload.insert("preempt-percent".into(), 100);
        plan.workload.insert("preempt-reach".into(), 2);
        let listed = cluster.executor().unwrap().list_drawn_faults(seed, &plan).unwrap().unwrap();
        assert_eq!(execute(&cluster, seed, &listed).hash, execute(&cluster, seed, &plan).hash, "{seed}");
    }
}

#[test]
fn a_thread_is_preempted_at_its_sites_only_while_another_could_run() {
    fn main<const PARKS: bool>() {
        std::thread::spawn(|| if PARKS { std::thread::park() } else { sleep(60_000) });
        sleep(10);
        let count = AtomicU32::new(0);
        (0..1_000).for_each(|_| _ = count.fetch_add(1, SeqCst));
    }
    let late_switches = |main: fn()| {
        let cluster = preempted(main);
        let switches = (0..20).flat_map(|seed| {
            let mut plan = cluster.plan(seed);
            plan.workload.insert("preempt-percent".into(), 100);
            let listed = cluster.executor().unwrap().list_drawn_faults(seed, &plan).unwrap();
            listed.map(|plan| plan.schedule.faults).unwrap_or_default()
        });
        // Only the loop passes a point so often.
        let is_late = |timed: &Timed| matches!(timed.fault.program(), Some(ProgramFault::Preemption { switch, .. }) if switch.trigger.pass > 50);
        switches.filter(is_late).count()
    };
    assert!(late_switches(main::<false>) > 0);
    assert_eq!(late_switches(main::<true>), 0);
}

#[test]
fn shrinking_leaves_one_switch_with_its_thread_and_line() {
    let cluster = Box::leak(Box::new(preempted(admission::<false>)));
    let (seed, directory) =
        (first_failure(cluster, 1_000).unwrap().to_string(), tempfile::tempdir().unwrap());
    let bundle = directory.path().join("small.repro");
    let (_, text) = command_line(cluster, &["shrink", "cluster", &seed, "--out", bundle.to_str().unwrap()]);
    let line =
        text.lines().find(|line| line.contains("preempt thread 100")).unwrap_or_else(|| panic!("{text}"));
    assert!(text.contains("and 1 fault.") && line.contains(&format!("races.rs:{ADMISSION_LINE}")), "{text}");
    assert_eq!(command_line(cluster, &["replay", bundle.to_str().unwrap()]).0, 1);
}

#[test]
fn a_switch_of_another_build_is_drawn_anew_and_a_malformed_one_is_refused() {
    let cluster = calm().clients("racer", 1, admission::<false>);
    let command = |text: &str| Fault::Control { target: NODE_0, command: text.into() };
    let trigger = SwitchTrigger { node: 0, start: 1, point: 4_000_000_000, depth: 0, pass: 1 };
    let switch = ThreadSwitch { trigger, is_after: true, hold: 1, build: 0 };
    let stale = [(0, ProgramFault::Preemption { switch, remark: String::new() }.timed(0, 0).fault)];
    assert!((0..1_000).any(|seed| run_with(&cluster, seed, &stale).broken.is_some()));
    let mut plan = cluster.plan(0);
    plan.schedule.faults.push(Timed { at: 0, fault: command("preempt soon") });
    assert!(cluster.scene(&plan, 0).err().unwrap().contains("is not a thread switch"));
}

#[test]
fn spin_loops_end_after_the_same_number_of_rounds_in_every_job() {
    fn main() {
        let lock = Mutex::new(());
        for relax in [&std::hint::spin_loop as &(dyn Fn() + Sync), &|| drop(lock.lock())] {
            let (is_set, began) = (AtomicBool::new(false), std::time::Instant::now());
            let wait =
                || println!("{}", (0u64..).take_while(|_| !is_set.load(SeqCst)).inspect(|_| relax()).count());
            together(wait, || _ = (sleep(2), is_set.store(true, SeqCst)));
            assert_eq!(began.elapsed().as_millis(), 2);
        }
    }
    assert_eq!(alone(main).printed(), alone(main).printed());
}

/// A worker takes a message from a queue and puts it back until the other takes it, as those of fjall do.
fn requeue<const READS_CLOCK: bool, const BLOCKS: bool>() {
    let (queue, references, began) = (Mutex::new(true), AtomicU32::new(0), std::time::Instant::now());
    // Each seed has another ratio between the sites.
    let passes = 8 + std::hash::BuildHasher::hash_one(&std::hash::RandomState::new(), ()) % 24;
    let pass_on = || {
        while let Ok(has_message) = queue.lock()
            && *has_message
        {
            // The site that is passed most often lies within the critical section.
            (0..passes).for_each(|_| _ = references.fetch_add(1, SeqCst));
            assert!(!READS_CLOCK || began.elapsed() < Duration::from_secs(1));
        }
    };
    let take = || {
        sleep(1);
        loop {
            match if BLOCKS { queue.lock().ok() } else { queue.try_lock().ok() } {
                Some(mut has_message) => return *has_message = false,
                None => sleep(1),
            }
        }
    };
    together(pass_on, take);
    assert!(began.elapsed() < Duration::from_secs(1));
}

#[test]
fn a_busy_loop_does_not_keep_its_lock_from_another_thread() {
    for main in
        [requeue::<false, true>, requeue::<false, false>, requeue::<true, true>, requeue::<true, false>]
    {
        assert_eq!(first_failure(&preempted(main), 12), None);
    }
}

#[test]
fn a_wait_takes_few_rounds_and_a_computation_little_time() {
    let ran = alone(|| {
        let (rounds, is_set, began) = (AtomicU32::new(0), AtomicBool::new(false), std::time::Instant::now());
        together(|| (0..1_000_000).for_each(|_| _ = rounds.fetch_add(1, SeqCst)), || ());
        assert!(began.elapsed() < Duration::from_millis(101));
        let wait = || {
            while !is_set.fetch_or(false, SeqCst) {
                assert!(rounds.fetch_sub(1, SeqCst) > 0);
            }
        };
        together(wait, || _ = (sleep(700), is_set.store(true, SeqCst)));
    });
    assert_eq!(ran.broken, None);
}
