//! The shape of a value's plain form, from which a form can be built.

/// Deeper fields, and those beyond the number, are described as any JSON. That also ends a recursive type.
pub(crate) const DEPTH_MAX: usize = 4;
pub(crate) const FIELDS_MAX: usize = 200;

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Outline {
    /// Empty for the whole value.
    pub name: String,
    /// `object`, `string`, `integer`, `number`, `boolean`, `enum`, or `json` for anything else.
    pub kind: &'static str,
    /// The type in the schema's own words, such as `timestamp-millis`.
    pub type_name: String,
    pub is_required: bool,
    pub is_nullable: bool,
    /// In JSON.
    pub default: Option<String>,
    pub doc: Option<String>,
    pub symbols: Vec<String>,
    pub fields: Vec<Outline>,
}

impl Outline {
    pub(crate) fn of(kind: &'static str, type_name: impl Into<String>) -> Self {
        let type_name = type_name.into();
        Outline {
            kind,
            type_name,
            ..Outline::default()
        }
    }
}

/// Whether an object with this many fields is described. `left` counts down from [`FIELDS_MAX`].
pub(crate) fn has_room(left: &mut usize, depth: usize, fields: usize) -> bool {
    let fits = depth < DEPTH_MAX && (1..=*left).contains(&fields);
    *left -= if fits { fields } else { 0 };
    fits
}
