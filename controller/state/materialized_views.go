package state

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
)

// viewDefinition holds the fields of a materialized view's JSON definition that the state machine
// needs. catalog.Definition documents them.
type viewDefinition struct {
	Store, Rollup   uint32
	Empty           bool
	RefreshInterval time.Duration
	BaseColumns     []uint32

	Retention, BucketWidth time.Duration
	CompleteFromMicros     int64
	// ExtendedIndex is the log index at which Retention last grew. Only the state machine uses it.
	ExtendedIndex uint64
}

// definitionOf returns the zero value unless o is a materialized view.
func definitionOf(o *pb.SQLObject) (def viewDefinition) {
	if o.GetKind() != "materialized view" || json.Unmarshal(o.Definition, &def) != nil {
		return viewDefinition{}
	}
	return def
}

// ViewOf returns the materialized view whose rows a table stores, or nil.
func (s *State) ViewOf(tab *pb.Table) *pb.SQLObject { return s.Object(tab.GetView().GetId()) }

// FrozenInto returns, in ascending order, the IDs of the tables in which live views keep the groups of a
// table's expired rows.
func (s *State) FrozenInto(table uint32) (ids []uint32) {
	for id := range valuesWithPrefix(s.liveViews, key32(table)) {
		if s.ViewOf(s.Table(id)) != nil {
			ids = append(ids, id)
		}
	}
	return ids
}

// liveViewKey returns the key of a view's storage table in State.liveViews. tab may be nil.
func liveViewKey(tab *pb.Table) string {
	return key32(tab.GetView().GetBaseTable()) + key32(tab.GetId())
}

// linkStorage records a new or changed materialized view in its storage table.
func (t *tx) linkStorage(o *pb.SQLObject) {
	def := definitionOf(o)
	link := &pb.StoredView{Id: o.Id, BaseTable: def.Rollup, RefreshIntervalMicros: def.RefreshInterval.Microseconds()}
	tab := t.Table(def.Store)
	if tab == nil || proto.Equal(tab.View, link) {
		return
	}
	tab = clone(tab)
	if tab.View == nil && def.Rollup == 0 && !def.Empty {
		tab.Refresh = &pb.RefreshStatus{SucceededMicros: t.cmd.TimeMicros}
	}
	tab.View = link
	t.setTable(tab)
}

// recordExtension notes in next, a new version of the view old, which groups an earlier retention period may
// have cut. They must stay hidden under a longer period. Only the time of the commit bounds them, so the
// broker cannot do this.
func (t *tx) recordExtension(old, next *pb.SQLObject) (err error) {
	def := definitionOf(old)
	if def.Retention == 0 {
		return nil
	}
	if definitionOf(next).Retention > def.Retention {
		def.ExtendedIndex = t.Index
		if t.Table(def.Store).GetRefresh().GetSucceededMicros() != 0 { // otherwise no row has been frozen
			limit := time.UnixMicro(t.cmd.TimeMicros).Truncate(time.Minute).Add(time.Minute - def.Retention) // rounded as in queries
			def.CompleteFromMicros = max(cmp.Or(def.CompleteFromMicros, math.MinInt64), limit.UnixMicro())
		}
	}
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(next.Definition, &fields); err != nil || fields == nil {
		return apierr.Invalid("the definition of materialized view %q is not a JSON object", next.Name)
	}
	fields["completeFromMicros"], fields["extendedIndex"] = fmt.Append(nil, def.CompleteFromMicros), fmt.Append(nil, def.ExtendedIndex)
	next.Definition, err = json.Marshal(fields)
	return err
}

// CheckViewRetention rejects a change of a table's retention that contradicts that of a live view. The
// table can be the base table or the storage table of that view.
func (s *State) CheckViewRetention(table uint32, was, next time.Duration) error {
	own := s.ViewOf(s.Table(table))
	switch period := definitionOf(own).Retention; {
	case next == was:
		return nil
	case period != 0 && next != period:
		return apierr.Invalid("use ALTER MATERIALIZED VIEW to change the retention of %q", own.Name)
	}
	for _, id := range s.FrozenInto(table) {
		view := s.ViewOf(s.Table(id))
		if def := definitionOf(view); next+def.BucketWidth > def.Retention {
			return apierr.Invalid("the retention of materialized view %q must cover the table's retention plus one time bucket: extend it first", view.Name)
		}
	}
	return nil
}

// recordRefresh records the outcome of a refresh, unless the table has been dropped. failure is "" for a success.
func (t *tx) recordRefresh(table uint32, failure string) {
	if t.Table(table) == nil {
		return
	}
	tab := clone(t.Table(table))
	old := tab.Refresh
	tab.Refresh = &pb.RefreshStatus{SucceededMicros: t.cmd.TimeMicros, ReplacedIndex: old.GetReplacedIndex()}
	if failure != "" {
		tab.Refresh.SucceededMicros, tab.Refresh.FailedMicros, tab.Refresh.Error = old.GetSucceededMicros(), t.cmd.TimeMicros, failure
	}
	t.setTable(tab)
}

// recordReplacement records a REFRESH that replaces the rows of a storage table in this log entry.
func (t *tx) recordReplacement(table uint32) {
	tab := clone(t.Table(table))
	tab.Refresh = &pb.RefreshStatus{SucceededMicros: t.cmd.TimeMicros, ReplacedIndex: t.Index}
	t.setTable(tab)
}

// acceptFreeze rejects the expiry of segments unless the same log entry adds exactly their rows to every
// view that outlives them. A segment can be retired only once, so no row is added twice.
func (t *tx) acceptFreeze(c *pb.DeleteSegments) error {
	if !slices.Equal(c.FrozenInto, t.FrozenInto(c.TableId)) {
		return apierr.Conflict("a materialized view on table %q was created or dropped while its segments expired", t.Table(c.TableId).GetName())
	}
	if len(c.FrozenInto) == 0 {
		return nil
	}
	for _, name := range c.Segments {
		seg := t.Segment(name)
		if seg.GetTableId() != c.TableId || !clusterstate.Visible(seg) || max(seg.VisibleIndex, clusterstate.DeleteIndex(seg)) > c.ReadIndex {
			return apierr.Conflict("segment %s changed while it expired", name)
		}
	}
	for _, id := range c.FrozenInto {
		// The broker may have skipped groups that the longer period keeps.
		if view := t.ViewOf(t.Table(id)); definitionOf(view).ExtendedIndex > c.ReadIndex {
			return apierr.Conflict("the retention of materialized view %q changed while segments expired", view.Name)
		}
		t.recordRefresh(id, "")
	}
	return nil
}

// checkFrozenColumns rejects a schema that drops or widens a column from which a view has computed its
// frozen groups. The view's query would produce keys and states of other types.
func (s *State) checkFrozenColumns(tab *pb.Table, next *pb.Schema) error {
	for _, id := range s.FrozenInto(tab.Id) {
		view := s.ViewOf(s.Table(id))
		used := definitionOf(view).BaseColumns
		for _, old := range tab.Schema.Columns {
			same := func(c *pb.Column) bool {
				return c.Id == old.Id && c.Type == old.Type && c.Precision == old.Precision && c.Scale == old.Scale && c.Length == old.Length && c.List == old.List
			}
			if slices.Contains(used, old.Id) && !slices.ContainsFunc(next.Columns, same) {
				return apierr.Invalid("cannot drop column %q or change its type because materialized view %q keeps its expired values: drop the view first",
					old.Name, view.Name)
			}
		}
	}
	return nil
}
