package session

import (
	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
)

// KnownSince implements fn.Historian.
func (f sessionFuncs) KnownSince(table uint32) (commit uint64, micros int64) {
	if w := f.s.eng.cfg.Writer; w != nil {
		return w.KnownSince(table)
	}
	return 0, 0
}

// ErasuresSinceTag implements fn.Historian.
func (f sessionFuncs) ErasuresSinceTag(name string) ([]uint64, error) {
	w, err := f.s.txn.historyPruner("erasures_since_tag")
	if err != nil {
		return nil, err
	}
	tag, _ := api.Names(f.s.txn.catalog().ObjectNamed(catalog.KindTag, name))
	if tag == nil {
		return nil, sqlerr.New(sqlerr.UnknownCommit, "tag %q does not exist", name).WithHint("Query system.tags to list the existing tags.")
	}
	return w.Erasures(tag.Table, tag.Commit), nil
}

func (f sessionFuncs) NextValue(ctx *fn.Context, oid uint32) (v int64, err error) {
	return f.s.sequences.NextValue(ctx, oid)
}

func (f sessionFuncs) CurrentValue(oid uint32) (int64, error) { return f.s.sequences.CurrentValue(oid) }

func (f sessionFuncs) SetValue(ctx *fn.Context, oid uint32, value int64, called bool) error {
	return f.s.sequences.SetValue(ctx, oid, value, called)
}

func (f sessionFuncs) SequenceState(ctx *fn.Context, oid uint32) (last int64, called bool, err error) {
	return f.s.sequences.SequenceState(ctx, oid)
}

func (f sessionFuncs) Cursors() []fn.Cursor { return f.s.cursors.list() }

var _ catalog.Viewer = sessionFuncs{}
