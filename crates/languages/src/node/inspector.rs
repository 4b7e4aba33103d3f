//! Makes V8 print its stack, its promises and its timers, through its public functions.

use crate::runtimes::{ForcedCalls, ScriptInspector};

/// The functions of V8's API.
const CURRENT_ISOLATE: &str = "_ZN2v87Isolate13TryGetCurrentEv";
const REQUEST_INTERRUPT: &str = "_ZN2v87Isolate16RequestInterruptEPFvPS0_PvES2_";
const CURRENT_CONTEXT: &str = "_ZN2v87Isolate17GetCurrentContextEv";
const NEW_STRING: &str = "_ZN2v86String11NewFromUtf8EPNS_7IsolateEPKcNS_13NewStringTypeEi";
const COMPILE: &str = "_ZN2v86Script7CompileENS_5LocalINS_7ContextEEENS1_INS_6StringEEEPNS_12ScriptOriginE";
const RUN: &str = "_ZN2v86Script3RunENS_5LocalINS_7ContextEEE";
/// The two constructors of a `HandleScope` have one address, under which only one name is listed.
const NEW_SCOPE: [&str; 2] = ["_ZN2v811HandleScopeC1EPNS_7IsolateE", "_ZN2v811HandleScopeC2EPNS_7IsolateE"];
/// An upper bound of its size.
const SCOPE_BYTES: usize = 64;

pub(super) const INSPECTOR: ScriptInspector = ScriptInspector {
    symbol: CURRENT_ISOLATE,
    is_per_thread: true,
    print_stacks: &[|thread, _| run(thread, include_str!("stack.js"))],
    print_pending: |thread| run(thread, include_str!("pending.js")),
    heading: |_| "Stack".to_owned(),
    // Both scripts print this format, which is unambiguous whatever a path contains.
    frame: crate::python::errors::frame,
};

fn pointer(thread: &mut dyn ForcedCalls, function: &str, arguments: &[usize]) -> Option<usize> {
    thread.call(function, arguments).filter(|pointer| *pointer != 0)
}

fn run(thread: &mut dyn ForcedCalls, script: &str) -> Option<usize> {
    let isolate = pointer(thread, CURRENT_ISOLATE, &[])?;
    thread.reach_safepoint(REQUEST_INTERRUPT, isolate)?;
    let scope = thread.push(&[0; SCOPE_BYTES])?;
    NEW_SCOPE.iter().find_map(|constructor| thread.call(constructor, &[scope, isolate]))?;
    let context = pointer(thread, CURRENT_CONTEXT, &[isolate])?;
    // An uncaught exception would run the program's handlers.
    let script = format!("try {{ {script} }} catch {{}}");
    let text = thread.push(script.as_bytes())?;
    let source = pointer(thread, NEW_STRING, &[isolate, text, 0, script.len()])?;
    let compiled = pointer(thread, COMPILE, &[context, source, 0])?;
    thread.call(RUN, &[compiled, context])
}
