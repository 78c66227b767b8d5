package pinotcmd

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"

	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// logicalNames returns the sorted names of a cluster's logical tables (unions of physical tables),
// or nil if the cluster's version does not support them.
func logicalNames(ctx context.Context, c *rest.Client) (names []string, err error) {
	err = c.Do(ctx, http.MethodGet, "/logicalTables", nil, &names)
	if rest.HasStatus(err, http.StatusNotFound) {
		return nil, nil
	}
	slices.Sort(names)
	return names, err
}

// createLogical validates a logical table and, with --yes, creates it. existing lists the tables
// that Alluvium has or would have after the import.
func (t *tableImport) createLogical(ctx context.Context, existing []string) error {
	var config, columns json.RawMessage
	if err := cmp.Or(t.getFromPinot(ctx, "/logicalTables/"+url.PathEscape(t.name), &config),
		t.getFromPinot(ctx, "/schemas/"+url.PathEscape(t.name), &columns)); err != nil {
		return err
	}
	logical, warnings, err := pinotconf.ParsePinotLogicalTable(config)
	if err != nil {
		return err
	}
	t.noteWarnings(warnings)
	for _, name := range slices.Concat(logical.Of(schema.Offline), logical.Of(schema.Realtime)) {
		if raw, _ := schema.SplitTableName(name); !slices.Contains(existing, raw) {
			return fmt.Errorf("the logical table refers to physical table %q, which does not exist in Alluvium", raw)
		}
	}
	if !t.yes {
		return nil
	}
	// An empty tenant makes the logical table inherit the broker tenant of its physical tables.
	logical.BrokerTenant = ""
	if config, err = json.Marshal(logical); err != nil {
		return err
	}
	if err := t.ours.Do(ctx, http.MethodPost, "/schemas", columns, nil); err != nil {
		return err
	}
	return t.ours.Do(ctx, http.MethodPost, "/logicalTables", config, nil)
}
