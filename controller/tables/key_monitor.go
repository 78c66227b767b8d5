package tables

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/jobs"
	"github.com/alluviumdb/alluvium/controller/proposer"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/controller/tasks"
	"github.com/alluviumdb/alluvium/internal/awsconf"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/security/keyring"
)

// KeyMonitor tracks the status of encryption keys and locks tables accordingly.
// Set its exported fields before use; options are documented in controller.Config.
type KeyMonitor struct {
	Cluster *proposer.Proposer
	Tables  *Manager

	Log        *slog.Logger
	ID         string
	DeepStore  objstore.Store // used to probe S3-managed keys; may be nil
	Keys       *keyring.Ring  // encryption keys; nil if this controller has none
	KeyCheck   time.Duration
	TableNames func(sql string) ([]string, error)

	keys keyCache
}

// The leader polls every key that a table depends on. While the key provider denies a key, its
// tables are locked (disabled), so that no query reads cached plaintext and no rows are ingested
// that could not be written. An unreachable provider changes nothing.

const (
	// maxConcurrentChecks limits concurrent key checks. keyProbeTime is the timeout for probing an
	// S3-managed key.
	maxConcurrentChecks = 8
	keyProbeTime        = 10 * time.Second
)

// keyCache caches which encryption keys each table uses, and the status of each key. mu is held
// during calls to key providers.
type keyCache struct {
	mu     sync.Mutex
	of     *state.State // the cluster state from which the tables map was computed
	tables map[uint32]*tableKeys

	statuses sync.Map // encryption key name -> keyring.Status of its latest check
}

// tableKeys lists the keys that one table uses.
type tableKeys struct {
	Uses []clusterstate.KeyUse
	// changed is the Unix time in microseconds at which the table's encryption key last changed. It
	// is recomputed when the table's version no longer equals the version field.
	changed int64
	version uint32
	// scanned is when Uses was computed, and stale is true if segments have changed since. keyCache.mu
	// guards stale.
	scanned time.Time
	stale   bool
}

// mayStayStale reports whether the periodic check can do without a scan of the table's changed segments.
// It cannot while an old key is in use, whose revocation must not lock the table after its last segment is
// gone, or if the segment by which it probes a key has been deleted.
func (t *tableKeys) mayStayStale(st *state.State, table uint32) bool {
	return time.Since(t.scanned) < state.ScanInterval(st.Stored(table).Segments) && !slices.ContainsFunc(t.Uses, func(u clusterstate.KeyUse) bool {
		return !u.Current || u.Newest == nil || st.Segment(u.Newest.Name) == nil
	})
}

// requiredKeys returns the keys that the table requires for queries and ingestion.
func (t *tableKeys) requiredKeys(clusterKey string) (keys []string) {
	// Every table needs the cluster-wide encryption key, because rows written with SQL are
	// encrypted with it until they are in a sealed segment.
	if clusterKey != "" {
		keys = append(keys, clusterKey)
	}
	for _, u := range t.Uses {
		if u.Key != "" && (u.Current || u.Segments > 0) {
			keys = append(keys, u.Key)
		}
	}
	return keys
}

// update brings the cache up to st. It scans only the segments of changed, encrypted tables. Unless
// exact is true, it scans a large table only every state.ScanInterval.
func (c *keyCache) update(st *state.State, clusterKey string, exact bool) {
	// filled collects the IDs of the tables whose segments changed since the last update.
	before, filled := c.of, map[uint32]bool{}
	if before == nil {
		before, c.tables = state.New(), map[uint32]*tableKeys{}
	}
	for _, id := range st.ChangedTables(before) {
		filled[id] = true
	}
	c.of = st
	maps.DeleteFunc(c.tables, func(id uint32, _ *tableKeys) bool { return st.Table(id) == nil })
	for tab := range st.Tables() {
		id, was := tab.Id, c.tables[tab.Id]
		if was != nil {
			was.stale = was.stale || filled[id]
		}
		if tab == before.Table(id) && (was == nil || !was.stale || !exact && was.mayStayStale(st, id)) {
			continue
		}
		e := clusterstate.Encryption(tab.ConfigJson)
		// A table that does not encrypt can have segments from an earlier config, so each version is scanned once.
		plain := clusterKey == "" && e.SSE == "" && was == nil && tab.Disabled.GetCode() != clusterstate.TableLocked
		if old := before.Table(id); plain && old != nil && old.Version == tab.Version {
			continue
		}
		t := &tableKeys{Uses: clusterstate.KeyUses(e, clusterKey, st.TableSegments(id)), version: tab.Version, scanned: time.Now()}
		if plain && len(t.Uses) == 0 {
			continue
		}
		if was != nil && was.version == tab.Version {
			t.changed = was.changed
		} else {
			t.changed = tasks.KeyChangedAt(st, tab)
		}
		c.tables[id] = t
	}
}

