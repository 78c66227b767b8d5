package tables

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/lookup"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// A materialized view must not stay readable after a source table's key is revoked. It is therefore
// locked with its sources, and inherits the key of one of them.

// viewSources returns the transitive source tables of materialized views, by the ID of the table
// that stores the view.
func (mon *KeyMonitor) viewSources(st *state.State) map[uint32][]*pb.Table {
	out := map[uint32][]*pb.Table{}
	for tab := range st.Tables() {
		if view := st.ViewOf(tab); view != nil {
			out[tab.Id] = lookup.BaseTables(st, view.Uses, tab.Id)
		}
		// A substring search rules out most tables without decoding their config.
		if !bytes.Contains(tab.ConfigJson, []byte(schema.ViewQuery)) {
			continue
		}
		if def := lookup.ScheduledLoadTable(tab); def != nil && lookup.ViewQuery(def.Config) != "" {
			out[tab.Id] = lookup.SourcesOfQuery(mon.TableNames, st, tab, lookup.ViewQuery(def.Config))
		}
	}
	return out
}

// keySource returns the table whose encryption key a materialized view should use, or nil for no
// key. It returns the view itself if its key should not change: either the key matches that of a
// source table, or no source ever had that key, which means that an administrator chose it.
func keySource(st *state.State, view *pb.Table, sources []*pb.Table) (first *pb.Table) {
	var none schema.Encryption
	own := clusterstate.Encryption(view.ConfigJson)
	for _, tab := range sources {
		switch e := clusterstate.Encryption(tab.ConfigJson); {
		case e == none:
		case e == own:
			return view
		case first == nil:
			first = tab
		}
	}
	if own == none {
		return cmp.Or(first, view)
	}
	for _, tab := range sources {
		for v := range st.TableVersions(tab.Id) {
			if clusterstate.Encryption(v.ConfigJson) == own {
				return first
			}
		}
	}
	return view
}

// propagateKeys makes each materialized view inherit the encryption key of its source tables. It
// skips views that are disabled because a key is unavailable.
func (mon *KeyMonitor) propagateKeys(ctx context.Context, views map[uint32][]*pb.Table) (err error) {
	for _, id := range slices.Sorted(maps.Keys(views)) {
		if view := mon.Cluster.State().Table(id); view != nil && view.Disabled.GetCode() != clusterstate.TableLocked {
			err = errors.Join(err, mon.InheritKey(ctx, view, views[id]))
		}
	}
	return err
}

// InheritKey sets a view's encryption key from its source tables.
func (mon *KeyMonitor) InheritKey(ctx context.Context, view *pb.Table, sources []*pb.Table) (err error) {
	giver := keySource(mon.Cluster.State(), view, sources)
	if giver == view {
		return nil
	}
	config := struct{ EncryptionConfig KeyChange }{KeyChange{Key: new(""), Mode: new(""), KMSKeyID: new("")}}
	if giver != nil {
		err = json.Unmarshal(giver.ConfigJson, &config)
	}
	if err == nil {
		err = mon.Tables.ChangeKey(ctx, view, config.EncryptionConfig, "the tables of the view")
	}
	if err != nil {
		return fmt.Errorf("could not encrypt view %q with the key of its source tables: %w", view.Name, err)
	}
	return nil
}
