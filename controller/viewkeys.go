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

// A materialized view that has rows of its own must not outlast the key of a table that they are made of. So it is
// locked whenever one of these tables is, and is encrypted as one of them is: it follows when that gets another key.

// viewSources returns the tables that views read, also through other views, by the id of the table with a view's rows.
func (c *Controller) viewSources(st *state.State) map[uint32][]*pb.Table {
	out := map[uint32][]*pb.Table{}
	for o := range st.Objects() {
		var def struct{ Store uint32 }
		if o.Kind == "materialized view" && json.Unmarshal(o.Definition, &def) == nil && st.Table(def.Store) != nil {
			out[def.Store] = tablesBelow(st, o.Uses, def.Store)
		}
	}
	for tab := range st.Tables() {
		if !bytes.Contains(tab.ConfigJson, []byte(schema.ViewQuery)) { // spares decoding
			continue
		}
		if def := loadsFiles(tab); def != nil && viewQuery(def.Config) != "" {
			out[tab.Id] = c.sourcesOfQuery(st, tab, viewQuery(def.Config))
		}
	}
	return out
}

// sourcesOfQuery returns the tables that a view of Pinot reads. Its names do not tell schemas, so those of all count.
func (c *Controller) sourcesOfQuery(st *state.State, view *pb.Table, text string) []*pb.Table {
	if c.cfg.TableNames == nil {
		return nil
	}
	names, _ := c.cfg.TableNames(text) // none of a text that is no SQL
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

// tablesBelow returns the tables among some ids and among what the objects of these use, but one.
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

// keyGiver returns the table whose key a view is to have, nil for no key. That is the view itself where it has the key of
// one of its tables, or one that none of them has ever had: somebody who keeps the keys has chosen that.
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

// followSources gives views the keys of their tables.
func (c *Controller) followSources(ctx context.Context, views map[uint32][]*pb.Table) (err error) {
	for _, id := range slices.Sorted(maps.Keys(views)) {
		if view := c.State().Table(id); view != nil && view.Disabled.GetCode() != api.TableLocked {
			err = errors.Join(err, c.inheritKey(ctx, view, views[id]))
		}
	}
	return err
}

// inheritKey gives a view the key of its tables.
func (c *Controller) inheritKey(ctx context.Context, view *pb.Table, sources []*pb.Table) (err error) {
	giver := keyGiver(c.State(), view, sources)
	if giver == view {
		return nil
	}
	config := struct{ EncryptionConfig keyChange }{keyChange{Key: new(""), Mode: new(""), KMSKeyID: new("")}}
	if giver != nil {
		err = json.Unmarshal(giver.ConfigJson, &config)
	}
	if err == nil {
		err = c.changeKey(ctx, view, config.EncryptionConfig, "the tables of the view")
	}
	if err != nil {
		return fmt.Errorf("could not encrypt view %q with the key of its source tables: %w", view.Name, err)
	}
	return nil
}
