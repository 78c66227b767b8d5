package status

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"sync"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/metering"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/members"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// overQuota returns a description of the violation for each table that exceeds a cluster-level
// storage quota, by table ID. It first adds the bytes in more to the sizes of the tables with those IDs.
func (a *Accountant) overQuota(st *state.State, more map[uint32]int64) map[uint32]string {
	rules := resource.ParseRules(maps.Collect(st.Settings()))
	if !rules.LimitsStorage() {
		return nil
	}
	var ids []uint32
	var stored []resource.Stored
	unstaged := st.UnstagedBytes()
	for tab := range st.Tables() {
		def, err := clusterstate.DecodeTable(tab)
		if err != nil {
			continue // the health check reports tables that cannot be decoded
		}
		t := metering.StoredOf(def, a.Authz.Model(st), st.Stored(tab.Id).Bytes+unstaged[tab.Id]+more[tab.Id])
		ids, stored = append(ids, tab.Id), append(stored, t)
	}
	out := map[uint32]string{}
	for i, why := range rules.StorageViolations(stored) {
		out[ids[i]] = why
	}
	return out
}

// EnforceQuotas pauses ingestion for tables over their storage quota or the RecordLimit, and resumes it once they fit.
// Queries are unaffected. It also seals the tables whose write blocks bring their owner close to the RecordLimit.
func (a *Accountant) EnforceQuotas(ctx context.Context) error {
	st := a.Cluster.State()
	full, observe := a.overQuota(st, nil), sync.OnceValue(func() map[string]members.Observation { return a.Reporter.Liveness.Observe(ctx) })
	discounts := map[uint32]int64{} // negative
	for tab := range st.Tables() {
		def, err := clusterstate.DecodeTable(tab)
		if err != nil || st.Counterpart(tab) == nil || cmp.Or(overOwnQuota(def, st.Stored(tab.Id).Bytes), full[tab.Id]) == "" {
			continue
		}
		if bytes := moveAllowance(st, tab, def, observe(), a.Now()); bytes > 0 {
			discounts[tab.Id] = -bytes
		}
	}
	discounted := full
	if len(discounts) > 0 {
		discounted = a.overQuota(st, discounts)
	}
	for tab := range st.Tables() {
		if a.Records.shouldSeal(st, tab) {
			if _, err := a.Cluster.ProposeSeal(ctx, tab.Id, true); err != nil {
				return err
			}
		}
		def, err := clusterstate.DecodeTable(tab)
		if err != nil || !def.Source().HasStream() {
			continue
		}
		used := st.Stored(tab.Id).Bytes
		why := cmp.Or(overOwnQuota(def, used), full[tab.Id])
		// The other tables under a shared quota stay paused, because they would use up the allowance.
		if discount := discounts[tab.Id]; discount < 0 && cmp.Or(overOwnQuota(def, used+discount), discounted[tab.Id]) == "" {
			why = ""
		}
		if err := a.Records.CheckOwner(st, tab); err != nil {
			why = err.Error()
		}
		over := why != ""
		if over == (tab.Pause != nil) || !over && tab.Pause.Code != state.PauseByQuota {
			continue
		}
		cmd := &pb.PauseTable{TableId: tab.Id, Paused: over, Code: state.PauseByQuota, Reason: why}
		if over {
			cmd.CaughtUp = caughtUpPartitions(st, tab, observe())
		}
		if _, err := a.Cluster.Propose(ctx, &pb.Command{Body: &pb.Command_PauseTable{PauseTable: cmd}}); err != nil {
			return err
		}
		a.Log.Warn("storage quota status changed", "table", tab.Name, "paused", over, "reason", why)
	}
	return nil
}

// overOwnQuota describes the violation of a table's quota.storage, or returns "".
func overOwnQuota(def *schema.Table, used int64) string {
	if quota := def.Config.Quota.StorageBytes; quota > 0 && used > quota {
		return fmt.Sprintf("its segments use %d bytes, but quota.storage allows %d", used, quota)
	}
	return ""
}

// CheckQuota returns a 403 error if size more bytes would exceed a storage quota, or if the table's owner exceeds the
// RecordLimit. Presigned uploads count from the moment they are signed.
func (a *Accountant) CheckQuota(tab *pb.Table, size int64) error {
	def, err := clusterstate.DecodeTable(tab)
	if err != nil {
		return err
	}
	st := a.Cluster.State()
	if quota := def.Config.Quota.StorageBytes; quota > 0 {
		if used := st.Stored(tab.Id).Bytes + st.UnstagedBytes()[tab.Id]; used+size > quota {
			return api.Errorf(http.StatusForbidden,
				"storage quota exceeded: table %q uses %d bytes and cannot grow by %d bytes, because quota.storage is %d bytes",
				tab.Name, used, size, quota)
		}
	}
	if err := a.Records.CheckOwner(st, tab); err != nil {
		return api.Errorf(http.StatusForbidden, "table %q cannot grow: %v", tab.Name, err)
	}
	if why := a.overQuota(st, map[uint32]int64{tab.Id: size})[tab.Id]; why != "" {
		return api.Errorf(http.StatusForbidden, "storage quota exceeded: table %q cannot grow by %d bytes: %s (including this load)", tab.Name, size, why)
	}
	return nil
}
