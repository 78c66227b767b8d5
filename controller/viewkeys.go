package controller

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// A materialized view must not stay readable after a source table's key is revoked. It is therefore
// locked with its sources, and inherits the key of one of them.

// viewSources returns the transitive source tables of materialized views, by the ID of the table
// that stores the view.
func (mon *encryptionService) viewSources(st *state.State) map[uint32][]*pb.Table {
	out := map[uint32][]*pb.Table{}
	for o := range st.Objects() {
		var def struct{ Store uint32 }
		if o.Kind == "materialized view" && json.Unmarshal(o.Definition, &def) == nil && st.Table(def.Store) != nil {
			out[def.Store] = tablesBelow(st, o.Uses, def.Store)
		}
	}
	for tab := range st.Tables() {
		if !bytes.Contains(tab.ConfigJson, []byte(schema.ViewQuery)) { // avoids decoding
			continue
		}
		if def := loadsFiles(tab); def != nil && viewQuery(def.Config) != "" {
			out[tab.Id] = sourcesOfQuery(mon.TableNames, st, tab, viewQuery(def.Config))
		}
	}
	return out
}

// sourcesOfQuery returns the source tables of a Pinot materialized view. Names are unqualified, so
// they match in every schema.
func sourcesOfQuery(parseNames func(sql string) ([]string, error), st *state.State, view *pb.Table, text string) []*pb.Table {
	if parseNames == nil {
		return nil
	}
	names, _ := parseNames(text) // invalid SQL has no tables
	var ids []uint32
	add := func(id uint32, raw string) {
		if _, own := schema.SplitSchema(raw); schema.Mentioned(names, own) {
			ids = append(ids, id)
		}
	}
	for tab := range st.Tables() {
		add(tab.Id, tab.Name)
	}
	for o := range st.Objects() {
		if o.Kind == "view" || o.Kind == "materialized view" {
			add(o.Id, o.Name)
		}
	}
	return tablesBelow(st, ids, view.Id)
}

// tablesBelow returns the tables reachable from ids through view dependencies, except but.
func tablesBelow(st *state.State, ids []uint32, but uint32) (out []*pb.Table) {
	seen := map[uint32]bool{but: true}
	for ids = slices.Clone(ids); len(ids) > 0; ids = ids[1:] {
		if seen[ids[0]] {
			continue
		}
		seen[ids[0]] = true
		ids = append(ids, st.Object(ids[0]).GetUses()...)
		if tab := st.Table(ids[0]); tab != nil {
			out = append(out, tab)
			if other := st.OtherHalf(tab); other != nil {
				ids = append(ids, other.Id)
			}
		}
	}
	return out
}

// keyGiver returns the table whose key a view should use, or nil for no key. It returns the view
// itself if its key matches a source, or if no source ever had that key, which means that an
// administrator chose it.
func keyGiver(st *state.State, view *pb.Table, sources []*pb.Table) (first *pb.Table) {
	var none schema.Encryption
	own := api.Encryption(view.ConfigJson)
	for _, tab := range sources {
		switch e := api.Encryption(tab.ConfigJson); {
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
			if api.Encryption(v.ConfigJson) == own {
				return first
			}
		}
	}
	return view
}

// followSources calls inheritKey for each unlocked view.
func (mon *encryptionService) followSources(ctx context.Context, views map[uint32][]*pb.Table) (err error) {
	for _, id := range slices.Sorted(maps.Keys(views)) {
		if view := mon.Cluster.State().Table(id); view != nil && view.Disabled.GetCode() != api.TableLocked {
			err = errors.Join(err, mon.inheritKey(ctx, view, views[id]))
		}
	}
	return err
}

// inheritKey sets a view's encryption key from its source tables.
func (mon *encryptionService) inheritKey(ctx context.Context, view *pb.Table, sources []*pb.Table) (err error) {
	giver := keyGiver(mon.Cluster.State(), view, sources)
	if giver == view {
		return nil
	}
	config := struct{ EncryptionConfig keyChange }{keyChange{Key: new(""), Mode: new(""), KMSKeyID: new("")}}
	if giver != nil {
		err = json.Unmarshal(giver.ConfigJson, &config)
	}
	if err == nil {
		err = mon.Tables.changeKey(ctx, view, config.EncryptionConfig, "the tables of the view")
	}
	if err != nil {
		return fmt.Errorf("could not encrypt view %q with the key of its source tables: %w", view.Name, err)
	}
	return nil
}