func (c *keyCache) status(key string) keyring.Status {
	heard, _ := c.statuses.Load(key)
	status, _ := heard.(keyring.Status)
	return status
}

// Survey rechecks each encryption key whose cached status is older than the duration fresh. It
// returns the keys by table ID, and the cluster state that they reflect.
func (mon *KeyMonitor) Survey(ctx context.Context, fresh time.Duration) (*state.State, map[uint32]*tableKeys) {
	return mon.survey(ctx, fresh, true)
}

func (mon *KeyMonitor) survey(ctx context.Context, fresh time.Duration, exact bool) (*state.State, map[uint32]*tableKeys) {
	c := &mon.keys
	c.mu.Lock()
	defer c.mu.Unlock()
	c.update(mon.Cluster.State(), mon.Keys.ClusterKey(), exact)
	wanted := map[string]*pb.Segment{} // maps each key to check to a segment that it encrypts, or to nil
	if key := mon.Keys.ClusterKey(); key != "" {
		wanted[key] = nil
	}
	for _, t := range c.tables {
		for _, u := range t.Uses {
			if u.Key != "" && (u.Current || u.Segments > 0) {
				wanted[u.Key] = cmp.Or(wanted[u.Key], u.Newest)
			}
		}
	}
	for key := range c.statuses.Range {
		if _, ok := wanted[key.(string)]; !ok {
			c.statuses.Delete(key)
		}
	}
	var g safego.Group
	g.SetLimit(maxConcurrentChecks)
	for key, seg := range wanted {
		if time.Since(c.status(key).Checked) >= fresh {
			g.Start(func() error {
				if status := mon.probeKey(ctx, key, seg); ctx.Err() == nil && status.State != "" {
					c.statuses.Store(key, status)
				}
				return nil
			})
		}
	}
	_ = g.Wait() // only a panic is an error, and it has been logged
	return c.of, maps.Clone(c.tables)
}

// probeKey returns the status of a key, or the zero value if it cannot be checked.
func (mon *KeyMonitor) probeKey(ctx context.Context, key string, seg *pb.Segment) keyring.Status {
	switch ofS3 := strings.HasPrefix(key, clusterstate.S3Key); {
	case !ofS3 && mon.Keys != nil:
		return mon.Keys.Check(ctx, key)
	case !ofS3 || seg == nil:
		return keyring.Status{}
	}
	// The key may be accessible only to S3, so test it by reading one byte of a segment that it
	// encrypts.
	ctx, cancel := context.WithTimeout(ctx, keyProbeTime)
	defer cancel()
	object, err := mon.DeepStore.Key(seg.Uri)
	if err == nil {
		err = mon.DeepStore.GetRange(ctx, object, 0, make([]byte, 1))
	}
	was, now := mon.keys.status(key), time.Now()
	status := keyring.Status{Key: key, State: keyring.Usable, Since: now, Checked: now}
	if err != nil {
		status.State = keyring.Unreachable
		if awsconf.KindOf(err) == awsconf.KeyUnusable {
			status.State = keyring.Disabled
		}
		status.Err = &keyring.Error{Key: key, State: status.State, Err: err}
	}
	if status.State == was.State {
		status.Since = was.Since
	}
	return status
}

// LacksKey reports whether the cluster is encrypted but this controller has no cluster key, as
// happens during a rollout. It then cannot check keys and must not archive the state.
func (mon *KeyMonitor) LacksKey() bool {
	encrypts, _ := clusterstate.Encrypts(mon.Cluster.State().Instances())
	return encrypts && mon.Keys == nil
}

// Run calls Reconcile periodically until ctx is done. It runs on the leader.
func (mon *KeyMonitor) Run(ctx context.Context) {
	for pause := min(mon.KeyCheck, jobs.Period); mon.Cluster.Sleep(ctx, pause); pause = mon.KeyCheck {
		if err := mon.Reconcile(ctx); err != nil && ctx.Err() == nil {
			mon.Log.Warn("could not apply key status to tables; retrying", "err", err)
		}
	}
}

