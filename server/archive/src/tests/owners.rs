//! Which cluster may write to an archive.

use super::*;

fn owner(cluster_id: &str, founding: u8) -> Owner {
    Owner {
        cluster_id: cluster_id.to_owned(),
        founding: Uuid::from_bytes([founding; 16]),
    }
}

#[test]
fn a_second_cluster_writes_nothing() {
    let host = Memory::new();
    finish(claim(&host, &owner("first", 1), None)).unwrap();

    let other_id = finish(claim(&host, &owner("second", 1), None));
    assert_eq!(other_id, Err(OwnerError::OtherCluster("first".to_owned())));
    let same_id = finish(claim(&host, &owner("first", 2), None));
    assert_eq!(same_id, Err(OwnerError::OtherFounding));
    assert_eq!(finish(claim(&host, &owner("first", 1), None)), Ok(()));
    assert_eq!(host.writes(), 1);
}

#[test]
fn of_two_clusters_that_find_an_unused_archive_one_wins() {
    let host = Memory::new();
    let slow = owner("slow", 1);
    host.inject("owner", Fault::Freeze);
    let frozen = begin(claim(&host, &slow, None));

    finish(claim(&host, &owner("quick", 2), None)).unwrap();
    assert_eq!(finish(frozen), Err(OwnerError::OtherCluster("quick".to_owned())));
}

#[test]
fn a_recovered_quorum_takes_over_from_its_earlier_founding() {
    let host = Memory::new();
    let earlier = owner("cluster", 1);
    finish(claim(&host, &earlier, None)).unwrap();

    host.inject("owner", Fault::FalseConflict);
    finish(claim(&host, &owner("cluster", 2), Some(earlier.founding))).unwrap();
    assert_eq!(finish(claim(&host, &earlier, None)), Err(OwnerError::OtherFounding));
}
