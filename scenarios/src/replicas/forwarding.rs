//! The methods that wrappers leave to what they wrap.

/// Implements the methods of `Process` other than `turn` for a wrapper, by those of the process in its field `$inner`.
macro_rules! forward_queries_to {
    ($inner:ident) => {
        fn room(&self, group: seedfast_core::GroupId) -> seedfast_core::process::Room {
            self.$inner.room(group)
        }

        fn response_size(&self, group: seedfast_core::GroupId, request: &[u8]) -> usize {
            self.$inner.response_size(group, request)
        }

        fn describe(&self, kind: seedfast_core::Kind, frame: &[u8]) -> Option<String> {
            self.$inner.describe(kind, frame)
        }

        fn describe_state(&self) -> Option<String> {
            self.$inner.describe_state()
        }

        fn signature(&self) -> u64 {
            self.$inner.signature()
        }
    };
}
pub(crate) use forward_queries_to;

/// Implements the methods of `ChunkedMachine` for time, settings and snapshots, by those of the machine in the field `$inner`.
/// While the cell `$is_outdated` is set, the machine also asks for slots that let time pass.
#[macro_export]
macro_rules! forward_state_to {
    ($inner:ident $(, $is_outdated:ident)?) => {
        fn advance(&mut self, time: seedfast_core::WallTime) {
            self.$inner.advance(time);
        }

        fn is_outdated(&self, now: seedfast_core::WallTime, query: Option<&[u8]>) -> bool {
            $(self.$is_outdated.get() ||)? self.$inner.is_outdated(now, query)
        }

        fn counts_elapsed_time(&self) -> bool {
            self.$inner.counts_elapsed_time()
        }

        fn advance_by(&mut self, time: seedfast_core::WallTime, step: seedfast_core::machine::TimeStep) {
            self.$inner.advance_by(time, step);
        }

        fn is_outdated_after(&self, step: seedfast_core::machine::TimeStep, query: Option<&[u8]>) -> bool {
            $(self.$is_outdated.get() ||)? self.$inner.is_outdated_after(step, query)
        }

        fn needs_agreed_time(&self, command: &[u8]) -> bool {
            self.$inner.needs_agreed_time(command)
        }

        fn is_too_costly(&self, command: &[u8], pending: usize) -> bool {
            self.$inner.is_too_costly(command, pending)
        }

        fn reply_size(&self, command: &[u8]) -> usize {
            self.$inner.reply_size(command)
        }

        fn settings(&self) -> Vec<u8> {
            self.$inner.settings()
        }

        fn configure(&mut self, settings: &[u8]) {
            self.$inner.configure(settings);
        }

        fn is_legacy(&self) -> bool {
            self.$inner.is_legacy()
        }

        fn migrate(&mut self) {
            self.$inner.migrate();
        }

        fn set_version(&mut self, version: u8) {
            self.$inner.set_version(version);
        }

        fn rewind(&mut self, by: seedfast_core::Duration) -> bool {
            self.$inner.rewind(by)
        }

        fn digest(&self) -> u64 {
            self.$inner.digest()
        }

        fn freeze(&mut self) {
            self.$inner.freeze();
        }

        fn chunk(&mut self, most: usize, bytes: &mut Vec<u8>) -> seedfast_core::machine::Chunk {
            self.$inner.chunk(most, bytes)
        }

        fn thaw(&mut self) {
            self.$inner.thaw();
        }

        fn restore_begin(&mut self) {
            self.$inner.restore_begin();
        }

        fn restore_chunk(&mut self, bytes: &[u8]) -> Result<(), seedfast_core::codec::Malformed> {
            self.$inner.restore_chunk(bytes)
        }

        fn restore_check(&self) -> Result<(), seedfast_core::codec::Malformed> {
            self.$inner.restore_check()
        }

        fn restore_end(&mut self) -> Result<(), seedfast_core::codec::Malformed> {
            self.$inner.restore_end()
        }
    };
}
