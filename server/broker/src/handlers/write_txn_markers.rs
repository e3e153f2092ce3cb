//! WriteTxnMarkers, versions 1–2: ends transactions in partitions that this broker leads, and responds when the markers
//! are committed. Coordinators send it, and so does `kafka-transactions abort`.

use std::ops::RangeInclusive;

use network::Answer;
use protocol::messages::write_txn_markers_request::WriteTxnMarkersRequest;

use crate::components::Components;

pub(crate) const VERSIONS: RangeInclusive<i16> = 1..=2;

pub(crate) fn handle(components: &Components, request: WriteTxnMarkersRequest) -> Answer {
    let committed = components.coordinators.markers.write(request);
    Answer::Later(Box::pin(async { Answer::now(committed.await) }))
}
