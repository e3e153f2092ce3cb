//! The codes of all faults. Programs rely on their names, and `docs/reference/faults.md` explains each.

/// The rows `Variant = "name";`.
macro_rules! fault_codes {
    ($($variant:ident = $name:literal;)+) => {
        /// The faults of a cluster sort worst first.
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
        pub enum FaultCode {
            $($variant,)+
        }

        impl FaultCode {
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self {
                    $(FaultCode::$variant => $name,)+
                }
            }
        }
    };
}

fault_codes! {
    // A cluster in which requests fail or readers are stuck
    WorkerDisconnected = "worker_disconnected";
    NoQuorum = "no_quorum";
    OfflinePartitions = "offline_partitions";
    UnderMinIsrPartitions = "under_min_isr_partitions";
    OutdatedAcls = "outdated_acls";
    HangingTransaction = "hanging_transaction";

    // A cluster with less margin for the next failure
    CorruptRecords = "corrupt_records";
    TruncatedRecords = "truncated_records";
    LostSchemas = "lost_schemas";
    StalledQueue = "stalled_queue";
    UnauthorizedNodes = "unauthorized_nodes";
    DuplicateAddress = "duplicate_address";
    OfflineDirectory = "offline_directory";
    FullDisk = "full_disk";
    FencedBroker = "fenced_broker";
    UnreachableBroker = "unreachable_broker";
    UnderReplicatedPartitions = "under_replicated_partitions";
    BalanceBlocked = "balance_blocked";
    RestoringTopic = "restoring_topic";
    ArchiveDamaged = "archive_damaged";
    BackupOverdue = "backup_overdue";
    ArchiveBehind = "archive_behind";
    LongTransaction = "long_transaction";
    ReplacedVoter = "replaced_voter";
    LaggingVoter = "lagging_voter";
    StandaloneConfiguration = "standalone_configuration";
    UncleanablePartitions = "uncleanable_partitions";
    StrayPartitions = "stray_partitions";
    IgnoredRemoteStorage = "ignored_remote_storage";
    UnenforcedAcls = "unenforced_acls";
    Certificate = "certificate";
    UnenforcedValidator = "unenforced_validator";
    SourceFailed = "source_failed";
    InvalidConnections = "invalid_connections";
    ProcessorFault = "processor_fault";

    // Processors, pipelines and sinks
    AbandonedInput = "abandoned_input";
    ClockSkew = "clock_skew";
    ClosingWindows = "closing_windows";
    DeletedUnread = "deleted_unread";
    IgnoredTopicPlugins = "ignored_topic_plugins";
    IncompleteCounts = "incomplete_counts";
    KeylessRecords = "keyless_records";
    LateRecords = "late_records";
    MisorderedRecords = "misordered_records";
    MixedOutput = "mixed_output";
    MixedState = "mixed_state";
    OpenTransaction = "open_transaction";
    OverdueResults = "overdue_results";
    ProcessorFailed = "processor_failed";
    ProcessorRejecting = "processor_rejecting";
    ProcessorRetrying = "processor_retrying";
    RejectedRecords = "rejected_records";
    RejectedResults = "rejected_results";
    RepeatedAfterCrash = "repeated_after_crash";
    RepeatedInput = "repeated_input";
    RepeatedOutput = "repeated_output";
    SinkBlocked = "sink_blocked";
    SinkNearRetention = "sink_near_retention";
    SplitKeys = "split_keys";
    SummedUpdates = "summed_updates";
    Throttled = "throttled";
    UnclearTimeUnit = "unclear_time_unit";
    UncorrectedResults = "uncorrected_results";
    UnfinishedChange = "unfinished_change";
    UnmatchedRecords = "unmatched_records";
    UnusedTimeField = "unused_time_field";
    UpstreamFault = "upstream_fault";
    ValuelessRecords = "valueless_records";
    WaitsForUpstream = "waits_for_upstream";

    // Disks, groups and queues, which only the overview judges
    DiskFilling = "disk_filling";
    GroupBeyondEnd = "group_beyond_end";
    GroupMissedRecords = "group_missed_records";
    GroupsBehind = "groups_behind";
    QueueMissedRecords = "queue_missed_records";
    QueuesBehind = "queues_behind";
}

impl FaultCode {
    /// Whether requests to the cluster fail or readers are stuck now.
    #[must_use]
    pub fn is_outage(self) -> bool {
        self <= FaultCode::HangingTransaction
    }
}
