//! The definition of a configuration key, and the builder methods used by the tables in `keys/`.

use crate::check::Check;
use crate::topic_settings::{RESTORE_FROM_KEY, RESTORED_AT_KEY, RESTORED_IDS_KEY};

/// The types of Kafka's configuration definitions. The number is the one that DescribeConfigs gives (KIP-569).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Kind {
    Boolean = 1,
    String = 2,
    Int = 3,
    Short = 4,
    Long = 5,
    Double = 6,
    /// Comma-separated.
    List = 7,
    /// The name of a Java class: kept as text, nothing is loaded.
    Class = 8,
    /// A secret that is never displayed.
    Password = 9,
}

impl Kind {
    /// The protocol code. 0 is reserved for unknown keys.
    #[must_use]
    pub const fn code(self) -> i8 {
        self as i8
    }

    /// The name in Kafka's messages, such as `LONG`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Kind::Boolean => "BOOLEAN",
            Kind::String => "STRING",
            Kind::Int => "INT",
            Kind::Short => "SHORT",
            Kind::Long => "LONG",
            Kind::Double => "DOUBLE",
            Kind::List => "LIST",
            Kind::Class => "CLASS",
            Kind::Password => "PASSWORD",
        }
    }
}

/// The default of a key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DefaultValue {
    /// The key has no default and must be set.
    Required,
    /// The key has no default and is optional.
    Unset,
    Text(&'static str),
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Importance {
    High,
    Medium,
    Low,
}

/// Whether a broker key may change while the broker runs (KIP-226).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum UpdateMode {
    ReadOnly,
    /// Only for one broker, by its id.
    PerBroker,
    /// For one broker or, as a default, for all.
    ClusterWide,
}

/// Whether Millstream supports a key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum KeySupport {
    InEffect,
    /// Parsed, validated and described, but without effect.
    NotYet,
    /// Applies only to the JVM or to Java classes.
    NotApplicable,
    /// Without effect, for the given reason.
    Ignored(&'static str),
}

/// One key of one scope.
#[derive(Clone, Copy, Debug)]
pub struct KeyDefinition {
    pub name: &'static str,
    pub kind: Kind,
    pub default: DefaultValue,
    pub check: Check,
    pub importance: Importance,
    pub update: UpdateMode,
    /// Hidden from DescribeConfigs unless set.
    pub internal: bool,
    pub support: KeySupport,
    /// The broker keys that supply a topic or group key's default. The first one that is set wins.
    pub synonyms: &'static [Synonym],
    /// The description returned by DescribeConfigs.
    pub documentation: &'static str,
}

/// A broker key that gives a topic's or group's default.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Synonym {
    pub name: &'static str,
    /// The conversion factor for synonyms in hours or minutes.
    pub factor: i64,
}

/// A synonym in the same unit.
pub(crate) const fn same(name: &'static str) -> Synonym {
    Synonym { name, factor: 1 }
}

pub(crate) const fn minutes(name: &'static str) -> Synonym {
    Synonym { name, factor: 60_000 }
}

pub(crate) const fn hours(name: &'static str) -> Synonym {
    Synonym {
        name,
        factor: 3_600_000,
    }
}

impl KeyDefinition {
    const fn new(name: &'static str, kind: Kind) -> Self {
        KeyDefinition {
            name,
            kind,
            default: DefaultValue::Unset,
            check: Check::Any,
            importance: Importance::Medium,
            update: UpdateMode::ReadOnly,
            internal: false,
            support: KeySupport::NotYet,
            synonyms: &[],
            documentation: "",
        }
    }

    pub(crate) const fn required(mut self) -> Self {
        self.default = DefaultValue::Required;
        self
    }

    pub(crate) const fn default(mut self, text: &'static str) -> Self {
        self.default = DefaultValue::Text(text);
        self
    }

    pub(crate) const fn check(mut self, check: Check) -> Self {
        self.check = check;
        self
    }

    pub(crate) const fn at_least(self, least: i64) -> Self {
        self.check(Check::AtLeast(least))
    }

    pub(crate) const fn between(self, least: i64, most: i64) -> Self {
        self.check(Check::Between(least, most))
    }

    pub(crate) const fn high(mut self) -> Self {
        self.importance = Importance::High;
        self
    }

    pub(crate) const fn low(mut self) -> Self {
        self.importance = Importance::Low;
        self
    }

    pub(crate) const fn per_broker(mut self) -> Self {
        self.update = UpdateMode::PerBroker;
        self
    }

    pub(crate) const fn cluster_wide(mut self) -> Self {
        self.update = UpdateMode::ClusterWide;
        self
    }

    pub(crate) const fn internal(mut self) -> Self {
        self.internal = true;
        self
    }

    pub(crate) const fn in_effect(mut self) -> Self {
        self.support = KeySupport::InEffect;
        self
    }

    pub(crate) const fn not_applicable(mut self) -> Self {
        self.support = KeySupport::NotApplicable;
        self
    }

    pub(crate) const fn ignored(mut self, reason: &'static str) -> Self {
        self.support = KeySupport::Ignored(reason);
        self
    }

    pub(crate) const fn synonyms(mut self, synonyms: &'static [Synonym]) -> Self {
        self.synonyms = synonyms;
        self
    }

    pub(crate) const fn doc(mut self, sentence: &'static str) -> Self {
        self.documentation = sentence;
        self
    }

    /// Whether the key is Millstream's and belongs to a node. Such keys are never stored in the cluster metadata.
    #[must_use]
    pub fn is_local(&self) -> bool {
        self.name.starts_with("millstream.")
            && !self.name.ends_with(".schema.validation")
            && ![RESTORE_FROM_KEY, RESTORED_AT_KEY, RESTORED_IDS_KEY].contains(&self.name)
    }

    /// Whether the value must be hidden.
    #[must_use]
    pub const fn is_sensitive(&self) -> bool {
        matches!(self.kind, Kind::Password)
    }

    /// The default, if there is one.
    #[must_use]
    pub const fn default_text(&self) -> Option<&'static str> {
        match self.default {
            DefaultValue::Text(text) => Some(text),
            DefaultValue::Required | DefaultValue::Unset => None,
        }
    }
}

macro_rules! constructors {
    ($($function:ident $kind:ident),*) => {
        $(pub(crate) const fn $function(name: &'static str) -> KeyDefinition {
            KeyDefinition::new(name, Kind::$kind)
        })*
    };
}

constructors!(
    boolean Boolean, short Short, int Int, long Long, double Double, string String, list List, class Class,
    password Password
);
