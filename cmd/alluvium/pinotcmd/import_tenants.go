package pinotcmd

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// taggedInstance is an instance with its tags. As in Pinot, a tenant is the set of instances that
// carry its tag.

type taggedInstance struct {
	ID, Role string
	Tags     []string
}

// tenantTag is a tag that a table requires on servers or brokers.
type tenantTag struct{ role, tag string }

func (im *importer) readInstances(ctx context.Context) error {
	var list struct{ Instances []taggedInstance }
	if err := im.ours.Do(ctx, http.MethodGet, "/v1/instances", nil, &list); err != nil {
		return err
	}
	// An instance without tags belongs to the default tenant, unless its tags were explicitly
	// cleared.
	var members struct{ ServerInstances, BrokerInstances []string }
	err := im.ours.Do(ctx, http.MethodGet, "/tenants/"+schema.DefaultTenant, nil, &members)
	if err != nil && !rest.HasStatus(err, http.StatusNotFound) {
		return err
	}
	im.instances = list.Instances
	for i := range im.instances {
		if in := &im.instances[i]; len(in.Tags) == 0 && (slices.Contains(members.ServerInstances, in.ID) || slices.Contains(members.BrokerInstances, in.ID)) {
			in.Tags = []string{schema.DefaultTenant}
		}
	}
	return nil
}

// instancesWith returns the Alluvium instances that carry a tag.
func (im *importer) instancesWith(t tenantTag) (out []*taggedInstance) {
	for i := range im.instances {
		if in := &im.instances[i]; in.Role == t.role && clusterstate.HasTag(&pb.Instance{Tags: in.Tags, TagsSet: true}, t.tag) {
			out = append(out, in)
		}
	}
	return out
}

// eachTag calls f for each key of a table config that names a tenant or a tag.
func eachTag(config map[string]any, f func(in map[string]any, key string, t tenantTag)) {
	visit := func(in map[string]any, key, role, suffix string) {
		if name, _ := in[key].(string); name != "" {
			f(in, key, tenantTag{role, name + suffix})
		}
	}
	tenants := objectAt(config, "tenants")
	visit(tenants, "broker", "BROKER", "_BROKER")
	if typ, _ := config["tableType"].(string); typ != "" {
		visit(tenants, "server", "SERVER", "_"+typ)
	}
	for _, key := range []string{"realtimeConsuming", "realtimeCompleted"} {
		visit(objectAt(tenants, "tagOverrideConfig"), key, "SERVER", "")
	}
	tiers, _ := config["tierConfigs"].([]any)
	for _, tier := range tiers {
		in, _ := tier.(map[string]any)
		visit(in, "serverTag", "SERVER", "")
	}
	for name := range objectAt(config, "instanceAssignmentConfigMap") {
		visit(objectAt(objectAt(objectAt(config, "instanceAssignmentConfigMap"), name), "tagPoolConfig"), "tag", "SERVER", "")
	}
}

// missingTags returns the tags in a config that no Alluvium instance carries, except those of the
// default tenant.
func (im *importer) missingTags(config map[string]any) (out []tenantTag) {
	eachTag(config, func(_ map[string]any, _ string, t tenantTag) {
		if len(im.instancesWith(t)) == 0 && t != defaultTenantTag(t) {
			out = append(out, t)
		}
	})
	return out
}

// defaultTenantTag returns the default tenant's tag with the same suffix as t.
func defaultTenantTag(t tenantTag) tenantTag {
	return tenantTag{t.role, schema.DefaultTenant + t.tag[max(strings.LastIndexByte(t.tag, '_'), 0):]}
}

// useDefaultTenant replaces the given tags in a config with the default tenant's.
func useDefaultTenant(config map[string]any, tags []tenantTag) {
	eachTag(config, func(in map[string]any, key string, t tenantTag) {
		switch {
		case !slices.Contains(tags, t):
		case key == "broker" || key == "server":
			in[key] = schema.DefaultTenant
		default:
			in[key] = defaultTenantTag(t).tag
		}
	})
}

// createTenants creates tenants by adding their tags to the instances of the default tenant. The
// instances keep their existing tags, so no table loses an instance.
func (t *tableImport) createTenants(ctx context.Context, tags []tenantTag) error {
	for _, tag := range tags {
		if t.oneTenant {
			t.note("no instance has the tag %s; using %s instead", tag.tag, schema.DefaultTenant)
			continue
		}
		if len(t.instancesWith(tag)) > 0 {
			continue
		}
		var ids []string
		for _, in := range t.instancesWith(defaultTenantTag(tag)) {
			in.Tags, ids = append(in.Tags, tag.tag), append(ids, in.ID)
			if t.yes {
				path := "/instances/" + url.PathEscape(in.ID) + "/updateTags?tags=" + url.QueryEscape(strings.Join(in.Tags, ","))
				if err := t.ours.Do(ctx, http.MethodPut, path, nil, nil); err != nil {
					return err
				}
			}
		}
		t.note("creates a tenant by adding the tag %s to %s", tag.tag, strings.Join(ids, ", "))
	}
	return nil
}
