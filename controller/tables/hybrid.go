package tables

import (
	"cmp"
	"context"
	"maps"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/jsondoc"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/security/auth"
)

// MatchingTable returns the table in list with the type of d, or else the first.
func MatchingTable(list []*pb.Table, d *Definition) *pb.Table {
	for _, tab := range list {
		if tab.Type == string(d.Type) {
			return tab
		}
	}
	return list[0]
}

// CheckHybrid checks two definitions against each other, or one against the stored other table of
// its hybrid pair.
func (mgr *Manager) CheckHybrid(list []*Definition) error {
	if len(list) == 2 {
		return cmp.Or(checkHybridPair(list[0].Schema, list[0].Config, list[1].Config), mgr.checkRowsHaveTimes(list[0].Name))
	}
	other := mgr.Cluster.State().Counterpart(&pb.Table{Name: list[0].Name, Type: string(list[0].Type)})
	if other == nil {
		return nil
	}
	def, err := clusterstate.DecodeTable(other)
	if err != nil {
		return err
	}
	return cmp.Or(checkHybridPair(list[0].Schema, list[0].Config, def.Config), mgr.checkRowsHaveTimes(list[0].Name))
}

// checkCounterpartOwner rejects a new table that would form a hybrid table with the table of another user, who
// would then own both. That user may have chosen the name for this purpose.
func (mgr *Manager) checkCounterpartOwner(ctx context.Context, d *Definition) error {
	st := mgr.Cluster.State()
	other := st.Counterpart(&pb.Table{Name: d.Name, Type: string(d.Type)})
	if other == nil {
		return nil
	}
	if owner := st.TableOwner(other); owner != auth.User(ctx) && st.IsLimited(owner) {
		return apierr.Conflict("table %s_%s belongs to role %q, which would also own the new table; transfer it to an administrator first",
			other.Name, other.Type, owner)
	}
	return nil
}

// checkRowsHaveTimes rejects making a hybrid table of a table that was created without a time column.
// The time boundary would hide its older rows.
func (mgr *Manager) checkRowsHaveTimes(name string) error {
	for _, tab := range mgr.Cluster.State().TablesNamed(name) {
		version := tab.SchemaVersion
		if len(tab.SchemaHistory) > 0 {
			version = tab.SchemaHistory[0].Version
		}
		first, err := clusterstate.DecodeTableAt(tab, version)
		if err != nil {
			return err
		}
		if first.Config.TimeColumn == "" {
			return apierr.Invalid("%s cannot be a hybrid table, because it was created without a time column; copy its rows to a new table", name)
		}
	}
	return nil
}

// checkHybridPair rejects configs that cannot form a hybrid table. They must share a time column and a
// broker tenant.
func checkHybridPair(s *schema.Schema, a, b *schema.TableConfig) error {
	at := s.Index(a.TimeColumn)
	switch {
	case a.TimeColumn == "" || b.TimeColumn == "":
		return apierr.Invalid("segmentsConfig.timeColumnName is required for hybrid table %q", s.Name)
	case a.TimeColumn != b.TimeColumn:
		return apierr.Invalid("segmentsConfig.timeColumnName must be the same in the REALTIME and OFFLINE tables of %s, got %q and %q",
			s.Name, a.TimeColumn, b.TimeColumn)
	case tenantOf(a.BrokerTenant) != tenantOf(b.BrokerTenant):
		return apierr.Invalid("tenants.broker must be the same in the REALTIME and OFFLINE tables of %s, got %s and %s; "+
			"use PUT /tableConfigs/%s to change both",
			s.Name, tenantOf(a.BrokerTenant), tenantOf(b.BrokerTenant), s.Name)
	case a.Temporal != nil || b.Temporal != nil:
		return apierr.Invalid("temporalConfig: %s cannot be both temporal and hybrid", s.Name)
	case a.Model().Versioned() || b.Model().Versioned():
		return apierr.Invalid("%s cannot be a hybrid table: upsertConfig and dedupConfig are not supported on hybrid tables", s.Name)
	case at >= 0 && !s.Fields[at].IsTimeOrdered():
		return apierr.Invalid("segmentsConfig.timeColumnName: values of %q do not sort chronologically, "+
			"so they cannot define the time boundary of hybrid table %q",
			a.TimeColumn, s.Name)
	}
	return nil
}

func tenantOf(name string) string {
	if name == "" {
		return schema.DefaultTenant
	}
	return name
}

// planOtherTable extends cmd so that the other table of a hybrid pair gets the same schema and a
// matching config.
func (mgr *Manager) planOtherTable(ctx context.Context, cmd *pb.ChangeTable, tab *pb.Table, d *Definition, o ChangeOptions) error {
	other := cmp.Or(o.state, mgr.Cluster.State()).Counterpart(tab)
	if other == nil {
		return nil
	}
	next := o.Other
	if next == nil {
		config, err := other.ConfigJson, error(nil)
		for now, old := range o.renamed {
			if config, err = pinotconf.RenameInConfig(config, old, now, mgr.RenameColumns); err != nil {
				return err
			}
		}
		if o.name != "" {
			if config, err = pinotconf.RenameTable(config, o.name); err != nil {
				return err
			}
		}
		if next, err = mgr.Define(other, config, d.Stored); err != nil {
			return err
		}
	}
	if err := checkHybridPair(d.Schema, d.Config, next.Config); err != nil {
		return err
	}
	def, err := clusterstate.DecodeTable(other)
	if err != nil {
		return err
	}
	if err := mgr.CheckConfig(ctx, o.withNewColumns(def), next.Config); err != nil {
		return err
	}
	counterpart := &pb.CounterpartConfig{ExpectedVersion: other.Version}
	if !jsondoc.Equal(other.ConfigJson, next.ConfigJSON) || !maps.Equal(other.GetSecrets(), next.secrets) {
		counterpart.ConfigJson, counterpart.Secrets = next.ConfigJSON, next.secrets
	}
	if counterpart.ConfigJson != nil || cmd.Schema != nil {
		cmd.Counterpart = counterpart
	}
	return nil
}
