//! The metrics of backups. A node without an archive has none.

use std::sync::Arc;

use broker::{BackupFigures, Backups};
use gateway::{Figure, Figures};

pub(crate) fn of_backups(backups: Option<&Backups>) -> Figures {
    let sample = backups.map(Backups::figures);
    Arc::new(move || {
        sample
            .as_ref()
            .and_then(|sample| sample())
            .map(described)
            .unwrap_or_default()
    })
}

fn described(figures: BackupFigures) -> Vec<Figure> {
    vec![
        Figure::gauge(
            "millstream_backup_age_seconds",
            "Age of the newest complete backup point, or -1 if there is none.",
            figures.age.map_or(-1.0, |age| age.as_secs_f64()),
        ),
        Figure::counter(
            "millstream_backup_points_total",
            "Complete backup points that this broker has coordinated.",
            figures.points,
        ),
        Figure::counter(
            "millstream_backup_failures_total",
            "Attempts of this broker that have given no complete backup point.",
            figures.failures,
        ),
        Figure::gauge(
            "millstream_backup_hold_max_seconds",
            "Longest time for which a backup point has held back the acknowledgements of this broker.",
            figures.longest_hold.as_secs_f64(),
        ),
        Figure::counter(
            "millstream_archive_requests_total",
            "Requests to the archive.",
            figures.requests,
        ),
        Figure::counter(
            "millstream_archive_request_errors_total",
            "Failed requests to the archive.",
            figures.failed_requests,
        ),
        Figure::counter(
            "millstream_archive_uploaded_bytes_total",
            "Bytes written to the archive.",
            figures.uploaded_bytes,
        ),
    ]
}
