package controller

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/controller/tasks"
	"github.com/alluviumdb/alluvium/internal/access"
	"github.com/alluviumdb/alluvium/internal/auth"
	"github.com/alluviumdb/alluvium/internal/awsconf"
	"github.com/alluviumdb/alluvium/internal/keyring"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// The leader asks for each key that tables depend on whether it can be used. While its keeper says no the tables are locked: disabled,
// as by an operator, so that nobody answers from what he still has in memory and nothing is taken in that could not be written.
// A keeper that is silent changes nothing.

const (
	// keysAtOnce bounds the keys that are asked for together, keyProbeTime how long the deep store may take for one of S3.
	keysAtOnce   = 8
	keyProbeTime = 10 * time.Second
)

// keySurvey is what a controller knows of the keys of tables. Who holds mu may ask their keepers.
type keySurvey struct {
	mu     sync.Mutex
	of     *state.State // that tables follow
	tables map[uint32]*keysOfTable

	heard sync.Map // keyring.Status by key
}

// keysOfTable are the keys of one table.
type keysOfTable struct {
	uses []api.KeyUse
	// changed is when it got its key, as of a version of its definition.
	changed int64
	version uint32
}

// needs returns the keys without which the table cannot answer or take rows.
func (t *keysOfTable) needs(clusterKey string) (keys []string) {
	if clusterKey != "" { // rows of SQL wait under it
		keys = append(keys, clusterKey)
	}
	for _, u := range t.uses {
		if u.Key != "" && (u.Current || u.Segments > 0) {
			keys = append(keys, u.Key)
		}
	}
	return keys
}

// follow brings the tables up to a state. Only the segments of those that have changed and are encrypted are looked at.
func (s *keySurvey) follow(st *state.State, clusterKey string) {
	before, filled := s.of, map[uint32]bool{} // tables whose segments have changed
	if before == nil {
		before, s.tables = state.New(), map[uint32]*keysOfTable{}
	}
	for _, id := range st.ChangedTables(before) {
		filled[id] = true
	}
	s.of = st
	maps.DeleteFunc(s.tables, func(id uint32, _ *keysOfTable) bool { return st.Table(id) == nil })
	for tab := range st.Tables() {
		id, was := tab.Id, s.tables[tab.Id]
		if tab == before.Table(id) && (was == nil || !filled[id]) {
			continue
		}
		e := api.Encryption(tab.ConfigJson)
		if clusterKey == "" && e.SSE == "" && was == nil && tab.Disabled.GetCode() != api.TableLocked {
			continue
		}
		t := &keysOfTable{uses: api.KeyUses(e, clusterKey, st.TableSegments(id)), version: tab.Version}
		if was != nil && was.version == tab.Version {
			t.changed = was.changed
		} else {
			t.changed = tasks.KeyChangedAt(st, tab)
		}
		s.tables[id] = t
	}
}

func (s *keySurvey) status(key string) keyring.Status {
	heard, _ := s.heard.Load(key)
	status, _ := heard.(keyring.Status)
	return status
}

// surveyKeys returns the keys of all tables that have some, after asking for those that were last heard of more than
// a while ago.
func (c *Controller) surveyKeys(ctx context.Context, fresh time.Duration) (*state.State, map[uint32]*keysOfTable) {
	s := &c.keys
	s.mu.Lock()
	defer s.mu.Unlock()
	s.follow(c.State(), c.cfg.Keys.ClusterKey())
	wanted := map[string]*pb.Segment{} // each with a segment that has it, if there is one
	if key := c.cfg.Keys.ClusterKey(); key != "" {
		wanted[key] = nil
	}
	for _, t := range s.tables {
		for _, u := range t.uses {
			if u.Key != "" && (u.Current || u.Segments > 0) {
				wanted[u.Key] = cmp.Or(wanted[u.Key], u.Newest)
			}
		}
	}
	for key := range s.heard.Range {
		if _, ok := wanted[key.(string)]; !ok {
			s.heard.Delete(key)
		}
	}
	var g errgroup.Group
	g.SetLimit(keysAtOnce)
	for key, seg := range wanted {
		if time.Since(s.status(key).Checked) >= fresh {
			g.Go(func() error {
				if status := c.askKey(ctx, key, seg); ctx.Err() == nil && status.State != "" {
					s.heard.Store(key, status)
				}
				return nil
			})
		}
	}
	g.Wait() // none fails
	return s.of, maps.Clone(s.tables)
}

