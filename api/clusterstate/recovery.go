package clusterstate

// SettingRecoveredFrom lists the IDs of the clusters that this cluster replaced after a loss of
// quorum, in the format of SettingRestoredFrom. Their servers may join it with their data
// directories. Only the recovery writes this setting.
const SettingRecoveredFrom = "alluvium.recovered.from"

// RecoveryEndReason is the end reason of the write segments that were consuming when the cluster
// with the given ID lost its quorum.
func RecoveryEndReason(clusterID string) string { return "recovery of cluster " + clusterID }
