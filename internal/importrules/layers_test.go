package importrules

import (
	"path"
	"slices"
	"strings"
	"testing"
)

// layers orders the packages of each directory tree, lowest layer first. A layer is a list of
// patterns relative to the tree's root. A package may import only packages in lower layers, so the
// packages of one layer are independent of each other.
var layers = map[string][]string{
	"broker": {
		"commitlog", "snapshot iceberg ddl", "settings routing", "internal/syntax peers", "catalog", "txn pastcatalog", "authz",
		"leaf", "stmt scatter", "write",
		"stmt/constraint stmt/object", "stmt/dml stmt/grant", "stmt/history", "stmt/define",
		"stmt/bulk cursor",
		"session", "pgwire httpapi", ". internal/testengine internal/sqlcompare",
	},
	"cmd/alluvium": {"cli verify", "sqlcmd", "loadcmd", "*cmd", "."},
	"controller": {
		"apierr state/*",
		"state dashboard ui", "raft assign ledger", "balance archive", "scale tasks",
		"jsondoc", "lookup settings", "proposer", "members authz proposer/proposertest", "proxy jobs",
		"placement", "status", "tables", "recovery", "loads", "gc", "subtasks auditlog",
		"httpapi", "httpapi/*", ".",
	},
	"query/agg":  {"accum", "approx internal/aggtest", "."},
	"query/exec": {"cache", "pool", "scan", "probe", "filter", "domain", "group", ". internal/testseg"},
	"query/fn": {
		". geofn/h3", "textio", "castfn", "cmpfn mathfn", "textfn", "timefn", "arrayfn formatfn",
		"jsonfn vectorfn netfn geofn", "sysfn pinotfn", "builtins fntest sqltest",
	},
	"query/plan": {
		"optrule sqltree", ".", "pruning logical", "norm", "rls storedexpr typecheck",
		"sqlbind costmodel", "rewrite fragcodec", "physical finalize", "distribute planprint", "plantest",
	},
	"server": {
		"transform expiry metrics servertest", "load instance pushed rebucket", "minion segstore peer",
		"pkindex writelog instance/instancetest", "streams", "feed visibility", "lifecycle", "consume executor", ".",
	},
}

// layerOf returns the index of the first layer of root that matches a package, or -1.
func layerOf(root, pkg string) int {
	return slices.IndexFunc(layers[root], func(layer string) bool {
		return slices.ContainsFunc(strings.Fields(layer), func(pattern string) bool {
			matched, _ := path.Match(module+path.Join(root, pattern), pkg)
			return matched
		})
	})
}

func TestLayers(t *testing.T) {
	for root := range layers {
		for _, p := range packages(t) {
			if !strings.HasPrefix(p.ImportPath+"/", module+root+"/") {
				continue
			}
			layer := layerOf(root, p.ImportPath)
			if layer < 0 {
				t.Errorf("%s is in no layer of %s", p.ImportPath, root)
				continue
			}
			for _, imported := range p.Imports {
				if layerOf(root, imported) >= layer {
					t.Errorf("%s must not import %s, which is not in a lower layer", p.ImportPath, imported)
				}
			}
		}
	}
}
