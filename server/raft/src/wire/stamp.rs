//! The tagged field that carries a node's mark. A message without a valid one comes from a node that knows no marks.

use protocol::{Request, Response, UnknownTaggedFields};

use crate::identity::Stamp;

/// Kafka numbers its own tags from 0 and ignores others.
const TAG: u32 = 0x4d53;

pub(crate) fn stamp_request(request: &mut Request, stamp: Option<Stamp>) {
    let fields = match request {
        Request::Vote(it) => &mut it.unknown_tagged_fields,
        Request::BeginQuorumEpoch(it) => &mut it.unknown_tagged_fields,
        Request::EndQuorumEpoch(it) => &mut it.unknown_tagged_fields,
        Request::Fetch(it) => &mut it.unknown_tagged_fields,
        _ => return,
    };
    write(fields, stamp);
}

pub(crate) fn stamp_of_request(request: &Request) -> Option<Stamp> {
    read(match request {
        Request::Vote(it) => &it.unknown_tagged_fields,
        Request::BeginQuorumEpoch(it) => &it.unknown_tagged_fields,
        Request::EndQuorumEpoch(it) => &it.unknown_tagged_fields,
        Request::Fetch(it) => &it.unknown_tagged_fields,
        _ => return None,
    })
}

pub(crate) fn stamp_response(response: &mut Response, stamp: Option<Stamp>) {
    if let Some(fields) = fields_of(response) {
        write(fields, stamp);
    }
}

pub(crate) fn stamp_of_response(response: &mut Response) -> Option<Stamp> {
    read(fields_of(response)?)
}

fn fields_of(response: &mut Response) -> Option<&mut UnknownTaggedFields> {
    Some(match response {
        Response::Vote(it) => &mut it.unknown_tagged_fields,
        Response::BeginQuorumEpoch(it) => &mut it.unknown_tagged_fields,
        Response::EndQuorumEpoch(it) => &mut it.unknown_tagged_fields,
        Response::Fetch(it) => &mut it.unknown_tagged_fields,
        Response::FetchSnapshot(it) => &mut it.unknown_tagged_fields,
        _ => return None,
    })
}

fn write(fields: &mut UnknownTaggedFields, stamp: Option<Stamp>) {
    if let Some(stamp) = stamp {
        fields.push(TAG, stamp.to_string().into());
    }
}

fn read(fields: &UnknownTaggedFields) -> Option<Stamp> {
    Stamp::parse(fields.get(TAG)?)
}
