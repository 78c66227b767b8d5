package controller

import (
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/assign"
)

// In Pinot tables may share the instance partitions of their tenant. Here each table has
// its own, and these operations are about those of all tables of a tenant.

func (h *placementapiService) tenantPartsRoutes() []route {
	const path = "/tenants/{tenant}/instancePartitions"
	class := [][2]string{{"instancePartitionType", "OFFLINE, CONSUMING, COMPLETED or the name of a tier; default: the first that a table has"}}
	return []route{
		{method: "GET", path: path, summary: "List servers by partition and replica group, if all tables of the tenant share the same assignment", params: class, out: pinotParts{}, handle: h.getTenantParts},
		{method: "PUT", path: path, summary: "Assign servers to replica groups for all tables of a tenant", params: class, in: pinotParts{}, out: pinotParts{}, handle: h.putTenantParts},
	}
}

// tenantClass is a class of segments of one of a tenant's tables.
type tenantClass struct {
	tab   *pb.Table
	class assign.Class
}

// tenantClasses returns the classes that a request is about, and the name that Pinot
// gives their instance partitions.
func (h *placementapiService) tenantClasses(r *http.Request) (name string, out []tenantClass, err error) {
	tenant, err := h.Resolve.knownTenant(r)
	if err != nil {
		return "", nil, err
	}
	kind := r.URL.Query().Get("instancePartitionType")
	for _, tab := range tablesOfTenant(h.Cluster.State(), tenant, "server") {
		rules, err := assign.RulesOf(tab)
		if err != nil {
			return "", nil, err
		}
		if kind == "" {
			kind = rules.Classes[0].Name
		}
		for _, class := range rules.Classes {
			if strings.EqualFold(class.Name, kind) {
				kind, out = class.Name, append(out, tenantClass{tab, class})
			}
		}
	}
	if len(out) == 0 {
		return "", nil, notFound("no table in tenant %q has segments of type %q", tenant, kind)
	}
	return tenant + "_" + kind, out, nil
}

func (h *placementapiService) getTenantParts(r *http.Request) (any, error) {
	name, classes, err := h.tenantClasses(r)
	if err != nil {
		return nil, err
	}
	var out pinotParts
	for i := range classes {
		at := &classes[i]
		one := h.pinotPartsOf(at.tab, &at.class, at.class.Parts())
		if i > 0 && !maps.EqualFunc(one.Parts, out.Parts, slices.Equal) {
			return nil, conflict("tables %s and %s have different instance partitions: use GET /tables/{table}/instancePartitions", typedName(classes[0].tab), typedName(at.tab))
		}
		out = one
	}
	out.Name = name
	return out, nil
}

func (h *placementapiService) putTenantParts(r *http.Request) (any, error) {
	name, classes, err := h.tenantClasses(r)
	if err != nil {
		return nil, err
	}
	var doc pinotParts
	if err := readJSON(r, &doc); err != nil {
		return nil, err
	}
	if doc.Name != name {
		return nil, invalid("instancePartitionsName must be %s, not %q", name, doc.Name)
	}
	var cmds []*pb.Command
	for i := range classes {
		parts, err := h.partsFrom(&doc, &classes[i].class)
		if err != nil {
			return nil, err
		}
		cmds = append(cmds, divideCommand(classes[i].tab, parts))
	}
	if err := h.Cluster.proposeAll(r.Context(), cmds); err != nil {
		return nil, err
	}
	return doc, nil
}
