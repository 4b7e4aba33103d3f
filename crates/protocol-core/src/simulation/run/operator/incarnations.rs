//! A real node counts its starts on its disk, so it repeats their numbers after it has lost that. The world needs
//! unique numbers, so they are translated around each turn.

use seedfast_boundary::{
    Incarnation, Input, Now, OperationId, Outbox, Output, Process, described_writes, is_describing,
};

/// Runs a turn of a node that has had `earlier` incarnations on its former disks.
pub(in crate::simulation) fn turn_on_new_disk(
    process: &mut dyn Process,
    earlier: u32,
    now: Now,
    mut input: Input,
    out: &mut Outbox,
) {
    match &mut input {
        Input::Start(start) => start.incarnation.0 -= earlier,
        Input::Completed { op, .. } => op.incarnation.0 = op.incarnation.0.saturating_sub(earlier),
        _ => {}
    }
    let of_world = |op: OperationId| match op.incarnation.0 {
        // No operation has it. It marks descriptions of other things, such as messages to oneself.
        0 => op,
        own => OperationId { incarnation: Incarnation(own.wrapping_add(earlier)), ..op },
    };
    let first = out.outputs().len();
    if is_describing(out) {
        for (op, text) in described_writes(out, |out| process.turn(now, input, out)) {
            out.describe_write(of_world(op), || text);
        }
    } else {
        process.turn(now, input, out);
    }
    for output in &mut out.outputs_mut()[first..] {
        if let Output::Submit { op, .. }
        | Output::Read { op, .. }
        | Output::RemoteWrite { op, .. }
        | Output::Grant { op, .. }
        | Output::Revoke { op, .. } = output
        {
            *op = of_world(*op);
        }
    }
}
