package recovery

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/security/access"
)

// undropWait is how long Undrop waits for servers to load the table. Brokers wait longer for its response.
const undropWait = 20 * time.Second

// expiry returns when a dropped table leaves the restore window.
func expiry(st *state.State, d *pb.DroppedTable) time.Time {
	return time.UnixMicro(d.TimeMicros).Add(st.RestoreWindow())
}

// ListDroppedTables describes the dropped tables; see pb.DroppedTablesRequest.
func (bk *Backups) ListDroppedTables(names []string) *pb.DroppedTableList {
	st, out := bk.Cluster.State(), &pb.DroppedTableList{}
	newestFirst := func(a, b *pb.DroppedTable) int {
		return cmp.Or(cmp.Compare(b.Index, a.Index), cmp.Compare(b.Table.Id, a.Table.Id))
	}
	for _, d := range slices.SortedFunc(st.DroppedTables(), newestFirst) {
		named := slices.ContainsFunc(names, func(name string) bool { return strings.EqualFold(name, d.Table.Name) })
		// The table with the lower ID stands for a hybrid table, because it has the grants.
		if len(names) > 0 && !named || d.Counterpart != 0 && d.Counterpart < d.Table.Id || !bk.Now().Before(expiry(st, d)) {
			continue
		}
		info := &pb.DroppedTableInfo{
			Id: d.Table.Id, Name: d.Table.Name, DroppedBy: d.User, DroppedMicros: d.TimeMicros, ExpiresMicros: expiry(st, d).UnixMicro(),
			Owner: access.New(slices.Values([]*pb.User{}), slices.Values(d.Objects), nil).Owner(d.Table.Id),
		}
		for _, part := range st.DroppedParts(d.Table.Id) {
			info.Bytes += part.Bytes
		}
		for _, c := range d.Table.Schema.GetColumns() {
			info.Columns = append(info.Columns, c.Name)
		}
		// An erasure must find these too, because UNDROP TABLE and a rollback would restore their values.
		for _, name := range slices.Sorted(maps.Keys(clusterstate.DroppedColumns(d.Table))) {
			if !slices.Contains(info.Columns, name) {
				info.Columns = append(info.Columns, name)
			}
		}
		if named {
			info.Table = clusterstate.WithoutSecrets(d.Table)
		}
		out.Tables = append(out.Tables, info)
	}
	return out
}

// Undrop applies a request that starts with an UndropTable command, and waits until the table can be
// queried. The warnings say what did not come back as it was.
func (bk *Backups) Undrop(ctx context.Context, r *pb.ApplyDDLRequest) (*pb.ApplyDDLResponse, error) {
	id := r.Commands[0].GetUndropTable().TableId
	parts := bk.Cluster.State().DroppedParts(id) // nil if the request is a retry
	res, err := bk.Tables.ApplyDDL(ctx, r)
	if err != nil {
		return nil, err
	}
	st := bk.Cluster.State()
	for _, d := range parts {
		for _, o := range d.Objects {
			if p, err := access.ReadPolicy(o); o.Kind == access.KindPolicy && err == nil && !bytes.Equal(o.Definition, st.Object(o.Id).GetDefinition()) {
				res.Warnings = append(res.Warnings,
					fmt.Sprintf("policy or mask %q now hides everything that it applies to, because it used an object that has been dropped", p.Name))
			}
		}
	}
	if len(parts) > 0 && len(parts[0].Dependents) > 0 {
		res.Warnings = append(res.Warnings, "these objects were dropped with the table and are not restored: "+strings.Join(parts[0].Dependents, ", "))
	}
	name := st.Table(id).GetName()
	st, served := bk.AwaitState(ctx, undropWait, func(st *state.State) bool { return IsServed(st, name) })
	if res.Index = st.Index; !served {
		res.Warnings = append(res.Warnings, "servers are still loading the table, so queries can fail or lack recent stream records: see system.segments")
	}
	return res, nil
}

// ExpireDroppedTables purges the dropped tables that have left the restore window.
func (bk *Backups) ExpireDroppedTables(ctx context.Context) error {
	st, expired := bk.Cluster.State(), &pb.PurgeDroppedTables{}
	for d := range st.DroppedTables() {
		if !bk.Now().Before(expiry(st, d)) {
			expired.TableIds = append(expired.TableIds, d.Table.Id)
		}
	}
	if len(expired.TableIds) == 0 {
		return nil
	}
	_, err := bk.Cluster.Propose(ctx, &pb.Command{Body: &pb.Command_PurgeDroppedTables{PurgeDroppedTables: expired}})
	return err
}
