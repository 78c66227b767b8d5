// Package settings defines and validates cluster settings. Their values are stored in the cluster
// state.
package settings

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/raft"
	"github.com/alluviumdb/alluvium/controller/scale"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/controller/tasks"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/security/audit"
	"github.com/alluviumdb/alluvium/security/audit/sink"
	"github.com/alluviumdb/alluvium/security/auth"
)

// Names of cluster settings. ReassignGrace overrides the default in controller.Config.
const (
	ReassignGrace     = "alluvium.reassign.grace"
	LoadExpiry        = "alluvium.load.expiry"
	SnapshotRetention = "alluvium.snapshot.retention"
	ImplausibleTime   = "alluvium.retention.implausible_time"
)

const (
	// DefaultLoadExpiry is how long an uncommitted batch load may be idle.
	DefaultLoadExpiry = 24 * time.Hour
	// DefaultSnapshotRetention is how long replaced segments are retained for queries that read an older snapshot.
	DefaultSnapshotRetention = 15 * time.Minute
)

// validators maps each cluster setting to its validator.
var validators = map[string]func(value string) error{
	ReassignGrace:         checkDuration,
	LoadExpiry:            checkDuration,
	SnapshotRetention:     checkDuration,
	ImplausibleTime:       checkImplausibleTime,
	Rebalance:             checkSwitch,
	RebalanceDelay:        checkDuration,
	RebalanceTimeout:      checkDuration,
	RebalanceMoves:        checkCount,
	RebalanceBytes:        checkCount,
	auth.SettingOrigins:   auth.CheckOrigins,
	raft.SettingLinger:    checkDuration,
	tasks.SettingTasks:    checkSwitch,
	tasks.SettingMergeAge: checkDuration,

	clusterstate.SettingQueryLog:      checkSwitch,
	clusterstate.SettingReplication:   checkReplication,
	clusterstate.SettingRestoreWindow: checkDuration,
}

func init() {
	for _, name := range audit.Settings() {
		validators[name] = func(v string) error { return audit.Check(name, v) }
	}
	// Add the retention task explicitly. It is not in tasks.Names yet, because package gc registers
	// it after this package is initialized.
	for _, kind := range append(tasks.Names(), schema.TaskRetention) {
		validators[TaskSwitch(kind)] = checkSwitch
	}
}

// Names returns the sorted names of the cluster settings. NAME stands for a name that the
// user chooses, and TYPE for a type of task. Each setting needs a description in
// internal/reference/data/cluster-settings.txt.
func Names() []string {
	names := []string{TaskSwitch("TYPE")}
	for name := range validators {
		if !strings.HasPrefix(name, TaskSwitch("")) {
			names = append(names, name)
		}
	}
	for prefix := range prefixedSettings {
		names = append(names, prefix+"NAME")
	}
	slices.Sort(names)
	return names
}

// prefixedSettings holds the validators for settings whose names consist of a fixed prefix and a
// user-chosen suffix.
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

// Validator returns the validator of a cluster setting, or nil for an unknown name.
func Validator(name string) func(value string) error {
	for prefix, check := range prefixedSettings {
		// audit.SendPrefix without a receiver name is not a setting. The validators of the other
		// prefixes reject an empty suffix themselves.
		if strings.HasPrefix(name, prefix) && name != audit.SendPrefix {
			return func(value string) error { return check(name, value) }
		}
	}
	return validators[name]
}

func checkDuration(v string) error {
	d, err := time.ParseDuration(v)
	if err != nil || d < 0 {
		return fmt.Errorf("must be a duration such as 30s, not %q", v)
	}
	return nil
}

// Duration returns the value of a duration setting, or def if it is unset.
func Duration(st *state.State, name string, def time.Duration) time.Duration {
	if d, err := time.ParseDuration(st.Setting(name)); err == nil {
		return d
	}
	return def
}

// Cluster settings about moving segments, see balance.Limits.
const (
	Rebalance        = "alluvium.rebalance"
	RebalanceDelay   = "alluvium.rebalance.delay"
	RebalanceMoves   = "alluvium.rebalance.moves"
	RebalanceBytes   = "alluvium.rebalance.bytes"
	RebalanceTimeout = "alluvium.rebalance.timeout"
)

func checkSwitch(v string) error {
	if v != "on" && v != "off" {
		return fmt.Errorf("must be on or off, not %q", v)
	}
	return nil
}

func checkCount(v string) error {
	if n, err := strconv.ParseInt(v, 10, 64); err != nil || n < 0 {
		return fmt.Errorf("must be an integer (0 for no limit), not %q", v)
	}
	return nil
}

func checkReplication(v string) error {
	if n, err := strconv.Atoi(v); err != nil || n < 1 {
		return fmt.Errorf("must be a positive integer, not %q", v)
	}
	return nil
}

// The values of alluvium.retention.implausible_time, the policy for segments with implausible
// timestamps.
const (
	ImplausibleKeep    = "keep"    // never expire segments with implausible timestamps
	ImplausibleArrival = "arrival" // expire by arrival time instead of the implausible timestamps
	ImplausibleDelete  = "delete"  // expire by row timestamps even if they are implausible
)

func checkImplausibleTime(v string) error {
	switch v {
	case ImplausibleKeep, ImplausibleArrival, ImplausibleDelete:
		return nil
	}
	return fmt.Errorf("must be %s, %s or %s, not %q", ImplausibleKeep, ImplausibleArrival, ImplausibleDelete, v)
}

func checkReceiver(address string) error {
	_, err := sink.Parse(address)
	return err
}

// TaskSwitch returns the name of the setting that turns a task type on or off.
func TaskSwitch(kind string) string { return tasks.SettingTasks + "." + kind }

// Check returns a 400 error for an unknown setting or an invalid value.
func Check(name, value string) error {
	check := Validator(name)
	if check == nil {
		known := make([]string, 0, len(validators))
		for k := range validators {
			known = append(known, k)
		}
		return apierr.Invalid("unrecognized cluster setting %q%s", name, apierr.DidYouMean(name, known))
	}
	if err := check(value); err != nil {
		return apierr.Invalid("%s %v", name, err)
	}
	return nil
}
