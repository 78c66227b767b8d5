package authz

import (
	"cmp"
	"runtime"
	"sync"
	"weak"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/lookup"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// configSummary holds the settings of a table's config that affect privileges. They are empty if the config is invalid.
type configSummary struct {
	decode            sync.Once
	tenant, viewQuery string
}

// summaries maps a weak.Pointer[pb.Table] to its *configSummary. Requests are authorized before any limit applies to
// them, so they must not each decode a large config.
var summaries sync.Map

// summaryOf returns the summary of a table of the cluster state, whose messages are immutable.
func summaryOf(tab *pb.Table) *configSummary {
	key := weak.Make(tab)
	entry, known := summaries.LoadOrStore(key, &configSummary{})
	if !known {
		runtime.AddCleanup(tab, summaries.Delete, any(key))
	}
	s := entry.(*configSummary)
	s.decode.Do(func() {
		if def, err := clusterstate.DecodeTable(tab); err == nil {
			s.tenant, s.viewQuery = cmp.Or(def.Config.ServerTenant, schema.DefaultTenant), lookup.ViewQuery(def.Config)
		}
	})
	return s
}
