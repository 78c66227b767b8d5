package segmentapi

import (
	"cmp"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/jsondoc"
	"github.com/alluviumdb/alluvium/controller/lookup"
	"github.com/alluviumdb/alluvium/controller/members"
)

// zkRoutes returns read-only routes that emulate Pinot's ZooKeeper paths and records from the
// cluster state. Pinot's tools expect to read ZooKeeper through the controller.

func (h *Handlers) zkRoutes() []httpapi.Route {
	path := [][2]string{{"path", "such as /" + httpapi.ClusterName + "/IDEALSTATES/events_REALTIME"}}
	return []httpapi.Route{
		{
			Method:  "GET",
			Path:    "/zk/get",
			Summary: "Get the data that Pinot would store at a ZooKeeper path",
			Params:  path,
			Out:     zkRecord{},
			Handle:  h.atPath(func(n *zkNode) (any, error) { return n.read(), nil }),
		},
		{
			Method:  "GET",
			Path:    "/zk/ls",
			Summary: "List the children of an emulated ZooKeeper path",
			Params:  path,
			Out:     []string{},
			Handle:  h.atPath(func(n *zkNode) (any, error) { return n.names(), nil }),
		},
		{
			Method:  "GET",
			Path:    "/zk/getChildren",
			Summary: "Get the data of each child of an emulated ZooKeeper path",
			Params:  path,
			Out:     []zkRecord{},
			Handle: h.atPath(func(n *zkNode) (any, error) {
				out := []zkRecord{}
				for _, child := range n.children {
					out = append(out, child.read())
				}
				return out, nil
			}),
		},
		{
			Method:  "GET",
			Path:    "/zk/stat",
			Summary: "Get the data size and child count of an emulated ZooKeeper path",
			Params:  path,
			Out:     zkStat{},
			Handle:  h.atPath(func(n *zkNode) (any, error) { return n.stat(), nil }),
		},
		{
			Method:  "GET",
			Path:    "/zk/lsl",
			Summary: "List the children of an emulated ZooKeeper path with their sizes",
			Params:  path,
			Out:     map[string]zkStat{},
			Handle: h.atPath(func(n *zkNode) (any, error) {
				out := map[string]zkStat{}
				for name, child := range n.children {
					out[name] = child.stat()
				}
				return out, nil
			}),
		},
	}
}

// zkRecord is a ZNRecord, the JSON format in which Apache Helix (Pinot's cluster manager) stores
// data in ZooKeeper.
type zkRecord struct {
	ID     string                       `json:"id"`
	Simple map[string]string            `json:"simpleFields"`
	Maps   map[string]map[string]string `json:"mapFields"`
	Lists  map[string][]string          `json:"listFields"`
}

type zkStat struct {
	Bytes    int `json:"dataLength"`
	Children int `json:"numChildren"`
}

// zkNode is a lazily evaluated znode. Nil functions mean no children or no data.
type zkNode struct {
	name   string
	list   func() []string
	open   func(name string) *zkNode // returns the named child znode, or nil if it does not exist
	record func(out *zkRecord)
}

func (n *zkNode) names() []string {
	if n.list == nil {
		return []string{}
	}
	return slices.Sorted(slices.Values(n.list()))
}

func (n *zkNode) child(name string) *zkNode {
	if n.open == nil {
		return nil
	}
	child := n.open(name)
	if child != nil {
		child.name = name
	}
	return child
}

// children iterates over the children, skipping any that were deleted after the listing.
func (n *zkNode) children(yield func(string, *zkNode) bool) {
	for _, name := range n.names() {
		if child := n.child(name); child != nil && !yield(name, child) {
			return
		}
	}
}

func (n *zkNode) read() zkRecord {
	out := zkRecord{n.name, map[string]string{}, map[string]map[string]string{}, map[string][]string{}}
	if n.record != nil {
		n.record(&out)
	}
	return out
}

func (n *zkNode) stat() zkStat {
	s := zkStat{Children: len(n.names())}
	if n.record != nil {
		s.Bytes = len(jsondoc.Encode(n.read()))
	}
	return s
}

// atPath returns a handler that looks up the znode named by the path parameter and passes it to f.
func (h *Handlers) atPath(f func(*zkNode) (any, error)) func(*http.Request) (any, error) {
	return func(r *http.Request) (any, error) {
		path := cmp.Or(strings.TrimSpace(r.URL.Query().Get("path")), "/")
		if !strings.HasPrefix(path, "/") || path != "/" && strings.HasSuffix(path, "/") {
			return nil, apierr.Invalid("parameter path: %q must begin with a slash and have no trailing slash", path)
		}
		node := zkDir(map[string]*zkNode{httpapi.ClusterName: h.zkCluster(r)})
		for _, name := range strings.FieldsFunc(path, func(r rune) bool { return r == '/' }) {
			if node = node.child(name); node == nil {
				return nil, apierr.NotFound("path %s not found", path)
			}
		}
		return f(node)
	}
}

