package tables

import (
	"bytes"
	"context"
	"errors"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/schema/pinotconf"
)

// An earlier release accepted the ingestion option continueOnError but ignored it. All replicas
// must derive the same rows from a segment's records, so an upgraded server cannot simply start to
// honor the option. Instead, the controller creates a new schema version (Table.lenient_from), and
// the option applies from that version on.

func continuesOnError(cfg *schema.TableConfig) bool {
	return cfg.Source() == schema.SourceStream && cfg.Ingestion.Lenient
}

func addsContinueOnError(def *schema.Table, next *schema.TableConfig) bool {
	return continuesOnError(next) && !continuesOnError(def.Config)
}

// ActivateContinueOnError enables the option on tables that had it before an upgrade, once the upgrade is
// complete.
func (mgr *Manager) ActivateContinueOnError(ctx context.Context) (err error) {
	st := mgr.Cluster.State()
	for tab := range st.Tables() {
		if tab.LenientFrom > 0 || tab.Type != string(schema.Realtime) || !bytes.Contains(tab.ConfigJson, []byte("continueOnError")) {
			continue
		}
		if cfg, _, _, _, err := pinotconf.ParsePinotTable(tab.ConfigJson); err != nil || !continuesOnError(cfg) {
			continue
		}
		d, failed := mgr.ParseWithSecrets(tab.GetSecrets(), tab.ConfigJson, tab.SchemaJson)
		if failed == nil {
			_, failed = mgr.Change(ctx, tab, d, ChangeOptions{Description: "enabled continueOnError"})
		}
		err = errors.Join(err, failed)
	}
	return err
}
