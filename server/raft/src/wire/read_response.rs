//! Checks and converts incoming responses. Each function returns `None` for an invalid response.

use model::{BrokerId, ControllerEpoch, ErrorCode, Offset};
use protocol::messages::fetch_response::FetchResponse;
use protocol::messages::fetch_snapshot_response::FetchSnapshotResponse;
use protocol::{Response, Text};

use crate::message::{Body, LeaderHint, Reply};
use crate::{Address, LogEnd, SnapshotId};

pub(crate) fn read_response(response: Response) -> Option<Reply> {
    match response {
        Response::Vote(response) if response.error_code != 0 => bare(response.error_code),
        Response::Vote(response) => {
            let partition = response.topics.first()?.partitions.first()?;
            let nodes = response.node_endpoints.iter().map(|it| (it.node_id, &it.host, it.port));
            let leader = hint(partition.leader_id, partition.leader_epoch, nodes);
            let body = if partition.vote_granted {
                Body::Granted
            } else {
                Body::None
            };
            reply(partition.error_code, leader, body)
        }
        Response::BeginQuorumEpoch(response) if response.error_code != 0 => bare(response.error_code),
        Response::BeginQuorumEpoch(response) => {
            let partition = response.topics.first()?.partitions.first()?;
            let nodes = response.node_endpoints.iter().map(|it| (it.node_id, &it.host, it.port));
            let leader = hint(partition.leader_id, partition.leader_epoch, nodes);
            reply(partition.error_code, leader, Body::None)
        }
        Response::EndQuorumEpoch(response) if response.error_code != 0 => bare(response.error_code),
        Response::EndQuorumEpoch(response) => {
            let partition = response.topics.first()?.partitions.first()?;
            let nodes = response.node_endpoints.iter().map(|it| (it.node_id, &it.host, it.port));
            let leader = hint(partition.leader_id, partition.leader_epoch, nodes);
            reply(partition.error_code, leader, Body::None)
        }
        Response::Fetch(response) if response.error_code != 0 => bare(response.error_code),
        Response::Fetch(response) => fetch(&response),
        Response::FetchSnapshot(response) if response.error_code != 0 => bare(response.error_code),
        Response::FetchSnapshot(response) => fetch_snapshot(&response),
        Response::AddRaftVoter(response) => bare(response.error_code),
        Response::RemoveRaftVoter(response) => bare(response.error_code),
        Response::UpdateRaftVoter(response) => bare(response.error_code),
        Response::ApiVersions(response) => {
            let feature = response.supported_features.iter().find(|it| it.name == "kraft.version");
            let (least, greatest) = feature.map_or((0, 0), |it| (it.min_version, it.max_version));
            reply(response.error_code, None, Body::KRaftVersions(least, greatest))
        }
        _ => None,
    }
}

fn reply(code: i16, leader: Option<LeaderHint>, body: Body) -> Option<Reply> {
    ErrorCode::from_code(code).map(|code| Reply { code, leader, body })
}

fn bare(code: i16) -> Option<Reply> {
    reply(code, None, Body::None)
}

fn hint<'a>(
    id: i32,
    epoch: i32,
    mut nodes: impl Iterator<Item = (i32, &'a Text, impl TryInto<u16>)>,
) -> Option<LeaderHint> {
    let address = nodes.find(|(node, ..)| *node == id).and_then(|(_, host, port)| {
        Some(Address {
            host: host.clone(),
            port: port.try_into().ok()?,
        })
    });
    Some(LeaderHint {
        epoch: ControllerEpoch::from_wire(epoch)?,
        id: BrokerId::from_wire(id),
        address,
    })
}

fn position(epoch: i32, offset: i64) -> Option<(ControllerEpoch, Offset)> {
    ControllerEpoch::from_wire(epoch).zip(Offset::from_wire(offset))
}

fn fetch(response: &FetchResponse) -> Option<Reply> {
    let partition = response.responses.first()?.partitions.first()?;
    let (leader, diverging, snapshot) = (
        &partition.current_leader,
        &partition.diverging_epoch,
        &partition.snapshot_id,
    );
    let body = if partition.error_code != 0 {
        if partition.high_watermark == 0 {
            Body::EmptyNode
        } else {
            Body::None
        }
    } else if let Some((epoch, offset)) = position(diverging.epoch, diverging.end_offset) {
        Body::Diverging(LogEnd { epoch, offset })
    } else if let Some((epoch, end_offset)) = position(snapshot.epoch, snapshot.end_offset) {
        Body::Snapshot(SnapshotId { end_offset, epoch })
    } else {
        Body::Records {
            bytes: partition.records.clone().unwrap_or_default(),
            log_start: Offset::from_wire(partition.log_start_offset).unwrap_or_default(),
            high_watermark: Offset::from_wire(partition.high_watermark),
        }
    };
    let nodes = response.node_endpoints.iter().map(|it| (it.node_id, &it.host, it.port));
    reply(
        partition.error_code,
        hint(leader.leader_id, leader.leader_epoch, nodes),
        body,
    )
}

fn fetch_snapshot(response: &FetchSnapshotResponse) -> Option<Reply> {
    let partition = response.topics.first()?.partitions.first()?;
    let body = if partition.error_code == 0 {
        let (epoch, end_offset) = position(partition.snapshot_id.epoch, partition.snapshot_id.end_offset)?;
        Body::SnapshotPart {
            id: SnapshotId { end_offset, epoch },
            position: partition.position.try_into().ok()?,
            size: partition.size.try_into().ok()?,
            bytes: partition.unaligned_records.clone(),
        }
    } else {
        Body::None
    };
    let leader = &partition.current_leader;
    let nodes = response.node_endpoints.iter().map(|it| (it.node_id, &it.host, it.port));
    reply(
        partition.error_code,
        hint(leader.leader_id, leader.leader_epoch, nodes),
        body,
    )
}