// zkDir returns a node with fixed children.
func zkDir(below map[string]*zkNode) *zkNode {
	return &zkNode{
		list: func() []string { return slices.Collect(maps.Keys(below)) },
		open: func(name string) *zkNode { return below[name] },
	}
}

// zkCluster returns the root of the emulated Helix tree.
func (h *Handlers) zkCluster(r *http.Request) *zkNode {
	return zkDir(map[string]*zkNode{
		"CONFIGS": zkDir(map[string]*zkNode{
			"CLUSTER": zkDir(map[string]*zkNode{httpapi.ClusterName: {record: func(out *zkRecord) {
				maps.Copy(out.Simple, maps.Collect(h.Cluster.State().Settings()))
			}}}),
			"PARTICIPANT": h.zkInstances(nil),
		}),
		"EXTERNALVIEW": h.zkTables(func(tab *pb.Table) *zkNode {
			return zkStates(h.externalStates(r, h.Cluster.State().TableSegments(tab.Id)))
		}),
		"IDEALSTATES":   h.zkTables(func(tab *pb.Table) *zkNode { return zkStates(idealStates(h.Cluster.State().TableSegments(tab.Id))) }),
		"INSTANCES":     h.zkInstances(nil),
		"LIVEINSTANCES": h.zkInstances(h.Liveness.Observe(r.Context())),
		"PROPERTYSTORE": zkDir(map[string]*zkNode{
			"CONFIGS":  zkDir(map[string]*zkNode{"TABLE": h.zkTables(zkConfig)}),
			"SCHEMAS":  h.zkSchemas(),
			"SEGMENTS": h.zkTables(h.zkSegments),
		}),
	})
}

// zkTables returns a znode with one child for each table.
func (h *Handlers) zkTables(of func(*pb.Table) *zkNode) *zkNode {
	return &zkNode{list: func() []string { return lookup.TypedNames(h.Cluster.State()) }, open: func(name string) *zkNode {
		for tab := range h.Cluster.State().Tables() {
			if lookup.TypedName(tab) == name {
				return of(tab)
			}
		}
		return nil
	}}
}

func zkConfig(tab *pb.Table) *zkNode {
	return &zkNode{record: func(out *zkRecord) {
		var parts map[string]json.RawMessage
		json.Unmarshal(tab.ConfigJson, &parts) // cannot fail: the config was validated when it was stored
		for key, raw := range parts {
			text := string(raw)
			json.Unmarshal(raw, &text) // unquote strings; other values stay JSON, as in Pinot
			out.Simple[key] = text
		}
	}}
}

func (h *Handlers) zkSegments(tab *pb.Table) *zkNode {
	return &zkNode{
		list: func() []string {
			var names []string
			for seg := range h.Cluster.State().TableSegments(tab.Id) {
				names = append(names, seg.Name)
			}
			return names
		},
		open: func(name string) *zkNode {
			seg := h.Cluster.State().Segment(name)
			if seg == nil || seg.TableId != tab.Id {
				return nil
			}
			return &zkNode{record: func(out *zkRecord) { out.Simple = metadataOf(tab, seg) }}
		},
	}
}

func zkStates(states segmentStates) *zkNode {
	return &zkNode{record: func(out *zkRecord) {
		out.Maps = states
		out.Simple["NUM_PARTITIONS"] = strconv.Itoa(len(states))
		out.Simple["STATE_MODEL_DEF_REF"] = "SegmentOnlineOfflineStateModel"
	}}
}

func (h *Handlers) zkSchemas() *zkNode {
	return &zkNode{list: func() []string { return lookup.SchemaNames(h.Cluster.State()) }, open: func(name string) *zkNode {
		s := h.Cluster.State().Schema(name)
		if s == nil {
			return nil
		}
		doc, _ := clusterstate.SchemaDocument(s) // cannot fail: the schema was validated when it was stored
		return &zkNode{record: func(out *zkRecord) { out.Simple["schemaJSON"] = string(doc) }}
	}}
}

// zkInstances returns a znode with one child per instance. If observed is not nil, only live
// instances are included.
func (h *Handlers) zkInstances(observed map[string]members.Observation) *zkNode {
	there := func(in *pb.Instance) bool { return in != nil && (observed == nil || observed[in.Id].Alive) }
	return &zkNode{
		list: func() []string {
			var ids []string
			for in := range h.Cluster.State().Instances() {
				if there(in) {
					ids = append(ids, in.Id)
				}
			}
			return ids
		},
		open: func(id string) *zkNode {
			in := h.Cluster.State().Instance(id)
			if !there(in) {
				return nil
			}
			return &zkNode{record: func(out *zkRecord) {
				out.Simple["HELIX_HOST"], out.Simple["HELIX_PORT"] = in.Host, strconv.Itoa(int(in.Port))
				out.Simple["HELIX_ENABLED"] = strconv.FormatBool(!in.Draining)
				out.Lists["TAG_LIST"] = append([]string{}, in.Tags...)
			}}
		},
	}
}
