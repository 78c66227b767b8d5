package controller

import (
	"context"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// halfOf returns the table in list with the type of d, or else the first.
func halfOf(list []*pb.Table, d *definition) *pb.Table {
	for _, tab := range list {
		if tab.Type == string(d.typ) {
			return tab
		}
	}
	return list[0]
}

// checkTogether checks two definitions against each other, or one against the stored other table of
// its hybrid pair.
func (mgr *tablesService) checkTogether(list []*definition) error {
	if len(list) == 2 {
		return checkHalves(list[0].schema, list[0].config, list[1].config)
	}
	other := mgr.Cluster.State().OtherHalf(&pb.Table{Name: list[0].name, Type: string(list[0].typ)})
	if other == nil {
		return nil
	}
	def, err := api.DecodeTable(other)
	if err != nil {
		return err
	}
	return checkHalves(list[0].schema, list[0].config, def.Config)
}

// checkHalves rejects configs that cannot form a hybrid table. They must share a time column and a
// broker tenant.
func checkHalves(s *schema.Schema, a, b *schema.TableConfig) error {
	at := s.Index(a.TimeColumn)
	switch {
	case a.TimeColumn == "" || b.TimeColumn == "":
		return invalid("segmentsConfig.timeColumnName is required for hybrid table %q", s.Name)
	case a.TimeColumn != b.TimeColumn:
		return invalid("segmentsConfig.timeColumnName must be the same in the REALTIME and OFFLINE tables of %s, got %q and %q", s.Name, a.TimeColumn, b.TimeColumn)
	case tenantOf(a.BrokerTenant) != tenantOf(b.BrokerTenant):
		return invalid("tenants.broker must be the same in the REALTIME and OFFLINE tables of %s, got %s and %s; use PUT /tableConfigs/%s to change both",
			s.Name, tenantOf(a.BrokerTenant), tenantOf(b.BrokerTenant), s.Name)
	case a.Together() || b.Together():
		return invalid("upsertConfig and dedupConfig: %s cannot be a hybrid table, because rows cannot replace each other across the REALTIME and OFFLINE tables", s.Name)
	case a.Temporal != nil || b.Temporal != nil:
		return invalid("temporalConfig: %s cannot be both temporal and hybrid", s.Name)
	case at >= 0 && !s.Fields[at].CanDivide():
		return invalid("segmentsConfig.timeColumnName: values of %q do not sort chronologically, so they cannot define the time boundary of hybrid table %q",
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

// redefineOther extends cmd so that the other table of a hybrid pair gets the same schema and a
// matching config.
func (mgr *tablesService) redefineOther(ctx context.Context, cmd *pb.ChangeTable, tab *pb.Table, d *definition, l liveChange) error {
	other := mgr.Cluster.State().OtherHalf(tab)
	if other == nil {
		return nil
	}
	next := l.other
	if next == nil {
		config, err := other.ConfigJson, error(nil)
		for now, old := range l.renamed {
			if config, err = schema.RenameInConfig(config, old, now, mgr.RenameColumns); err != nil {
				return err
			}
		}
		if l.name != "" {
			if config, err = schema.RenameTable(config, l.name); err != nil {
				return err
			}
		}
		if next, err = mgr.readTableWith(api.TableSecrets(other), config, d.schemaJSON); err != nil {
			return err
		}
	}
	if err := checkHalves(d.schema, d.config, next.config); err != nil {
		return err
	}
	def, err := api.DecodeTable(other)
	if err != nil {
		return err
	}
	if err := mgr.checkConfig(ctx, l.named(def), next.config); err != nil {
		return err
	}
	half := &pb.OtherHalf{ExpectedVersion: other.Version}
	if !sameJSON(api.WithoutSecrets(other).ConfigJson, next.configJSON) || !sameSecrets(api.TableSecrets(other), next.secrets) {
		half.ConfigJson, half.Secrets = next.configJSON, next.secrets
	}
	if half.ConfigJson != nil || cmd.SchemaJson != nil {
		cmd.Other = half
	}
	return nil
}
