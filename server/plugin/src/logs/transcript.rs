//! What a plugin prints in a preview: the first entries, at any rate, and without those that only a restart or a retry repeats.

use super::LogEntry;

const ENTRIES_MAX: usize = 1_000;
const BYTES_MAX: usize = 128 << 10;

/// What happens between the entries of a log.
#[derive(Clone, Copy, Debug)]
pub enum Event {
    Starting,
    /// Each partition and each trap starts an instance, and all print the same.
    Started,
    Calling {
        first_offset: i64,
    },
    /// The call has run out of time or memory. A task repeats it once.
    Exhausted,
    /// The next call is no repetition, whatever its offset.
    NextRecord,
}

#[derive(Debug, Default)]
pub(super) struct Transcript {
    entries: Vec<LogEntry>,
    size_bytes: usize,
    /// With the entries that had no room.
    count: usize,
    count_before_start: usize,
    has_started: bool,
    /// `None` during a repetition.
    call: Option<Call>,
}

#[derive(Debug)]
struct Call {
    first_offset: i64,
    count_before: usize,
    is_exhausted: bool,
}

impl Transcript {
    pub(super) fn push(&mut self, entry: LogEntry) {
        if self.entries.len() < ENTRIES_MAX && self.size_bytes < BYTES_MAX {
            self.size_bytes += entry.size_bytes();
            self.entries.push(entry);
        }
        self.count += 1;
    }

    pub(super) fn note(&mut self, event: Event) {
        match event {
            Event::Starting => self.count_before_start = self.count,
            Event::Started if self.has_started => self.go_back_to(self.count_before_start),
            Event::Started => self.has_started = true,
            Event::Calling { first_offset } => self.begin_call(first_offset),
            Event::Exhausted => {
                if let Some(call) = &mut self.call {
                    call.is_exhausted = true;
                }
            }
            Event::NextRecord => self.call = None,
        }
    }

    /// If some had no room, a last one says how many.
    pub(super) fn entries(&self) -> Vec<LogEntry> {
        let mut entries = self.entries.clone();
        let left_out = self.count - entries.len();

        if left_out > 0 {
            let message = format!(
                "the preview shows only the first {} of {} lines",
                entries.len(),
                self.count
            );
            entries.push(LogEntry::notice(message));
        }
        entries
    }

    fn begin_call(&mut self, first_offset: i64) {
        if let Some(last) = self.call.take()
            && last.is_exhausted
            && last.first_offset == first_offset
        {
            self.go_back_to(last.count_before);
            return;
        }

        self.call = Some(Call {
            first_offset,
            count_before: self.count,
            is_exhausted: false,
        });
    }

    fn go_back_to(&mut self, count: usize) {
        self.count = count;
        self.entries.truncate(count);
        self.size_bytes = self.entries.iter().map(LogEntry::size_bytes).sum();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn print(transcript: &mut Transcript, message: &str) {
        transcript.push(LogEntry::notice(message.to_owned()));
    }

    fn messages(transcript: &Transcript) -> Vec<String> {
        transcript.entries().into_iter().map(|entry| entry.message).collect()
    }

    #[test]
    fn restarts_and_retries_add_no_lines() {
        let mut transcript = Transcript::default();

        // The windows of two keys have the same start, and each is tried twice.
        for message in ["a", "a", "b", "b"] {
            transcript.note(Event::Starting);
            print(&mut transcript, "start");
            transcript.note(Event::Started);

            transcript.note(Event::Calling { first_offset: 7 });
            print(&mut transcript, message);
            transcript.note(Event::Exhausted);
        }
        assert_eq!(messages(&transcript), ["start", "a", "b"]);
    }

    #[test]
    fn a_flood_keeps_its_first_lines_and_says_so() {
        for (width, kept) in [(1_usize, 1_000_usize), (960, 128)] {
            let mut transcript = Transcript::default();
            for number in 0..1_500 {
                print(&mut transcript, &format!("{number:width$}"));
            }

            let messages = messages(&transcript);
            assert_eq!(messages[0].trim(), "0");
            assert_eq!(
                messages[kept..],
                [format!("the preview shows only the first {kept} of 1500 lines")]
            );
        }
    }
}
