//! Runs the command in each row's value. Each command shows one feature of the SDK.

use std::time::Duration;

use millstream_sdk::timers::{self, Clock, Timer};
use millstream_sdk::{Descriptor, Output, Plugin, Record, Row, Store, Transform, host, transform};

struct SdkTour {
    store: Store,
}

impl Plugin for SdkTour {
    fn describe() -> Descriptor {
        let doc = "Runs the command in each row's value. Each command shows one feature of the SDK.";
        Descriptor::new("sdk-tour", "0.1.0", doc).store("values")
    }

    fn start() -> Result<Self, String> {
        let store = Store::open("values");
        Ok(SdkTour { store })
    }
}

impl Transform for SdkTour {
    fn transform(&mut self, row: &Row<'_>, output: &mut Output) -> Result<(), String> {
        let (store, key) = (&self.store, row.key().unwrap_or_default());
        let text = String::from_utf8_lossy(row.value().unwrap_or_default());
        let (command, argument) = text.split_once(' ').unwrap_or((&text, ""));
        let number: i64 = argument.parse().unwrap_or_default();
        let argument = argument.as_bytes();
        host::count("commands", 1);
        match command {
            "put" => store.put(key, argument),
            "put-for-a-minute" => store.put_with_ttl(key, argument, Duration::from_secs(60)),
            "get" => output.row(Some(key), store.get(key).as_deref()),
            "add" => output.row(Some(key), Some(store.add(key, number).to_string().as_bytes())),
            "remove" => store.remove(key),
            "fill" => (0..number).for_each(|suffix| store.put(&[key, suffix.to_string().as_bytes()].concat(), b"")),
            "scan" => {
                let entries: Vec<_> = store.scan(key, Some(argument).filter(|end| !end.is_empty())).collect();
                output.row(Some(key), Some(entries.len().to_string().as_bytes()));
                if let Some((key, value)) = entries.last() {
                    output.row(Some(key), Some(value));
                }
            }
            "remind" => timers::set(Clock::EventTime, row.timestamp() + number, key, "reminder"),
            "alarm" => timers::set(Clock::WallClock, host::now() + number, key, "alarm"),
            "cancel" => timers::cancel(Clock::EventTime, key, "reminder"),
            "copy" => copy(row, argument, output),
            "inspect" => output.row(Some(key), Some(inspect(row).as_bytes())),
            _ => {
                output.row(Some(key), Some(b"dropped with the row"));
                return Err(format!("unknown command {command}"));
            }
        }
        Ok(())
    }

    fn on_timer(&mut self, timer: &Timer, output: &mut Output) {
        if timer.tag == "reminder" {
            output.emit(Record {
                key: Some(&timer.key),
                value: Some(format!("reminder {}", timer.at).as_bytes()),
                timestamp: Some(timer.at),
                ..Record::default()
            });
        } else if timer.clock == Clock::WallClock {
            output.row(Some(&timer.key), Some(b"wall-clock"));
        }
    }
}

fn copy(row: &Row<'_>, argument: &[u8], output: &mut Output) {
    output.row(None, Some(b"first"));
    output.emit(Record {
        key: row.key(),
        value: Some(b""),
        headers: &[("copy", Some(argument)), ("empty", None)],
        ..Record::default()
    });
    output.emit(Record {
        output: 1,
        key: row.key(),
        value: Some(argument),
        timestamp: Some(row.timestamp() + 1),
        ..Record::default()
    });
    output.forward(row);
    output.row(row.key(), None);
}

fn inspect(row: &Row<'_>) -> String {
    host::log(host::Level::Info, &format!("the seed is {}", host::seed()));
    let mut text = format!(
        "{} {} {} {}",
        row.input(),
        row.partition(),
        row.offset(),
        row.timestamp()
    )
    .into_bytes();
    for (name, value) in row.headers() {
        text.extend([b" ", name, b"=", value.unwrap_or_default()].concat());
    }
    String::from_utf8_lossy(&text).into_owned()
}

transform!(SdkTour);
