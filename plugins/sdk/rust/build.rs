//! Encodes the WIT world of each plugin kind as a `component-type` section. The crate's macros embed one of these
//! sections in a plugin.

use std::path::{Path, PathBuf};

use wit_parser::Resolve;

const WORLDS: &[&str] = &[
    "partitioner",
    "serde",
    "validator",
    "processor",
    "joiner",
    "window-aggregator",
    "keyed-aggregator",
    "column-aggregator",
    "keyed-column-aggregator",
];

fn main() {
    let wit = Path::new("../../../wit");
    println!("cargo::rerun-if-changed={}", wit.display());
    let out = PathBuf::from(std::env::var_os("OUT_DIR").expect("cargo sets OUT_DIR"));
    let mut resolve = Resolve::default();
    let (package, _) = resolve.push_path(wit).expect("the interface is valid");
    for name in WORLDS {
        let world = resolve
            .select_world(&[package], Some(name))
            .expect("the interface has the world");
        let section =
            wit_component::metadata::encode(&resolve, world, wit_component::StringEncoding::UTF8, None, false)
                .expect("the world can be encoded");
        std::fs::write(out.join(name), section).expect("the directory is writable");
    }
}
