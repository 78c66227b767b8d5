package clusterstate

// SettingRecoveredFrom lists the IDs of the clusters that this cluster replaced after a loss of
// quorum, in the format of SettingRestoredFrom. Their servers may join it with their data
// directories. Only the recovery writes this setting.
const SettingRecoveredFrom = "alluvium.recovered.from"

// RecoveryEndReason returns the pb.Segment.EndReason that marks segments closed by a recovery from
// the loss of the controller quorum. The recovery closes all segments that were receiving SQL
// writes. clusterID identifies the cluster that lost its quorum.
func RecoveryEndReason(clusterID string) string { return "recovery of cluster " + clusterID }

// DiscardedHealth is the health component with which a server reports the files that it set aside in a recovery.
const DiscardedHealth = "recovery"
