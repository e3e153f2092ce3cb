//! Runs a window against a simulated receiver, clock and changelog.

use proptest::prelude::*;

use super::*;

const HOUR_MS: u64 = 3_600_000;
const LIMITS: Limits = Limits {
    records_max: 8,
    bytes_max: 1_000,
    concurrency: 4,
    give_up_after: Duration::from_millis(HOUR_MS),
    has_reply: false,
};
const DELIVERED: Verdict = Verdict::Delivered(None);

fn failed() -> Verdict {
    Verdict::Failed("500".to_owned())
}

fn down(retry_after: Option<Duration>) -> Verdict {
    let cause = "503".to_owned();
    Verdict::ReceiverDown { cause, retry_after }
}

struct Task {
    limits: Limits,
    /// The key of each offset.
    input: Vec<Option<u8>>,
    window: Window<usize>,
    now: Monotonic,
    in_flight: Vec<Ticket>,
    /// The offset of each request, and of each success.
    requests: Vec<usize>,
    successes: Vec<usize>,
    committed: SinkPosition,
    delivered: u64,
    released: Vec<(usize, Ending)>,
}

impl Task {
    fn new(limits: Limits, input: impl IntoIterator<Item = Option<u8>>) -> Self {
        Task {
            limits,
            input: input.into_iter().collect(),
            window: Window::new(limits, SinkPosition::default(), 1),
            now: Monotonic::from_millis(0),
            in_flight: Vec::new(),
            requests: Vec::new(),
            successes: Vec::new(),
            committed: SinkPosition::default(),
            delivered: 0,
            released: Vec::new(),
        }
    }

    fn send(&mut self) {
        for index in self.window.fetch_position().get() as usize..self.input.len() {
            if !self.window.has_room() {
                break;
            }
            let key = self.input[index].map(|key| Bytes::from(vec![key]));
            self.window
                .admit(Offset::new(index as i64), key, 10, index, None, self.now);
        }

        while let Some((ticket, index)) = self.window.next_request(self.now) {
            self.requests.push(*index);
            self.in_flight.push(ticket);
        }
        assert!(self.in_flight.len() <= self.limits.concurrency && self.window.len() <= self.limits.records_max);
    }

    fn answer(&mut self, which: usize, verdict: Verdict) {
        let ticket = self.in_flight.remove(which);
        if matches!(verdict, Verdict::Delivered(_)) {
            self.successes.push(ticket.offset.get() as usize);
        }
        self.window.settle(ticket, verdict, self.now);
    }

    fn commit(&mut self) {
        let released = self.window.release(self.now);
        self.delivered += released.delivered;
        self.released.extend(released.records);
        self.committed = self.window.position();
    }

    fn crash(&mut self) {
        self.window = Window::new(self.limits, self.committed.clone(), 1);
        self.in_flight.clear();
    }

    /// Each answer takes 10 ms.
    fn run(&mut self, duration_ms: u64, receiver: impl Fn(usize) -> Verdict) {
        let end = self.now.plus(Duration::from_millis(duration_ms));
        while self.now < end {
            self.send();
            if self.in_flight.is_empty() {
                self.now = self.window.deadline().map_or(end, |deadline| deadline.min(end));
            }

            self.now = self.now.plus(Duration::from_millis(10));
            while let Some(ticket) = self.in_flight.first() {
                self.answer(0, receiver(ticket.offset.get() as usize));
            }
            self.commit();
        }
    }

    fn dead_letters(&self) -> Vec<usize> {
        let rejected = self
            .released
            .iter()
            .filter(|(_, ending)| matches!(ending, Ending::Rejected(_)));
        rejected.map(|(index, _)| *index).collect()
    }
}

#[test]
fn only_the_key_of_a_failing_record_waits_until_it_is_given_up() {
    let keys = [0, 0].into_iter().chain(1..50).map(Some);
    let mut task = Task::new(LIMITS, keys);
    let receiver = |index| if index == 0 { failed() } else { DELIVERED };

    task.run(HOUR_MS - 1_000, receiver);
    assert_eq!(task.successes, Vec::from_iter(2..51));
    assert_eq!(
        (task.committed.unfinished.clone(), task.dead_letters()),
        (vec![(0, 2)], vec![])
    );

    task.run(62_000, receiver);
    assert_eq!((task.dead_letters(), task.successes.last()), (vec![0], Some(&1)));
}

#[test]
fn an_outage_makes_no_dead_letters() {
    for verdict in [failed(), down(None)] {
        let mut task = Task::new(LIMITS, (0..20).map(Some));

        // The request for offset 1 was in flight when the outage began.
        task.send();
        task.answer(0, verdict.clone());
        task.answer(0, DELIVERED);
        task.run(5 * HOUR_MS, |_| verdict.clone());

        // A receiver that comes back can still fail now and then.
        task.run(120_000, |index| if index % 2 == 0 { failed() } else { DELIVERED });
        task.run(120_000, |_| DELIVERED);
        assert_eq!((task.delivered, task.dead_letters()), (20, vec![]));
    }
}

