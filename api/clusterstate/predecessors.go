package clusterstate

import (
	"strings"
)

// SettingRestoredFrom is an internal cluster setting: the IDs of the clusters that this cluster was
// restored from, directly or indirectly, oldest first and separated by spaces.
const SettingRestoredFrom = "alluvium.restored.from"

// Predecessors returns the cluster IDs in a value of SettingRestoredFrom or SettingRecoveredFrom.
// It also accepts commas, which stored values of SettingRecoveredFrom may have as separators.
func Predecessors(setting string) []string {
	return strings.Fields(strings.ReplaceAll(setting, ",", " "))
}

// AppendPredecessor appends clusterID to setting, which is the value of SettingRestoredFrom or
// SettingRecoveredFrom, and returns the new value.
func AppendPredecessor(setting, clusterID string) string {
	return strings.Join(append(Predecessors(setting), clusterID), " ")
}

// InternalSetting reports whether a cluster setting is maintained by the cluster itself. Users can
// neither list nor change such a setting.
func InternalSetting(name string) bool {
	return name == SettingRestoredFrom || name == SettingRecoveredFrom
}
