package controller

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// An earlier release accepted continueOnError but ignored it. All replicas must derive the same
// rows from a segment's records, so the option takes effect with a new schema version
// (Table.lenient_from), which is created once all servers support it.

func lenient(cfg *schema.TableConfig) bool { return cfg.Consumes() && cfg.Ingestion.Lenient }

func turnsLenient(def *schema.Table, next *schema.TableConfig) bool {
	return lenient(next) && !lenient(def.Config)
}

// asksLenience reports whether a command activates continueOnError.
func asksLenience(cmd *pb.Command) bool {
	return cmd.GetCreateTable().GetLenient() || cmd.GetChangeTable().GetLenient() || slices.ContainsFunc(cmd.GetBatch().GetCommands(), asksLenience)
}

// allKnowLenience returns an error that names a server without support. Offline servers count,
// because they would return to their segments.
func (mgr *tablesService) allKnowLenience() error {
	for in := range mgr.Cluster.State().Instances() {
		if !api.KnowsLenience(in) {
			return fmt.Errorf("%s %s does not support continueOnError and would diverge from its replicas: upgrade or remove it and retry", in.Id, in.Build)
		}
	}
	return nil
}

// keepLenience enables the option on tables that had it before an upgrade, once the upgrade is
// complete.
func (mgr *tablesService) keepLenience(ctx context.Context) (err error) {
	st := mgr.Cluster.State()
	for tab := range st.Tables() {
		if tab.LenientFrom > 0 || tab.Type != string(schema.Realtime) || !bytes.Contains(tab.ConfigJson, []byte("continueOnError")) {
			continue
		}
		if cfg, _, _, _, err := schema.ParsePinotTable(tab.ConfigJson); err != nil || !lenient(cfg) {
			continue
		}
		if level, _ := mgr.Cluster.votersVersion(st); level < state.CommandVersion || mgr.allKnowLenience() != nil {
			return nil
		}
		d, failed := mgr.readTableWith(api.TableSecrets(tab), api.WithoutSecrets(tab).ConfigJson, tab.SchemaJson)
		if failed == nil {
			_, failed = mgr.changeTable(ctx, tab, d, liveChange{words: "enabled continueOnError"})
		}
		err = errors.Join(err, failed)
	}
	return err
}
