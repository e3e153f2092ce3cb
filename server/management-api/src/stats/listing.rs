//! What the lists and histories share: searching, sorting, paging and the range.

use gateway::problem::Problem;
use gateway::routes::parameters::checked_limit;
use monitor::stats::series::HistoryRange;
use serde::Deserialize;
use utoipa::{IntoParams, ToSchema};

const LIMIT_DEFAULT: usize = 100;
const LIMIT_MAX: usize = 20_000;

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct HistoryParameters {
    /// How far the history goes back. Defaults to `auto`.
    pub(super) range: Option<HistoryRange>,
    /// Wait for a new sample, also in a large cluster.
    #[serde(default)]
    pub(super) fresh: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Direction {
    Asc,
    Desc,
}

/// A value to sort by.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum SortKey<'a> {
    Text(&'a str),
    Number(i64),
}

/// The wanted part of a list.
pub(super) struct Listing {
    /// In lowercase.
    search: String,
    direction: Option<Direction>,
    offset: usize,
    limit: usize,
}

impl Listing {
    pub(super) fn new(
        search: Option<String>,
        direction: Option<Direction>,
        offset: Option<usize>,
        limit: Option<usize>,
    ) -> Result<Self, Problem> {
        let limit = checked_limit(limit, LIMIT_DEFAULT, LIMIT_MAX)?;
        Ok(Listing {
            search: search.unwrap_or_default().to_lowercase(),
            direction,
            offset: offset.unwrap_or(0),
            limit,
        })
    }

    pub(super) fn matches(&self, name: &str) -> bool {
        self.search.is_empty() || name.to_lowercase().contains(&self.search)
    }

    /// Unknown values come last in both directions. Equal rows keep their order, so pages do not overlap.
    pub(super) fn page<T>(&self, mut rows: Vec<(Option<SortKey<'_>>, T)>) -> impl Iterator<Item = T> {
        rows.sort_by(|(one, _), (other, _)| match (one, other, self.direction) {
            (Some(_), Some(_), Some(Direction::Asc)) | (Some(SortKey::Text(_)), Some(_), None) => one.cmp(other),
            _ => other.cmp(one),
        });
        rows.into_iter().skip(self.offset).take(self.limit).map(|(_, row)| row)
    }
}
