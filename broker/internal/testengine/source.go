package testengine

import (
	"context"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/commitlog"
	"github.com/alluviumdb/alluvium/broker/settings"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
)

// Version implements catalog.Source.
func (c *Cluster) Version() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.version
}

// Tables implements catalog.Source.
func (c *Cluster) Tables() []*schema.Table {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.tables
}

// Objects implements catalog.Source.
func (c *Cluster) Objects() ([]*pb.SQLObject, []*plan.Virtual) { return nil, nil }

// Broker implements catalog.Source.
func (c *Cluster) Broker() string { return "Broker_127.0.0.1_8099" }

// Database implements catalog.Source.
func (c *Cluster) Database() string { return Database }

// Users implements catalog.Source.
func (c *Cluster) Users() []*pb.User { return nil }

// Instances implements catalog.Source.
func (c *Cluster) Instances() []catalog.Instance { return nil }

// Segments implements catalog.Source.
func (c *Cluster) Segments(catalog.TableFilter) func() []catalog.Segment {
	return func() []catalog.Segment { return nil }
}

// Totals implements catalog.Source.
func (c *Cluster) Totals(uint32) catalog.Totals { return catalog.Totals{} }

// Observe implements catalog.Source.
func (c *Cluster) Observe(context.Context, []catalog.Segment) catalog.Observation {
	return catalog.Observation{}
}

// SupersededRows implements catalog.Source.
func (c *Cluster) SupersededRows(context.Context) map[uint32]uint64 { return nil }

// Routes implements catalog.Source.
func (c *Cluster) Routes() []catalog.Route { return nil }

// Commits implements catalog.Source.
func (c *Cluster) Commits() commitlog.Log { return commitlog.Log{State: &clusterview.State{}} }

// Tags implements catalog.Source.
func (c *Cluster) Tags() clusterview.Tags { return clusterview.Tags{} }

// Erasures implements catalog.Source.
func (c *Cluster) Erasures(*clusterstate.Tag) []uint64 { return nil }

// Keys implements catalog.Source.
func (c *Cluster) Keys(catalog.TableFilter) []catalog.Key { return nil }

// Gaps implements catalog.Source.
func (c *Cluster) Gaps() []catalog.Gap { return nil }

// Lineage implements catalog.Source.
func (c *Cluster) Lineage(catalog.TableFilter) []catalog.LineageEntry { return nil }

// Jobs implements catalog.Source.
func (c *Cluster) Jobs() []catalog.Job { return nil }

// Queries implements catalog.Source.
func (c *Cluster) Queries() []catalog.Query { return nil }

// Sessions implements catalog.Source.
func (c *Cluster) Sessions(context.Context, string) []catalog.Session { return nil }

// Rules implements catalog.Source.
func (c *Cluster) Rules() *resource.Rules { return nil }

// Control implements catalog.Source.
func (c *Cluster) Control() catalog.Control { return catalog.Control{} }

// Settings implements catalog.Source.
func (c *Cluster) Settings() []catalog.Setting {
	var out []catalog.Setting
	for _, x := range settings.Defaults() {
		out = append(out, catalog.Setting{Name: x.Name, Default: x.Default, Type: x.Type, Description: x.Doc, Context: x.Context, Enum: x.Enum,
			Unit: x.Unit, Min: x.Least, Max: x.Most, Base: x.Base})
	}
	return out
}

// Consumers implements catalog.Source.
func (c *Cluster) Consumers(context.Context) ([]catalog.Consumer, error) { return nil, nil }

// JSONPaths implements catalog.Source.
func (c *Cluster) JSONPaths(context.Context, catalog.TableFilter) func() ([]catalog.JSONPath, error) {
	return func() ([]catalog.JSONPath, error) { return nil, nil }
}

// IngestionMismatches implements catalog.Source.
func (c *Cluster) IngestionMismatches(context.Context) ([]catalog.IngestionMismatch, error) {
	return nil, nil
}

// StreamReads implements catalog.Source.
func (c *Cluster) StreamReads(context.Context) ([]catalog.StreamRead, error) { return nil, nil }

// RemoteReads implements catalog.Source.
func (c *Cluster) RemoteReads(context.Context) []catalog.RemoteReads { return nil }

// IngestionErrors implements catalog.Source.
func (c *Cluster) IngestionErrors(context.Context, catalog.TableFilter) func() ([]catalog.IngestionError, error) {
	return func() ([]catalog.IngestionError, error) { return nil, nil }
}

// Usage implements catalog.Source.
func (c *Cluster) Usage(context.Context) ([]*pb.UsageRow, error) { return nil, nil }

// DroppedTables implements catalog.Source.
func (c *Cluster) DroppedTables(context.Context, []string) ([]*pb.DroppedTableInfo, error) {
	return nil, nil
}

// QuotaStatuses implements catalog.Source.
func (c *Cluster) QuotaStatuses() []resource.QuotaStatus { return nil }

// Audit implements catalog.Source.
func (c *Cluster) Audit(context.Context, *pb.AuditRequest) ([]*pb.AuditBlock, error) { return nil, nil }
