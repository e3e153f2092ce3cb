//! Lets a reader sleep until most of a large request has arrived.
//!
//! librdkafka sends each Kafka record of a batch as a TLS record of its own. Waking for each of them costs more than decrypting it.
//! The socket's low-water mark prevents that. It must never exceed what the client is sure to send, or the reader would not wake.

#![allow(
    unsafe_code,
    reason = "neither the standard library, socket2 nor rustix can set SO_RCVLOWAT"
)]

use tokio::net::TcpStream;

/// The type, the version and the length of a TLS record.
const HEADER_BYTES: usize = 5;
/// A lower mark saves less than the two calls that set and clear it.
const MARK_BYTES_MIN: usize = 8 * 1024;
/// One read takes no more.
const MARK_BYTES_MAX: usize = crate::read_ahead::AHEAD_BYTES_MAX;

#[derive(Default)]
pub(crate) struct LowWater {
    /// The plaintext bytes that the reader needs before it can do anything.
    pub(crate) expected: usize,
    mark: Option<usize>,
    /// The header of the record that rustls has only in part, and the bytes that it has of that record.
    header: [u8; HEADER_BYTES],
    partial: usize,
}

impl LowWater {
    /// Follows the records in the bytes that rustls gets.
    pub(crate) fn pass(&mut self, mut bytes: &[u8]) {
        while let [first, ..] = *bytes {
            let mut taken = 1;
            match self.header.get_mut(self.partial) {
                Some(byte) => *byte = first,
                None => taken = bytes.len().min(self.record_bytes() - self.partial),
            }
            (self.partial, bytes) = (self.partial + taken, &bytes[taken..]);
            if self.partial == self.record_bytes() {
                self.partial = 0;
            }
        }
    }

    fn record_bytes(&self) -> usize {
        let [.., high, low] = self.header;
        HEADER_BYTES + usize::from(u16::from_be_bytes([high, low]))
    }

    /// Call it before each wait, when rustls has no plaintext left. A record is never shorter than its plaintext.
    pub(crate) fn adjust(&mut self, socket: &TcpStream) {
        let coming = self.expected.saturating_sub(self.partial);
        let mark = (coming >= MARK_BYTES_MIN).then_some(coming.min(MARK_BYTES_MAX));
        // A sandbox that refuses the option only makes the reader wake more often.
        if self.mark != mark && set_mark(socket, mark.unwrap_or(1)) {
            self.mark = mark;
        }
    }
}

/// Since version 4.18, Linux wakes the reader if the socket already has that much, and also if its buffer can take no more.
#[cfg(target_os = "linux")]
fn set_mark(socket: &TcpStream, bytes: usize) -> bool {
    use std::os::fd::AsRawFd;

    let (mark, size) = (bytes as libc::c_int, size_of::<libc::c_int>() as libc::socklen_t);
    let (socket, value) = (socket.as_raw_fd(), (&raw const mark).cast());
    // SAFETY: The borrow keeps the socket open. The call reads `size` bytes from `value`, which points to `mark`.
    unsafe { libc::setsockopt(socket, libc::SOL_SOCKET, libc::SO_RCVLOWAT, value, size) == 0 }
}

#[cfg(not(target_os = "linux"))]
fn set_mark(_socket: &TcpStream, _bytes: usize) -> bool {
    false
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn the_part_of_the_last_record_is_known_however_the_bytes_are_cut(
            lengths in prop::collection::vec(prop_oneof![0..3_u16, 250..600_u16], 1..6),
            start in any::<[u8; 3]>(),
            piece in 1..700_usize,
        ) {
            let record = |length: &u16| [&start[..], &length.to_be_bytes(), &vec![start[0]; usize::from(*length)]].concat();
            let records = Vec::from_iter(lengths.iter().map(record));
            let parts = Vec::from_iter(records.iter().flat_map(|it| (1..it.len()).chain([0])));
            let (mut low_water, mut passed) = (LowWater::default(), 0);
            for bytes in records.concat().chunks(piece) {
                low_water.pass(bytes);
                passed += bytes.len();
                prop_assert_eq!(low_water.partial, parts[passed - 1]);
            }
        }
    }
}
