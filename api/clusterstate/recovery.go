package clusterstate

// SettingRecoveredFrom lists the IDs of the clusters that this cluster replaced after a loss of
// quorum, in the format of SettingRestoredFrom. Their servers may join it with their data
// directories. Only the recovery writes this setting.
const SettingRecoveredFrom = "alluvium.recovered.from"

// RecoveryEndReason returns the reason that a recovery records when it ends the consuming segments
// of write partitions. clusterID identifies the cluster that lost its quorum.
func RecoveryEndReason(clusterID string) string { return "recovery of cluster " + clusterID }
