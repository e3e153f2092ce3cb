//! WriteTxnMarkers, versions 1–2: ends transactions in partitions that this broker leads, and responds when the markers
//! are committed. Coordinators send it, and so does `kafka-transactions abort`.

use std::ops::RangeInclusive;

use network::Answer;
use protocol::messages::write_txn_markers_request::WriteTxnMarkersRequest;

use crate::workers::Workers;

pub(crate) const VERSIONS: RangeInclusive<i16> = 1..=2;

pub(crate) fn handle(workers: &Workers, request: WriteTxnMarkersRequest) -> Answer {
    let committed = workers.coordinators.markers.write(request);
    Answer::Later(Box::pin(async { Answer::now(committed.await) }))
}
