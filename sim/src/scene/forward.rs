//! The hooks that a scene passes on to the scenes that it wraps.

/// Defines hooks of [`Scene`](crate::Scene) or of [`SceneReport`](crate::SceneReport) that only pass the call on.
///
/// | route | the hooks |
/// |---|---|
/// | `self => SCENE; HOOKS` | call that scene |
/// | `self => each in SCENES; HOOKS` | call all of these scenes, and return nothing |
/// | `self => none in SCENE; HOOKS` | return `None` for a small trait that the wrapper cannot pass on, and assert that the scene lacks it |
///
/// The caller imports the types of their signatures. Its `impl` denies `clippy::missing_trait_methods`, so that a new hook
/// fails the lints until each wrapper has chosen a route for it.
#[macro_export]
macro_rules! forward_hooks {
    ($this:ident => each in $scenes:expr; $($hook:ident),+ $(,)?) => {
        $($crate::forward_hooks!(@$hook (each $this $scenes));)+
    };
    ($this:ident => none in $scene:expr; $($hook:ident),+ $(,)?) => {
        $($crate::forward_hooks!(@$hook (none $this $scene));)+
    };
    ($this:ident => $scene:expr; $($hook:ident),+ $(,)?) => {
        $($crate::forward_hooks!(@$hook (one $this $scene));)+
    };

    // One method, from a route and a signature.
    ((one $this:ident $scene:expr) [$($borrow:tt)+] $hook:ident($($name:ident: $type:ty),*) $(-> $result:ty)?) => {
        fn $hook($($borrow)+ $this $(, $name: $type)*) $(-> $result)? {
            $scene.$hook($($name),*)
        }
    };
    ((each $this:ident $scenes:expr) [$($borrow:tt)+] $hook:ident($($name:ident: $type:ty),*)) => {
        fn $hook($($borrow)+ $this $(, $name: $type)*) {
            for scene in $scenes {
                scene.$hook($($name),*);
            }
        }
    };
    ((none $this:ident $scene:expr) [&mut] $hook:ident() -> $result:ty) => {
        fn $hook(&mut $this) -> $result {
            debug_assert!($scene.$hook().is_none(), "the wrapper hides the hooks of the inner scene");
            None
        }
    };

    // The hooks of `Scene`.
    (@process $route:tt) => {
        $crate::forward_hooks!($route [&mut] process(node: NodeId) -> Box<dyn Process>);
    };
    (@devices $route:tt) => {
        $crate::forward_hooks!($route [&mut] devices(node: NodeId) -> Formatted);
    };
    (@replacement_devices $route:tt) => {
        $crate::forward_hooks!($route [&mut] replacement_devices(
            node: NodeId, lost: &[Geometry]
        ) -> Formatted);
    };
    (@may_damage $route:tt) => {
        $crate::forward_hooks!($route [&] may_damage(damage: &Damage<'_>) -> bool);
    };
    (@client $route:tt) => {
        $crate::forward_hooks!($route [&mut] client(
            client: ClientId, now: Instant, input: ClientInput, out: &mut dyn ClientOutbox
        ));
    };
    (@observe $route:tt) => {
        $crate::forward_hooks!($route [&mut] observe(seen: Seen<'_>) -> Result<(), Violation>);
    };
    (@before_turn $route:tt) => {
        $crate::forward_hooks!($route [&mut] before_turn(at: Instant));
    };
    (@after_turn $route:tt) => {
        $crate::forward_hooks!($route [&mut] after_turn(
            node: NodeId, process: &dyn Process
        ) -> Result<(), Violation>);
    };
    (@lifecycle $route:tt) => {
        $crate::forward_hooks!($route [&mut] lifecycle(
            at: Instant, node: NodeId, incarnation: Incarnation, up: bool
        ));
    };
    (@power_lost $route:tt) => {
        $crate::forward_hooks!($route [&mut] power_lost(node: NodeId));
    };
    (@reuses_operation_numbers $route:tt) => {
        $crate::forward_hooks!($route [&] reuses_operation_numbers() -> bool);
    };
    (@healed $route:tt) => {
        $crate::forward_hooks!($route [&mut] healed(at: Instant));
    };
    (@impaired $route:tt) => {
        $crate::forward_hooks!($route [&mut] impaired(at: Instant, node: NodeId, is: bool));
    };
    (@focus $route:tt) => {
        $crate::forward_hooks!($route [&] focus() -> Option<NodeId>);
    };
    (@progress $route:tt) => {
        $crate::forward_hooks!($route [&] progress() -> Progress);
    };
    (@finish $route:tt) => {
        $crate::forward_hooks!($route [&mut] finish(at: Instant) -> Result<(), Violation>);
    };
    (@effects $route:tt) => {
        $crate::forward_hooks!($route [&] effects() -> BTreeMap<&'static str, u64>);
    };
    (@evidence $route:tt) => {
        $crate::forward_hooks!($route [&] evidence(at: Instant, evidence: &mut Evidence));
    };
    (@history $route:tt) => {
        $crate::forward_hooks!($route [&] history() -> String);
    };
    (@options $route:tt) => {
        $crate::forward_hooks!($route [&] options() -> SceneOptions);
    };
    (@steering $route:tt) => {
        $crate::forward_hooks!($route [&mut] steering() -> Option<&mut dyn ScheduleSteering>);
    };
    (@kernels $route:tt) => {
        $crate::forward_hooks!($route [&mut] kernels() -> Option<&mut dyn NodeKernels>);
    };
    (@starts $route:tt) => {
        $crate::forward_hooks!($route [&mut] starts() -> Option<&mut dyn NodeStarts>);
    };
    (@report $route:tt) => {
        $crate::forward_hooks!($route [&mut] report() -> Option<&mut dyn SceneReport>);
    };

    // The hooks of `SceneReport`.
    (@traffic_counted $route:tt) => {
        $crate::forward_hooks!($route [&mut] traffic_counted(traffic: NodeTraffic));
    };
    (@take_failures $route:tt) => {
        $crate::forward_hooks!($route [&mut] take_failures() -> Vec<FailureRecord>);
    };
    (@rejected_request $route:tt) => {
        $crate::forward_hooks!($route [&] rejected_request() -> Option<RejectedRequest>);
    };
    (@failure_context $route:tt) => {
        $crate::forward_hooks!($route [&] failure_context() -> String);
    };
    (@refusal $route:tt) => {
        $crate::forward_hooks!($route [&] refusal() -> Option<String>);
    };
    (@describe_step $route:tt) => {
        $crate::forward_hooks!($route [&] describe_step(
            kind: ObservationKind, bytes: &[u8]
        ) -> Option<String>);
    };
    (@export_decoder $route:tt) => {
        $crate::forward_hooks!($route [&] export_decoder() -> Option<Rc<dyn ExportDecoder>>);
    };
    (@collect_events $route:tt) => {
        $crate::forward_hooks!($route [&mut] collect_events());
    };
    (@events $route:tt) => {
        $crate::forward_hooks!($route [&] events() -> String);
    };
}
