//! Clocks and timers: `clock_gettime(2)`, `nanosleep(2)`, `timerfd_create(2)`.

use crate::sys_support::*;

cases![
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
    posix_timer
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
