package clusterstate

import "time"

// SettingRestoreWindow is the cluster setting for how far back a mistake can be undone.
const SettingRestoreWindow = "alluvium.restore.window"

// DefaultRestoreWindow is the value of SettingRestoreWindow if it is not set.
const DefaultRestoreWindow = 24 * time.Hour

// RestoreWindow returns the length of the restore window, or 0 if it is turned off. setting is the
// value of SettingRestoreWindow.
func RestoreWindow(setting string) time.Duration {
	window, err := time.ParseDuration(setting)
	if err != nil {
		return DefaultRestoreWindow
	}
	return window
}
