package controller

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/raft"
	"github.com/alluviumdb/alluvium/controller/scale"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/controller/tasks"
	"github.com/alluviumdb/alluvium/internal/audit"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Names of cluster settings. The durations override the defaults in controller.Config.
const (
	settingGrace       = "alluvium.reassign.grace"
	settingLoadExpiry  = "alluvium.load.expiry"
	settingRetiredKeep = "alluvium.load.retired.keep" // the older name of settingSnapshots
	settingSnapshots   = "alluvium.snapshot.retention"
	settingDoubtful    = "alluvium.retention.doubtful"
)

// settings maps each cluster setting to its validator.
var settings = map[string]func(value string) error{
	settingGrace:            checkDuration,
	settingLoadExpiry:       checkDuration,
	settingRetiredKeep:      checkDuration,
	settingSnapshots:        checkDuration,
	settingDoubtful:         checkDoubtful,
	settingRebalance:        checkSwitch,
	settingRebalanceDelay:   checkDuration,
	settingRebalanceTimeout: checkDuration,
	settingRebalanceMoves:   checkCount,
	settingRebalanceBytes:   checkCount,
	raft.SettingLinger:      checkDuration,
	tasks.SettingTasks:      checkSwitch,
	tasks.SettingMergeAge:   checkDuration,
}

func init() {
	for _, name := range audit.Settings() {
		settings[name] = func(v string) error { return audit.Check(name, v) }
	}
	// Package gc registers the retention task after this package is initialized.
	for _, kind := range append(tasks.Names(), schema.TaskRetention) {
		settings[stoppedTasks(kind)] = checkSwitch
	}
}

// SettingNames returns the sorted names of the cluster settings. NAME stands for a name that the
// user chooses, and TYPE for a type of task. Each setting needs a description in
// internal/reference/data/cluster-settings.txt.
func SettingNames() []string {
	names := []string{stoppedTasks("TYPE")}
	for name := range settings {
		if !strings.HasPrefix(name, stoppedTasks("")) {
			names = append(names, name)
		}
	}
	for prefix := range prefixedSettings {
		names = append(names, prefix+"NAME")
	}
	slices.Sort(names)
	return names
}

// prefixedSettings holds the checks of the settings whose names end in a name that the user chooses.
var prefixedSettings = map[string]func(name, value string) error{
	resource.BlockPrefix: checkRule,
	resource.LanePrefix:  checkRule,
	resource.QuotaPrefix: func(name, value string) error {
		_, err := resource.ParseQuota(name, value)
		return err
	},
	scale.PolicyPrefix:   scale.Check,
	scale.SchedulePrefix: scale.Check,
	audit.SendPrefix:     func(_, value string) error { return checkReceiver(value) },
}

func checkRule(name, value string) error {
	_, err := resource.ParseRule(name, value)
	return err
}

// settingCheck returns the validator of a cluster setting, or nil for an unknown name.
func settingCheck(name string) func(value string) error {
	for prefix, check := range prefixedSettings {
		// The other checks reject an empty name themselves.
		if strings.HasPrefix(name, prefix) && name != audit.SendPrefix {
			return func(value string) error { return check(name, value) }
		}
	}
	return settings[name]
}

func checkDuration(v string) error {
	d, err := time.ParseDuration(v)
	if err != nil || d < 0 {
		return fmt.Errorf("must be a duration such as 30s, not %q", v)
	}
	return nil
}

// grace returns how long a server keeps its segments after its lease expires.
func (mgr *placementService) grace(st *state.State) time.Duration {
	return durationSetting(st, settingGrace, mgr.ReassignGrace)
}

// snapshotRetention is how long segments of a table stay for snapshots once they were replaced,
// truncated or deleted.
func (c *gcService) snapshotRetention(st *state.State, tab *pb.Table) time.Duration {
	if def, err := api.DecodeTable(tab); err == nil && def.Config.SnapshotRetention != nil {
		return *def.Config.SnapshotRetention
	}
	return durationSetting(st, settingSnapshots, durationSetting(st, settingRetiredKeep, c.RetiredKeep))
}

// durationSetting returns the value of a duration setting, or def if it is unset.
func durationSetting(st *state.State, name string, def time.Duration) time.Duration {
	if d, err := time.ParseDuration(st.Setting(name)); err == nil {
		return d
	}
	return def
}