// Reconcile checks all keys, locks or unlocks tables accordingly, and propagates keys to
// materialized views.
func (mon *KeyMonitor) Reconcile(ctx context.Context) (err error) {
	if mon.LacksKey() {
		return api.Errorf(http.StatusServiceUnavailable, "cannot check table encryption keys: controller %s was started without --cluster-key", mon.ID)
	}
	st, tables := mon.survey(ctx, 0, false)
	if len(tables) == 0 {
		return nil
	}
	views := mon.viewSources(st)
	for _, id := range slices.Sorted(maps.Keys(tables)) {
		tab, needed := st.Table(id), tables[id].requiredKeys(mon.Keys.ClusterKey())
		for _, source := range views[id] {
			if keys := tables[source.Id]; keys != nil {
				needed = append(needed, keys.requiredKeys("")...)
			}
		}
		if lock := mon.lockCommand(tab, needed); lock != nil {
			_, failed := mon.Cluster.Propose(ctx, &pb.Command{Body: &pb.Command_DisableTable{DisableTable: lock}})
			if err = errors.Join(err, failed); failed == nil && lock.Disabled {
				mon.Log.Error("table locked: encryption key is unavailable", "table", tab.Name, "reason", lock.Reason)
			} else if failed == nil {
				mon.Log.Info("table unlocked: encryption keys are available", "table", tab.Name)
			}
		} else if end := sealForKeyChange(st, tab, tables[id].changed); end != nil {
			_, failed := mon.Cluster.Propose(ctx, &pb.Command{Body: &pb.Command_CommitSegments{CommitSegments: end}})
			err = errors.Join(err, failed)
		}
	}
	return errors.Join(err, mon.propagateKeys(ctx, views))
}

// lockCommand returns the command that locks or unlocks a table, or nil if no change is needed.
func (mon *KeyMonitor) lockCommand(tab *pb.Table, needed []string) *pb.DisableTable {
	was := tab.Disabled
	if was != nil && was.Code != clusterstate.TableLocked {
		return nil
	}
	for _, key := range needed {
		switch s := mon.keys.status(key); {
		case s.State.Locks() && key == was.GetKey() && string(s.State) == was.KeyState:
			return nil
		case s.State.Locks():
			return &pb.DisableTable{TableId: tab.Id, Disabled: true, Reason: s.Err.Error(), Key: key, KeyState: string(s.State)}
		}
	}
	if was == nil || slices.Contains(needed, was.Key) && mon.keys.status(was.Key).State == keyring.Unreachable {
		return nil
	}
	return &pb.DisableTable{TableId: tab.Id, Key: was.Key}
}

// sealForKeyChange returns the command that seals the consuming segments created before the table's
// encryption key changed, because their local files still need the old key. It returns nil if there
// are no such segments.
func sealForKeyChange(st *state.State, tab *pb.Table, changed int64) *pb.CommitSegments {
	if changed == 0 || tab.Disabled != nil {
		return nil
	}
	end := &pb.CommitSegments{TableId: tab.Id}
	for seg := range st.PendingSegments(tab.Id) {
		if seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING && seg.CreatedMicros < changed && len(seg.CommitJobs) == 0 {
			end.Partitions = append(end.Partitions, seg.Partition)
		}
	}
	if len(end.Partitions) == 0 {
		return nil
	}
	return end
}

// AddHealth adds key errors to a health report.
func (mon *KeyMonitor) AddHealth(h map[string]string) {
	mon.Keys.Health(h)
	for key, heard := range mon.keys.statuses.Range {
		if s := heard.(keyring.Status); s.Err != nil && mon.Cluster.IsLeader() && strings.HasPrefix(s.Key, clusterstate.S3Key) {
			h["key "+key.(string)] = s.Err.Error()
		}
	}
	if _, err := clusterstate.ClusterKey(mon.Cluster.State().Instances()); err != nil {
		h["cluster key"] = err.Error()
	}
}

// CheckInstance rejects an instance whose encryption setting differs from the cluster's.
// Controllers are exempt, so that a key can be rolled out one controller at a time.
func (mon *KeyMonitor) CheckInstance(in *pb.Instance) error {
	if in.GetRole() == pb.Role_ROLE_CONTROLLER {
		return nil
	}
	encrypts, _ := clusterstate.Encrypts(mon.Cluster.State().Instances())
	if err := clusterstate.CheckEncrypts(encrypts || mon.Keys != nil, in.GetId(), in.GetClusterKey() != ""); err != nil {
		return api.Errorf(http.StatusPreconditionFailed, "%v", err)
	}
	return nil
}

// KeyStatus returns the cached status of a key, or the zero value.
func (mon *KeyMonitor) KeyStatus(key string) keyring.Status { return mon.keys.status(key) }
