package lookup

import (
	"slices"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// IsView reports whether o is a view or a materialized view.
func IsView(o *pb.SQLObject) bool { return o.Kind == "view" || o.Kind == "materialized view" }

// SourcesOfQuery returns the tables that the query of a Pinot materialized view reads. parseNames
// returns names without their SQL schema, so tables with those names in any schema are included.
func SourcesOfQuery(parseNames func(sql string) ([]string, error), st *state.State, view *pb.Table, text string) []*pb.Table {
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
		if IsView(o) {
			add(o.Id, o.Name)
		}
	}
	return BaseTables(st, ids, view.Id)
}

// BaseTables returns the tables reachable from ids through view dependencies. The parameter but is
// the ID of a table to exclude.
func BaseTables(st *state.State, ids []uint32, but uint32) (out []*pb.Table) {
	seen := map[uint32]bool{but: true}
	for ids = slices.Clone(ids); len(ids) > 0; ids = ids[1:] {
		if seen[ids[0]] {
			continue
		}
		seen[ids[0]] = true
		ids = append(ids, st.Object(ids[0]).GetUses()...)
		if tab := st.Table(ids[0]); tab != nil {
			out = append(out, tab)
			if other := st.Counterpart(tab); other != nil {
				ids = append(ids, other.Id)
			}
		}
	}
	return out
}

// ScheduledLoadTable returns a table's definition if the leader loads the table on a schedule (see
// LoadTask), and nil otherwise.
func ScheduledLoadTable(tab *pb.Table) *schema.Table {
	def, err := clusterstate.DecodeTable(tab)
	if err != nil || LoadTask(def) == "" {
		return nil
	}
	return def
}

// LoadTask returns the type of the scheduled task that fills a table, either a materialized view
// refresh or a batch file load. It returns "" if there is none.
func LoadTask(def *schema.Table) string {
	switch {
	case ViewQuery(def.Config) != "":
		return schema.TaskMaterializedView
	case def.Config.Batch != nil && def.Config.Tasks[schema.TaskLoadFiles] != nil:
		return schema.TaskLoadFiles
	}
	return ""
}

// ViewQuery returns the defining query of a Pinot materialized view, or "" for an ordinary table.
func ViewQuery(cfg *schema.TableConfig) string {
	return cfg.Tasks[schema.TaskMaterializedView][schema.ViewQuery]
}
