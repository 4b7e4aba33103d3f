//! Clocks and timers: `clock_gettime(2)`, `nanosleep(2)`, `timerfd_create(2)`.

use crate::sys_support::*;

cases![
    timers_of_processor_time,
    clocks_advance,
    the_wall_clock_is_in_this_century,
    sleep_takes_no_processor_time,
    sleeping,
    invalid_times,
    resolution,
    timer_expires_once,
    periodic_timer_counts,
    timer_in_the_past_and_disarmed,
    timer_returns_its_former_setting,
    timer_reports_its_setting,
    alarm_clock,
    posix_timer,
    invalid_timers,
    each_expiry_is_an_edge,
    all_ways_to_the_wall_clock_agree,
    computing_takes_processor_time
];

unsafe fn arm(timer: i32, flags: i32, first: timespec, period: i64) -> itimerspec {
    let mut old = zeroed();
    timerfd_settime(timer, flags, &itimerspec { it_value: first, it_interval: nanos(period) }, &mut old);
    old
}

unsafe fn reading(clock: i32) -> Duration {
    let now = from_now(clock, 0);
    Duration::new(now.tv_sec as u64, now.tv_nsec as u32)
}

unsafe fn clocks_advance() {
    for clock in
        [CLOCK_REALTIME, CLOCK_MONOTONIC, CLOCK_MONOTONIC_RAW, CLOCK_MONOTONIC_COARSE, CLOCK_BOOTTIME]
    {
        let before = reading(clock);
        settle();
        say("advanced", reading(clock) - before >= Duration::from_millis(25));
    }
}

unsafe fn the_wall_clock_is_in_this_century() {
    say("after 2020", reading(CLOCK_REALTIME).as_secs() > 1_577_836_800);
}

unsafe fn sleep_takes_no_processor_time() {
    let before = reading(CLOCK_THREAD_CPUTIME_ID);
    pause_for(200);
    say("little", reading(CLOCK_THREAD_CPUTIME_ID) - before < Duration::from_millis(100));
}

unsafe fn sleeping() {
    let began = Instant::now();
    show("relative", nanosleep(&nanos(20), null_mut()));
    for clock in [CLOCK_MONOTONIC, CLOCK_REALTIME] {
        code("absolute", clock_nanosleep(clock, TIMER_ABSTIME, &from_now(clock, 20), null_mut()));
    }
    took_at_least(began, 60);
}

unsafe fn invalid_times() {
    show("a second of nanoseconds", nanosleep(&timespec { tv_sec: 0, tv_nsec: 1_000_000_000 }, null_mut()));
    show("unknown clock", clock_gettime(99, &mut zeroed()));
}

unsafe fn resolution() {
    let mut resolution: timespec = zeroed();
    show("clock_getres", clock_getres(CLOCK_MONOTONIC, &mut resolution));
    say("below a second", resolution.tv_sec == 0 && resolution.tv_nsec > 0);
}

unsafe fn timer_expires_once() {
    let (timer, began) = (timerfd_create(CLOCK_MONOTONIC, 0), Instant::now());
    arm(timer, 0, nanos(30), 0);
    get("read", timer, 8);
    took_at_least(began, 30);
    get("read", nonblocking(timer), 8);
}

unsafe fn periodic_timer_counts() {
    let (timer, mut count) = (timerfd_create(CLOCK_MONOTONIC, 0), 0u64);
    arm(timer, 0, nanos(10), 10);
    pause_for(55);
    read(timer, (&raw mut count).cast(), 8);
    say("at least five", count >= 5);
}

unsafe fn timer_in_the_past_and_disarmed() {
    let timer = timerfd_create(CLOCK_REALTIME, TFD_NONBLOCK);
    arm(timer, TFD_TIMER_ABSTIME, nanos(1000), 0);
    settle();
    ready("past", timer);
    arm(timer, 0, nanos(0), 0);
    ready("disarmed", timer);
}

unsafe fn timer_returns_its_former_setting() {
    let timer = timerfd_create(CLOCK_MONOTONIC, 0);
    arm(timer, 0, nanos(100_000), 7000);
    let old = arm(timer, 0, nanos(0), 0);
    say("former", (old.it_value.tv_sec > 50, old.it_interval.tv_sec));
}

