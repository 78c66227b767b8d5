package session

import (
	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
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
	w, err := f.s.forgetter("erasures_since_tag")
	if err != nil {
		return nil, err
	}
	tag, _ := api.Names(f.s.catalog().ObjectNamed(catalog.KindTag, name))
	if tag == nil {
		return nil, sqlerr.New(sqlerr.UnknownCommit, "tag %q does not exist", name).WithHint("Query system.tags to list the existing tags.")
	}
	return w.Erasures(tag.Table, tag.Commit), nil
}
