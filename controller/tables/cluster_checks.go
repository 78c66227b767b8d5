package tables

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/assign"
	"github.com/alluviumdb/alluvium/controller/lookup"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/security/auth"
)

// checkBrokers rejects a table that no broker would serve.
func (mgr *Manager) checkBrokers(cfg *schema.TableConfig) error {
	tag := assign.BrokerTag(cfg.BrokerTenant)
	if assign.TenantOf(tag) != schema.DefaultTenant && len(lookup.InstancesWithTag(mgr.Cluster.State(), pb.Role_ROLE_BROKER, tag)) == 0 {
		return api.Errorf(http.StatusUnprocessableEntity, "table config: no broker has tag %s; add the tag to a broker or change tenants.broker", tag)
	}
	return nil
}

// CheckPlacement rejects a table that the available instances cannot host.
func (mgr *Manager) CheckPlacement(ctx context.Context, typ schema.TableType, cfg *schema.TableConfig) error {
	rules, cluster := assign.RulesFor(typ, cfg), mgr.Placement.Survey(ctx, mgr.Cluster.State())
	if why := rules.Check(cluster); why != "" {
		if rules.Check(cluster.Recovered()) == "" { // the config is fine, so clients must see an error that they can retry
			return api.Errorf(http.StatusInsufficientStorage, "%s, not counting servers that are lost or draining; retry when they are back", why)
		}
		return api.Errorf(http.StatusUnprocessableEntity, "table config: %s", why)
	}
	return cmp.Or(checkTiers(cfg), mgr.checkBrokers(cfg))
}

// checkTiers rejects tiers that would move a temporal table's segments to other servers.
func checkTiers(cfg *schema.TableConfig) error {
	if cfg.Model() == schema.ModelTemporal && slices.ContainsFunc(cfg.Placement.Tiers, func(t schema.TierConfig) bool { return t.Tag != "" }) {
		return api.Errorf(http.StatusUnprocessableEntity,
			"table config: tierConfigs: temporal tables do not support tiers with a server tag, because all versions of a key must be on the same server")
	}
	return nil
}

// changesPlacement reports whether a config change affects placement. Other changes are allowed even
// while the table lacks servers.
func changesPlacement(a, b *schema.TableConfig) bool {
	return a.Replication != b.Replication || a.ServerTenant != b.ServerTenant || !reflect.DeepEqual(a.Placement, b.Placement)
}

// checkViewQuery rejects a view query that is not read-only or that refers to the view.
func (mgr *Manager) checkViewQuery(t *schema.Table) error {
	text := lookup.ViewQuery(t.Config)
	if text == "" || mgr.TableNames == nil || mgr.ReadsOnly == nil {
		return nil
	}
	names, err := mgr.TableNames(text)
	in := &t.Config.Ingestion
	switch own, _ := schema.SplitTableName(t.Name); {
	case err != nil:
	case !mgr.ReadsOnly(text):
		err = errors.New("a materialized view's query must be read-only")
	case len(in.Transforms) > 0 || in.Filter != "" || in.Complex != nil:
		err = errors.New("a materialized view cannot have ingestion transforms, a filter or a complexTypeConfig: move them into its query")
	case len(names) == 0:
		err = errors.New("a materialized view's query must read from at least one table")
	case slices.ContainsFunc(names, func(n string) bool { return strings.EqualFold(n, own) }):
		err = errors.New("a materialized view's query cannot refer to the view itself")
	default:
		return nil
	}
	return fmt.Errorf("task.taskTypeConfigsMap.%s.%s: %w", schema.TaskMaterializedView, schema.ViewQuery, err)
}

// CheckViewAuthor allows only administrators to set a view's query, because it runs with the
// cluster's privileges.
func CheckViewAuthor(ctx context.Context, was, next *schema.TableConfig) error {
	if text := lookup.ViewQuery(next); text == "" || text == lookup.ViewQuery(was) || auth.IsAdmin(ctx) {
		return nil
	}
	return api.Errorf(http.StatusForbidden,
		"table config: only administrators can set %s, and only through the HTTP API; in SQL, use CREATE MATERIALIZED VIEW instead",
		schema.ViewQuery)
}