unsafe fn timer_reports_its_setting() {
    show("timerfd_gettime", timerfd_gettime(timerfd_create(CLOCK_MONOTONIC, 0), &mut zeroed()));
}

unsafe fn alarm_clock() {
    show("alarm", alarm(100));
}

unsafe fn posix_timer() {
    show("timer_create", timer_create(CLOCK_MONOTONIC, null_mut(), &mut zeroed()));
}

unsafe fn invalid_timers() {
    show("clock", timerfd_create(CLOCK_MONOTONIC_RAW, 0));
    show("flags", timerfd_create(CLOCK_MONOTONIC, 1));
    let timer = timerfd_create(CLOCK_MONOTONIC, 0);
    show("setting", timerfd_settime(timer, 4, &zeroed(), null_mut()));
    show("no timer", timerfd_gettime(1, &mut zeroed()));
    get("short read", timer, 4);
    show("write", put(timer, &[1; 8]));
    code("raw clock", clock_nanosleep(CLOCK_MONOTONIC_RAW, 0, &nanos(1), null_mut()));
    show("negative", nanosleep(&timespec { tv_sec: -1, tv_nsec: 0 }, null_mut()));
}

unsafe fn each_expiry_is_an_edge() {
    let (timer, epoll) = (timerfd_create(CLOCK_MONOTONIC, 0), epoll_create1(0));
    epoll_ctl(epoll, EPOLL_CTL_ADD, timer, &mut epoll_event { events: (EPOLLIN | EPOLLET) as u32, u64: 0 });
    arm(timer, 0, nanos(20), 20);
    for _ in 0..3 {
        show("expired", epoll_wait(epoll, &mut zeroed(), 1, 3_000));
        show("unread", epoll_wait(epoll, &mut zeroed(), 1, 30));
        read(timer, [0u8; 8].as_mut_ptr().cast(), 8);
    }
}

unsafe fn all_ways_to_the_wall_clock_agree() {
    unsafe extern "C" {
        fn timespec_get(time: *mut timespec, base: i32) -> i32;
    }
    let (mut standard, mut day) = zeroed::<(timespec, timeval)>();
    timespec_get(&mut standard, 1);
    syscall(SYS_gettimeofday, &mut day, 0usize);
    let readings = [standard.tv_sec, day.tv_sec, syscall(SYS_time, 0usize), time(null_mut())];
    say("close", readings.map(|seconds| (from_now(CLOCK_REALTIME, 0).tv_sec - seconds).abs() < 3));
}

unsafe fn computing_takes_processor_time() {
    let mut clock = 0;
    code("clock", pthread_getcpuclockid(pthread_self(), &mut clock));
    let before = reading(clock);
    while reading(clock) - before < Duration::from_millis(2) {}
    say("process", reading(CLOCK_PROCESS_CPUTIME_ID) >= Duration::from_millis(2));
}

unsafe fn timers_of_processor_time() {
    use std::sync::atomic::{AtomicI32, Ordering::SeqCst};
    static RECEIVED: AtomicI32 = AtomicI32::new(0);
    extern "C" fn note(number: i32) {
        RECEIVED.store(number, SeqCst);
    }
    for number in [SIGVTALRM, SIGPROF, SIGALRM] {
        signal(number, note as *const () as usize);
    }
    let sleep_then_compute = || {
        pause_for(80);
        say("after a sleep", RECEIVED.load(SeqCst));
        let began = Instant::now();
        #[expect(
            clippy::missing_spin_loop,
            reason = "a `pause` would be a site, and the loop has to have none"
        )]
        while RECEIVED.load(SeqCst) == 0 && began.elapsed() < Duration::from_secs(5) {}
        say("after computing", RECEIVED.swap(0, SeqCst));
    };
    for which in [ITIMER_VIRTUAL, ITIMER_PROF] {
        setitimer(which, &itimerval { it_interval: micros(0), it_value: micros(40) }, null_mut());
        sleep_then_compute();
    }
    let mut timer = null_mut();
    timer_create(CLOCK_PROCESS_CPUTIME_ID, null_mut(), &mut timer);
    timer_settime(timer, 0, &itimerspec { it_interval: nanos(0), it_value: nanos(40) }, null_mut());
    sleep_then_compute();
}
