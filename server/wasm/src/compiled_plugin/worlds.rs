//! Detects a component's plugin kind from its import and export names.

use plugin::host::{ModuleError, World};
use wasmtime::component::Component;

use crate::host::wasi;

const PACKAGE: &str = "millstream:plugin/";
/// The supported interface versions: 0.1.x.
const VERSION: &str = "0.1.";

/// Imports allowed for all kinds.
const IMPORTS: &[&str] = &["types", "context", "conversions", "log", "metrics", "schemas"];

/// The export that makes a component one kind of plugin.
const KINDS: &[(&str, World)] = &[
    ("partitioning", World::Partitioner),
    ("coding", World::Serde),
    ("validation", World::Validator),
    ("aggregation", World::WindowAggregator),
    ("transforming", World::Transform),
    ("processing", World::Processor),
    ("joining", World::Joiner),
];
const LIFECYCLE: &str = "lifecycle";
const KEYING: &str = "keying";
const MIGRATION: &str = "migration";

/// # Errors
/// If an export is missing. Additional exports are ignored: toolchains such as componentize-py add their own.
pub(super) fn recognize(component: &Component) -> Result<World, ModuleError> {
    let of_component = component.component_type();
    let exports: Vec<&str> = of_component.exports(component.engine()).map(|(name, _)| name).collect();
    of_exports(&exports)
}

/// # Errors
/// If an import is not available in the world.
pub(super) fn check_imports(component: &Component, world: World) -> Result<(), ModuleError> {
    for (import, _) in component.component_type().imports(component.engine()) {
        let is_ours =
            interface(import).is_some_and(|name| IMPORTS.contains(&name) || own_imports(world).contains(&name));
        if is_ours || wasi::interface(import).is_some() {
            continue;
        }

        let refusal = if import.starts_with("wasi:") {
            ModuleError::Wasi
        } else {
            ModuleError::Import
        };
        return Err(refusal(import.to_owned()));
    }
    Ok(())
}

pub(super) fn imports_wasi(component: &Component) -> bool {
    let of_component = component.component_type();
    let mut imports = of_component.imports(component.engine());
    imports.any(|(name, _)| name.starts_with("wasi:"))
}

/// The imports that a kind has beside [`IMPORTS`].
fn own_imports(world: World) -> &'static [&'static str] {
    match world {
        World::Partitioner | World::Serde | World::Validator => &[],
        World::Transform => &["state"],
        World::Processor => &["state", "timers", "output"],
        _ => &["output"],
    }
}

fn of_exports(exports: &[&str]) -> Result<World, ModuleError> {
    let find = |wanted: &str| exports.iter().find(|export| interface(export) == Some(wanted));
    let mut kinds = KINDS.iter().filter_map(|(name, world)| Some((*find(name)?, *world)));
    let first = kinds.next();
    if let (Some((one, _)), Some((other, _))) = (first, kinds.next()) {
        return Err(ModuleError::Ambiguous(one.to_owned(), other.to_owned()));
    }
    let missing = |what: String| Err(ModuleError::MissingExport(what));
    let Some((_, world)) = first else {
        // The author probably meant this export to be the plugin: an unsupported kind or version.
        if let Some(export) = exports
            .iter()
            .find(|export| export.contains(':') && interface(export) != Some(LIFECYCLE))
        {
            return Err(ModuleError::Export((*export).to_owned()));
        }
        let names: Vec<String> = KINDS.iter().map(|(name, _)| format!("{PACKAGE}{name}@0.1.0")).collect();
        return missing(format!("for a plugin kind; expected one of {}", names.join(", ")));
    };
    // Ignoring another version of our own interface, such as `keying`, would silently change the results.
    if let Some(export) = exports
        .iter()
        .find(|export| export.starts_with(PACKAGE) && interface(export).is_none())
    {
        return Err(ModuleError::Export((*export).to_owned()));
    }
    if find(LIFECYCLE).is_none() {
        return missing(format!("{PACKAGE}{LIFECYCLE}@0.1.0"));
    }
    Ok(match (world, find(KEYING), find(MIGRATION)) {
        (World::WindowAggregator, Some(_), Some(_)) => World::MigratingAggregator,
        (World::WindowAggregator, Some(_), None) => World::KeyedAggregator,
        (World::WindowAggregator, None, Some(_)) => return missing(format!("{PACKAGE}{KEYING}@0.1.0")),
        (World::Joiner, Some(_), _) => World::KeyedJoiner,
        (world, ..) => world,
    })
}

/// The interface name, if `name` is a Millstream interface of a supported version.
fn interface(name: &str) -> Option<&str> {
    let (interface, version) = name.strip_prefix(PACKAGE)?.split_once('@')?;
    version.starts_with(VERSION).then_some(interface)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(names: &[&str]) -> Result<World, ModuleError> {
        let names: Vec<String> = names.iter().map(|name| format!("{PACKAGE}{name}@0.1.0")).collect();
        of_exports(&names.iter().map(String::as_str).collect::<Vec<_>>())
    }

    #[test]
    fn the_exports_say_which_world_it_is() {
        assert_eq!(of(&["lifecycle", "coding"]), Ok(World::Serde));
        assert_eq!(of(&["aggregation", "lifecycle"]), Ok(World::WindowAggregator));
        assert_eq!(of(&["keying", "aggregation", "lifecycle"]), Ok(World::KeyedAggregator));
        let all = of(&["keying", "aggregation", "lifecycle", "migration"]);
        assert_eq!(all, Ok(World::MigratingAggregator));
    }

    #[test]
    fn what_is_missing_or_too_much_is_named() {
        let text = |names: &[&str]| of(names).unwrap_err().to_string();
        assert!(text(&["lifecycle"]).contains("millstream:plugin/aggregation@0.1.0"));
        assert!(text(&["coding"]).contains("lacks the export millstream:plugin/lifecycle@0.1.0"));
        assert!(text(&["lifecycle", "intercepting"]).contains("exports millstream:plugin/intercepting@0.1.0"));
        let both = text(&["lifecycle", "coding", "validation"]);
        assert!(both.contains("coding") && both.contains("validation"), "{both}");
        let migrating = text(&["lifecycle", "aggregation", "migration"]);
        assert!(migrating.contains("lacks the export millstream:plugin/keying@0.1.0"));
    }

    #[test]
    fn a_patch_of_the_interface_fits_and_another_minor_version_does_not() {
        assert_eq!(interface("millstream:plugin/coding@0.1.7"), Some("coding"));
        for other in [
            "millstream:plugin/coding@0.2.0",
            "millstream:plugin/coding",
            "other:plugin/coding@0.1.0",
        ] {
            assert_eq!(interface(other), None, "{other}");
        }
    }

    #[test]
    fn additional_exports_are_ignored_unless_they_are_another_version_of_ours() {
        let with = |extra| {
            of_exports(&[
                extra,
                "millstream:plugin/lifecycle@0.1.0",
                "millstream:plugin/coding@0.1.0",
            ])
        };
        for extra in ["exports", "wasi:cli/run@0.2.0", "millstream:plugin/keying@0.1.0"] {
            assert_eq!(with(extra), Ok(World::Serde), "{extra}");
        }
        assert!(with("millstream:plugin/keying@0.2.0").is_err());
    }
}