// askKey finds out what state a key is in; there is none if nobody can tell.
func (c *Controller) askKey(ctx context.Context, key string, seg *pb.Segment) keyring.Status {
	switch ofS3 := strings.HasPrefix(key, api.S3Key); {
	case !ofS3 && c.cfg.Keys != nil:
		return c.cfg.Keys.Check(ctx, key)
	case !ofS3 || seg == nil || c.cfg.DeepStore == nil:
		return keyring.Status{}
	}
	// Such a key may be usable through S3 alone, so S3 is asked for a byte.
	ctx, cancel := context.WithTimeout(ctx, keyProbeTime)
	defer cancel()
	object, err := c.cfg.DeepStore.Key(seg.Uri)
	if err == nil {
		err = c.cfg.DeepStore.GetRange(ctx, object, 0, make([]byte, 1))
	}
	was, now := c.keys.status(key), time.Now()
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

// lacksKey tells a controller without a key among those that have one: they get it one after the other. It cannot
// ask for the keys of tables, and must not put the state into the deep store.
func (c *Controller) lacksKey() bool {
	encrypts, _ := api.Encrypts(c.State().Instances())
	return encrypts && c.cfg.Keys == nil
}

// keepKeys has tables follow the states of their keys, as long as this controller leads.
func (c *Controller) keepKeys(ctx context.Context) {
	for pause := min(c.cfg.KeyCheck, jobPeriod); sleep(ctx, ctx, pause); pause = c.cfg.KeyCheck {
		if err := c.followKeys(ctx); err != nil && ctx.Err() == nil {
			c.log.Warn("could not apply key status to tables; retrying", "err", err)
		}
	}
}

// followKeys asks for all keys, and locks tables or brings them back.
func (c *Controller) followKeys(ctx context.Context) (err error) {
	if c.lacksKey() {
		return api.Errorf(http.StatusServiceUnavailable, "controller %s has no --cluster-key", c.cfg.ID)
	}
	st, tables := c.surveyKeys(ctx, 0)
	if len(tables) == 0 {
		return nil
	}
	views := c.viewSources(st)
	for _, id := range slices.Sorted(maps.Keys(tables)) {
		tab, needed := st.Table(id), tables[id].needs(c.cfg.Keys.ClusterKey())
		for _, source := range views[id] {
			if keys := tables[source.Id]; keys != nil {
				needed = append(needed, keys.needs("")...)
			}
		}
		if lock := c.lockOf(tab, needed); lock != nil {
			_, failed := c.propose(ctx, &pb.Command{Body: &pb.Command_DisableTable{DisableTable: lock}})
			if err = errors.Join(err, failed); failed == nil && lock.Disabled {
				c.log.Error("table locked: encryption key is unavailable", "table", tab.Name, "reason", lock.Reason)
			} else if failed == nil {
				c.log.Info("table unlocked: encryption keys are available", "table", tab.Name)
			}
		} else if end := endsForKey(st, tab, tables[id].changed); end != nil {
			_, failed := c.propose(ctx, &pb.Command{Body: &pb.Command_CommitSegments{CommitSegments: end}})
			err = errors.Join(err, failed)
		}
	}
	return errors.Join(err, c.followSources(ctx, views))
}

// lockOf returns the command that locks a table or brings it back, nil where it is as the keys say that it needs.
func (c *Controller) lockOf(tab *pb.Table, needed []string) *pb.DisableTable {
	was := tab.Disabled
	if was != nil && was.Code != api.TableLocked {
		return nil
	}
	for _, key := range needed {
		switch s := c.keys.status(key); {
		case s.State.Locks() && key == was.GetKey() && string(s.State) == was.KeyState:
			return nil
		case s.State.Locks():
			return &pb.DisableTable{TableId: tab.Id, Disabled: true, Reason: s.Err.Error(), Key: key, KeyState: string(s.State)}
		}
	}
	if was == nil || slices.Contains(needed, was.Key) && c.keys.status(was.Key).State == keyring.Unreachable {
		return nil
	}
	return &pb.DisableTable{TableId: tab.Id, Key: was.Key}
}

// endsForKey returns the command that ends the segments which have consumed since before their table got its key, nil for
// none: their files on the disks of servers would need the old one.
func endsForKey(st *state.State, tab *pb.Table, changed int64) *pb.CommitSegments {
	if changed == 0 || tab.Disabled != nil {
		return nil
	}
	end := &pb.CommitSegments{TableId: tab.Id}
	for seg := range st.TableSegments(tab.Id) {
		if seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING && seg.CreatedMicros < changed && len(seg.CommitJobs) == 0 {
			end.Partitions = append(end.Partitions, seg.Partition)
		}
	}
	if len(end.Partitions) == 0 {
		return nil
	}
	return end
}

// keyHealth adds what is wrong with keys to the components of the health.
func (c *Controller) keyHealth(h map[string]string) {
	c.cfg.Keys.Health(h)
	for key, heard := range c.keys.heard.Range {
		if s := heard.(keyring.Status); s.Err != nil && c.leads() && strings.HasPrefix(s.Key, api.S3Key) {
			h["key "+key.(string)] = s.Err.Error()
		}
	}
	if _, err := api.ClusterKey(c.State().Instances()); err != nil {
		h["cluster key"] = err.Error()
	}
}

// checkEncrypts refuses an instance that would keep in clear what the others encrypt, or the other way round. Controllers
// are let in: they get a key one after the other.
func (c *Controller) checkEncrypts(in *pb.Instance) error {
	if in.GetRole() == pb.Role_ROLE_CONTROLLER {
		return nil
	}
	encrypts, _ := api.Encrypts(c.State().Instances())
	if err := api.CheckEncrypts(encrypts || c.cfg.Keys != nil, in.GetId(), in.GetClusterKey() != ""); err != nil {
		return api.Errorf(http.StatusPreconditionFailed, "%v", err)
	}
	return nil
}

// checkKeyName refuses a key that no table of this cluster can have; "" is none.
func (c *Controller) checkKeyName(key string) error {
	switch {
	case key == "":
		return nil
	case c.cfg.Keys == nil:
		return invalid("table config: encryptionConfig.key requires a cluster started with --cluster-key, because rows and min/max values are written to the controller log")
	}
	if err := c.cfg.Keys.CheckName(key); err != nil {
		return invalid("table config: encryptionConfig.key: %v", err)
	}
	return nil
}

// checkKeyChange refuses that a table gets a key which cannot be used, or from somebody who does not keep the keys: whole
// configs are the business of operators. For SQL the broker has seen to the latter. was is the zero value for a new table.
func (c *Controller) checkKeyChange(ctx context.Context, was, next schema.Encryption) error {
	if was == next {
		return nil
	}
	if who := auth.PrincipalOf(ctx); who != nil && !auth.IsAdmin(ctx) && !c.models.of(c.State()).Of(who).Can(access.Keys) {
		return api.Errorf(http.StatusForbidden, "table config: encryptionConfig requires the %s privilege, which user %q does not have", access.Keys, auth.User(ctx))
	}
	if next.Key == was.Key || c.cfg.Keys == nil {
		return nil
	}
	switch s := c.cfg.Keys.Check(ctx, cmp.Or(next.Key, c.cfg.Keys.ClusterKey())); {
	case s.State.Locks():
		return api.Errorf(http.StatusUnprocessableEntity, "table config: encryptionConfig.key: %v", s.Err)
	case s.Err != nil:
		return api.Errorf(http.StatusServiceUnavailable, "table config: encryptionConfig.key: %v", s.Err)
	}
	return nil
}
