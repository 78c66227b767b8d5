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
	"github.com/alluviumdb/alluvium/controller/proposer"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/security/auth"
	"github.com/alluviumdb/alluvium/segment"
)

// checkBrokers rejects a table that no broker would serve.
func (mgr *Manager) checkBrokers(cfg *schema.TableConfig) error {
	tag := assign.BrokerTag(cfg.BrokerTenant)
	if assign.TenantOf(tag) != schema.DefaultTenant && len(lookup.InstancesWithTag(mgr.Cluster.State(), pb.Role_ROLE_BROKER, tag)) == 0 {
		return api.Errorf(http.StatusUnprocessableEntity, "table config: no broker has tag %s, so no broker could serve queries on the table", tag)
	}
	return nil
}

func supportsVectors(in *pb.Instance) bool { return in.SegmentFormat >= segment.FormatVectors }

// CheckPlacement rejects a table that the available instances cannot host.
func (mgr *Manager) CheckPlacement(ctx context.Context, typ schema.TableType, cfg *schema.TableConfig) error {
	if why := assign.RulesFor(typ, cfg).Check(mgr.Placement.Survey(ctx, mgr.Cluster.State())); why != "" {
		return api.Errorf(http.StatusUnprocessableEntity, "table config: %s", why)
	}
	return cmp.Or(mgr.checkTiers(cfg), mgr.checkEncryption(cfg), mgr.checkBrokers(cfg))
}

// CheckNewFeatures rejects newly configured features that an instance does not support, or that the
// caller may not use.
func (mgr *Manager) CheckNewFeatures(ctx context.Context, was, next *schema.TableConfig) error {
	if len(next.Indexing.Vector) > len(was.Indexing.Vector) || lookup.ViewQuery(was) == "" && lookup.ViewQuery(next) != "" {
		if err := mgr.Cluster.RequireSupport("vector indexes and Pinot materialized views", supportsVectors); err != nil {
			return err
		}
	}
	return checkViewAuthor(ctx, was, next)
}

// checkTiers rejects remote tiers and storage classes until all instances support them. Tiers on
// temporal tables are rejected here and not in the parser, because earlier releases ignored them
// and those configs must stay readable.
func (mgr *Manager) checkTiers(cfg *schema.TableConfig) error {
	if cfg.Model() == schema.ModelTemporal && len(cfg.Placement.Tiers) > 0 {
		return api.Errorf(http.StatusUnprocessableEntity, "table config: tierConfigs: temporal tables do not support tiers")
	}
	if !slices.ContainsFunc(cfg.Placement.Tiers, func(t schema.TierConfig) bool { return t.Remote || t.StorageClass != "" }) {
		return nil
	}
	return mgr.Cluster.RequireSupport("tierBackend and storageClass", proposer.SupportsSharedFiles)
}

// checkEncryption rejects server-side encryption until all instances support it.
func (mgr *Manager) checkEncryption(cfg *schema.TableConfig) error {
	if cfg.Encryption.SSE == "" {
		return nil
	}
	return mgr.Cluster.RequireSupport("encryptionConfig", proposer.SupportsSharedFiles)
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
	switch own, _ := schema.SplitTableName(t.Name); {
	case err != nil:
	case !mgr.ReadsOnly(text) || len(names) == 0:
		err = errors.New("the query must be read-only and must read from tables")
	case slices.ContainsFunc(names, func(n string) bool { return strings.EqualFold(n, own) }):
		err = errors.New("the query refers to the view itself")
	default:
		return nil
	}
	return fmt.Errorf("task.taskTypeConfigsMap.%s.%s: %w", schema.TaskMaterializedView, schema.ViewQuery, err)
}

// checkViewAuthor allows only administrators to set a view's query, because it runs with the
// cluster's privileges.
func checkViewAuthor(ctx context.Context, was, next *schema.TableConfig) error {
	if text := lookup.ViewQuery(next); text == "" || text == lookup.ViewQuery(was) || auth.IsAdmin(ctx) {
		return nil
	}
	return api.Errorf(http.StatusForbidden, "table config: only administrators can set %s, through the HTTP API; in SQL, use CREATE MATERIALIZED VIEW", schema.ViewQuery)
}
