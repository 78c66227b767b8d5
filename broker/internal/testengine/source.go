package testengine

import (
	"context"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog/sysinfo"
	"github.com/alluviumdb/alluvium/broker/commitlog"
	"github.com/alluviumdb/alluvium/broker/settings"
	"github.com/alluviumdb/alluvium/internal/clusterview"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
)

// Tables implements sysinfo.Source.
func (c *Cluster) Tables() ([]*schema.Table, uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.tables, c.version
}

// Objects implements sysinfo.Source.
func (c *Cluster) Objects() ([]*pb.SQLObject, []*plan.Virtual) { return nil, nil }

// Broker implements sysinfo.Source.
func (c *Cluster) Broker() string { return "Broker_127.0.0.1_8099" }

// Database implements sysinfo.Source.
func (c *Cluster) Database() string { return Database }

// Users implements sysinfo.Source.
func (c *Cluster) Users() []*pb.User { return nil }

// Instances implements sysinfo.Source.
func (c *Cluster) Instances() []sysinfo.Instance { return nil }

// Segments implements sysinfo.Source.
func (c *Cluster) Segments() []sysinfo.Segment { return nil }

// Observe implements sysinfo.Source.
func (c *Cluster) Observe(context.Context) sysinfo.Observation { return sysinfo.Observation{} }

// QueryStats implements sysinfo.Source.
func (c *Cluster) QueryStats() []sysinfo.QueryStat { return nil }

// Routes implements sysinfo.Source.
func (c *Cluster) Routes() []sysinfo.Route { return nil }

// Commits implements sysinfo.Source.
func (c *Cluster) Commits() commitlog.Log { return commitlog.Log{State: &clusterview.State{}} }

// Erasures implements sysinfo.Source.
func (c *Cluster) Erasures(uint32, uint64) []uint64 { return nil }

// Keys implements sysinfo.Source.
func (c *Cluster) Keys() []sysinfo.Key { return nil }

// Gaps implements sysinfo.Source.
func (c *Cluster) Gaps() []sysinfo.Gap { return nil }

// Lineage implements sysinfo.Source.
func (c *Cluster) Lineage() []sysinfo.LineageEntry { return nil }

// Jobs implements sysinfo.Source.
func (c *Cluster) Jobs() []sysinfo.Job { return nil }

// Queries implements sysinfo.Source.
func (c *Cluster) Queries() []sysinfo.Query { return nil }

// Sessions implements sysinfo.Source.
func (c *Cluster) Sessions(context.Context) []sysinfo.Session { return nil }

// Rules implements sysinfo.Source.
func (c *Cluster) Rules() *resource.Rules { return nil }

// Control implements sysinfo.Source.
func (c *Cluster) Control() sysinfo.Control { return sysinfo.Control{} }

// Settings implements sysinfo.Source.
func (c *Cluster) Settings() []sysinfo.Setting {
	var out []sysinfo.Setting
	for _, x := range settings.Defaults() {
		out = append(out, sysinfo.Setting{Name: x.Name, Default: x.Default, Type: x.Type, Description: x.Doc, Context: x.Context, Enum: x.Enum,
			Unit: x.Unit, Min: x.Least, Max: x.Most, Base: x.Base})
	}
	return out
}

// Consumers implements sysinfo.Source.
func (c *Cluster) Consumers(context.Context) ([]sysinfo.Consumer, error) { return nil, nil }

// JSONPaths implements sysinfo.Source.
func (c *Cluster) JSONPaths(context.Context) ([]sysinfo.JSONPath, error) { return nil, nil }

// IngestionMismatches implements sysinfo.Source.
func (c *Cluster) IngestionMismatches(context.Context) ([]sysinfo.IngestionMismatch, error) {
	return nil, nil
}

// StreamReads implements sysinfo.Source.
func (c *Cluster) StreamReads(context.Context) ([]sysinfo.StreamRead, error) { return nil, nil }

// RemoteReads implements sysinfo.Source.
func (c *Cluster) RemoteReads(context.Context) []sysinfo.RemoteReads { return nil }

// IngestionErrors implements sysinfo.Source.
func (c *Cluster) IngestionErrors(context.Context) ([]sysinfo.IngestionError, error) { return nil, nil }

// Usage implements sysinfo.Source.
func (c *Cluster) Usage(context.Context) ([]*pb.UsageRow, error) { return nil, nil }

// QuotaStatuses implements sysinfo.Source.
func (c *Cluster) QuotaStatuses() []resource.QuotaStatus { return nil }

// Audit implements sysinfo.Source.
func (c *Cluster) Audit(context.Context, *pb.AuditRequest) ([]*pb.AuditBlock, error) { return nil, nil }