#[test]
fn a_receiver_that_is_down_gets_about_one_request_a_minute_and_successes_restore_the_pace() {
    let mut task = Task::new(LIMITS, (0..20).map(Some));
    task.run(HOUR_MS, |_| down(None));
    assert!((60..140).contains(&task.requests.len()), "{}", task.requests.len());
    assert_eq!(task.window.concurrency(), 1);

    task.run(61_000, |_| DELIVERED);
    assert_eq!((task.delivered, task.window.concurrency()), (20, 4));
}

#[test]
fn failures_of_one_moment_halve_the_concurrency_once_and_the_longest_retry_after_counts() {
    let mut task = Task::new(LIMITS, (0..20).map(Some));
    task.send();
    for seconds in [5, 90, 7, 1] {
        task.answer(0, down(Some(Duration::from_secs(seconds))));
    }

    assert_eq!(task.window.concurrency(), 2);
    assert_eq!(task.window.deadline(), Some(Monotonic::from_millis(90_000)));
}

#[test]
fn a_record_that_always_looks_like_an_outage_holds_up_no_other_key() {
    let mut task = Task::new(LIMITS, (0..50).map(Some));
    task.run(2 * HOUR_MS, |index| if index == 0 { down(None) } else { DELIVERED });
    assert_eq!((task.delivered, task.dead_letters()), (49, vec![]));
}

#[test]
fn replies_that_wait_for_the_first_record_stop_further_requests() {
    let limits = Limits {
        has_reply: true,
        concurrency: 1,
        ..LIMITS
    };
    let reply = Verdict::Delivered(Some(vec![b' '; 700].into()));
    let mut task = Task::new(limits, (0..8).map(Some));

    task.run(60_000, |index| if index == 0 { failed() } else { reply.clone() });
    assert_eq!((&task.successes[..], task.released.len()), (&[1, 2, 3][..], 0));

    task.run(61_000, |_| reply.clone());
    assert_eq!(task.released.len(), 8);
}

#[derive(Clone, Debug)]
enum Event {
    Answer(usize, Verdict),
    Wait(u64),
    Commit,
    Crash,
}

fn event() -> impl Strategy<Value = Event> {
    let verdict = prop_oneof![
        6 => Just(DELIVERED),
        1 => Just(Verdict::Refused("400".to_owned())),
        2 => Just(failed()),
        1 => Just(down(None)),
    ];
    prop_oneof![
        12 => (0..4_usize, verdict).prop_map(|(which, verdict)| Event::Answer(which, verdict)),
        3 => (0..HOUR_MS).prop_map(Event::Wait),
        3 => Just(Event::Commit),
        1 => Just(Event::Crash),
    ]
}

proptest! {
    #[test]
    fn through_failures_and_crashes_each_record_is_committed_once_and_first_sent_in_the_order_of_its_key(
        input in prop::collection::vec(prop::option::weighted(0.8, 0..4_u8), 1..60),
        events in prop::collection::vec(event(), 0..200),
        has_reply: bool,
    ) {
        let mut task = Task::new(Limits { has_reply, ..LIMITS }, input.clone());
        let mut ended = BTreeSet::new();

        for event in events {
            let known = task.requests.len();
            task.send();
            for index in &task.requests[known..] {
                let offset = *index as i64;
                prop_assert_eq!(task.committed.unfinished_from(offset), offset, "a committed record is sent again");

                let is_open = |earlier: &usize| !ended.contains(earlier) && input[*earlier] == input[*index];
                prop_assert!(input[*index].is_none() || !(0..*index).any(|earlier| is_open(&earlier)), "{} overtakes", index);
            }

            match event {
                Event::Answer(which, verdict) if which < task.in_flight.len() => {
                    let offset = task.in_flight[which].offset;
                    task.answer(which, verdict);
                    if task.window.held.get(&offset).is_none_or(|held| held.ending.is_some()) {
                        ended.insert(offset.get() as usize);
                    }
                }
                Event::Answer(..) => {}
                Event::Wait(millis) => task.now = task.now.plus(Duration::from_millis(millis)),
                Event::Commit => task.commit(),
                Event::Crash => task.crash(),
            }
        }
        task.commit();
        task.run(HOUR_MS, |_| DELIVERED);

        prop_assert_eq!(task.committed.first_unfinished(), input.len() as i64);
        prop_assert_eq!(task.delivered as usize + task.released.len(), input.len());
        let dead_letters = task.dead_letters();
        prop_assert!((0..input.len()).all(|index| task.successes.contains(&index) || dead_letters.contains(&index)));
        if has_reply {
            prop_assert!(task.released.iter().map(|(index, _)| *index).eq(0..input.len()));
        }
    }
}
