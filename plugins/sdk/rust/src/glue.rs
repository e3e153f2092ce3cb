//! Support code for this crate's macros. Do not use it directly.

pub use crate::plugin::Adapter;

/// The encoded worlds that components embed.
pub const PARTITIONER: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/partitioner"));
pub const SERDE: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/serde"));
pub const VALIDATOR: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/validator"));
pub const PROCESSOR: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/processor"));
pub const JOINER: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/joiner"));
pub const WINDOW_AGGREGATOR: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/window-aggregator"));
pub const KEYED_AGGREGATOR: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/keyed-aggregator"));
pub const COLUMN_AGGREGATOR: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/column-aggregator"));
pub const KEYED_COLUMN_AGGREGATOR: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/keyed-column-aggregator"));

/// Exports `$implementor`'s implementation of a world and embeds the world's type.
#[macro_export]
#[doc(hidden)]
macro_rules! __world {
    ($implementor:ident, $world:ident, $($interface:ident $macro:ident)*) => {
        $(
            $crate::bindings::exports::millstream::plugin::$interface::$macro!(
                $implementor with_types_in $crate::bindings::exports::millstream::plugin::$interface
            );
        )*
        #[cfg(target_arch = "wasm32")]
        #[unsafe(link_section = concat!("component-type:millstream:", stringify!($world)))]
        #[used]
        static MILLSTREAM_WORLD: [u8; $crate::glue::$world.len()] = {
            let mut section = [0; $crate::glue::$world.len()];
            section.copy_from_slice($crate::glue::$world);
            section
        };
    };
}
