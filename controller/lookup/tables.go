// Package lookup has the read-only queries over the cluster state that several controller services
// share. All functions are pure.
package lookup

import (
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// SchemaNames returns the names of all schemas.
func SchemaNames(st *state.State) []string {
	var out []string
	for s := range st.Schemas() {
		out = append(out, s.Name)
	}
	return out
}

// ColumnNames returns a schema's column names in order.
func ColumnNames(s *schema.Schema) []string {
	out := make([]string, len(s.Fields))
	for i := range s.Fields {
		out[i] = s.Fields[i].Name
	}
	return out
}

// TableNames returns the sorted names, without the type suffix, of the tables of type typ, or of
// all tables if typ is "".
func TableNames(st *state.State, typ string) []string {
	out := []string{}
	for t := range st.Tables() {
		if typ == "" || strings.EqualFold(typ, t.Type) {
			out = append(out, t.Name)
		}
	}
	slices.Sort(out)
	return slices.Compact(out) // the two tables of a hybrid table share one name
}

// TypedName returns a table's name with its type suffix, such as events_REALTIME.
func TypedName(t *pb.Table) string { return t.Name + "_" + t.Type }

// OfflineTable returns the OFFLINE table with a name, or a 404 error.
func OfflineTable(st *state.State, name string) (*pb.Table, error) {
	raw, typ := schema.SplitTableName(name)
	tab := st.TableOfType(raw, string(schema.Offline))
	if tab == nil || typ == schema.Realtime {
		return nil, apierr.NotFound("OFFLINE table %q does not exist%s", name, apierr.DidYouMean(raw, TableNames(st, string(schema.Offline))))
	}
	return tab, nil
}

// TypedNames returns the TypedName of every table.
func TypedNames(st *state.State) []string {
	out := []string{}
	for tab := range st.Tables() {
		out = append(out, TypedName(tab))
	}
	return out
}
