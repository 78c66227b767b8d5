package session

import (
	"context"
	"encoding/json"
	"iter"
	"maps"
	"slices"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// indexesOf yields the indexes that CREATE INDEX made for a table, with their definitions.
func indexesOf(env *Env, table uint32) iter.Seq2[*pb.SQLObject, *ddl.Index] {
	return func(yield func(*pb.SQLObject, *ddl.Index) bool) {
		for _, o := range env.catalog().Objects() {
			x := &ddl.Index{}
			if o.Kind == catalog.KindIndex && len(o.Uses) > 0 && o.Uses[0] == table && json.Unmarshal(o.Definition, x) == nil && !yield(o, x) {
				return
			}
		}
	}
}

// dropOrphanedIndexes returns the commands that drop the indexes of which a changed table has lost a column, and takes
// their other columns out of its config.
func dropOrphanedIndexes(env *Env, k *catalog.Known, t *ddl.Table) (cmds []*pb.Command) {
	all := maps.Collect(indexesOf(env, k.ID))
	for o, x := range all {
		if !x.Lost(t.Schema) || x.Lost(k.Table.Schema) { // only what this change takes away
			continue
		}
		delete(all, o)
		t.DropIndex(x, baseName(o.Name), slices.Collect(maps.Values(all)))
		cmds = append(cmds, dropObject(o))
	}
	return cmds
}

// remapIndexes tells the indexes of a table of the columns that took the place of others.
func remapIndexes(ctx context.Context, env *Env, r *Execution, table uint32, t *ddl.Table) error {
	k := env.catalog().ByID(table)
	if k == nil || k.Table == nil {
		return nil
	}
	now := map[uint32]uint32{}
	for _, x := range t.Rewrites {
		if was, at := t.Schema.Index(x.Column), k.Table.Schema.Index(x.Column); was >= 0 && at >= 0 {
			now[t.Schema.Fields[was].ID] = k.Table.Schema.Fields[at].ID
		}
	}
	for o, x := range indexesOf(env, table) {
		if !x.Renumber(now) {
			continue
		}
		if err := replaceObject(ctx, env, r, copyObject(o, o.Name), x, sqlerr.SerializationFailure); err != nil {
			return err
		}
	}
	return nil
}
