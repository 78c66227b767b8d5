// Package importrules enforces the package dependencies that ARCHITECTURE.md describes, and
// other structural rules of the source tree.
package importrules

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
)

const module = "github.com/alluviumdb/alluvium/"

// rule lists what the packages under a prefix may import of this module. A
// pattern ends in "/..." for a tree; "." is the package itself and its own
// subpackages. The longest matching prefix decides.
type rule struct {
	prefix  string
	allowed []string
}

var rules = []rule{
	{"internal/json/jsontext", nil},
	{"internal/json/jsonnum", nil},
	{"internal/fulltext", nil},
	{"internal/geo", nil},
	{"query/fn/geofn/h3", nil},
	{"internal/reference", nil},
	{"query/sketch", []string{"internal/schema", "internal/column", "internal/sqlerr"}},
	{"security/privacy", []string{"internal/schema", "internal/column"}},
	{"internal/timetext", nil},
	{"internal/json/jsonmatch", []string{"internal/json/jsontext"}},
	{"internal/schema", []string{"internal/json/jsonmatch", "internal/timetext"}},
	{"api/pinotconf", []string{
		"segment", "segment/bloom", "segment/indextype", "internal/schema", "internal/column",
		"internal/json/jsonmatch", "internal/json/jsontext", "internal/timetext",
	}},
	{"security/redact", []string{"segment/indextype", "internal/json/jsontext"}},
	{"internal/sqlerr", nil},
	{"internal/crc32c", nil},
	{"internal/editdist", nil},
	{"internal/plural", nil},
	{"internal/retry", nil},
	{"internal/interruptible", nil},
	{"internal/disconnect", nil},
	{"internal/timebudget", []string{"internal/retry", "internal/vfs"}},
	{"internal/saferegexp", nil},
	{"internal/sqlquote", nil},
	{"internal/pgname", []string{"internal/schema"}},
	{"internal/safego", []string{"internal/retry", "internal/sqlerr"}},
	{"internal/resource", []string{"internal/sqlerr", "internal/vfs"}},
	{"internal/httpmemory", []string{"internal/resource"}},
	{"internal/disk", []string{"internal/resource", "internal/vfs"}},
	{"internal/disk/disktest", nil},
	{"internal/vfs/vfstest", []string{"internal/vfs"}},
	{"internal/vfs", []string{"internal/invariants"}},
	{"internal/invariants", nil},
	{"internal/testutil", nil},
	{"test/workload", nil},
	{"test/codecs", []string{"api/...", "security/audit"}},
	{"internal/testutil/hostile", []string{"internal/testutil", "internal/column", "internal/schema", "internal/sqlerr"}},
	{"internal/obs", nil},
	{"security/auth", []string{"internal/resource"}},
	{"security/certs", []string{"security/auth"}},
	{"security/identity/identitytest", []string{"security/certs"}},
	{"security/identity", []string{"security/auth", "security/certs"}},
	{"security/access", []string{"api/pb", "security/auth", "internal/json/jsontext"}},
	{"internal/column", []string{"internal/schema", "internal/resource", "internal/sqlerr"}},
	{"internal/json/jsonb", []string{"internal/schema", "internal/column", "internal/resource", "internal/json/jsontext"}},
	{"internal/json/ndjson", []string{"internal/json/jsonb", "internal/json/jsontext"}},
	{"internal/rowblock", []string{"internal/schema", "internal/column"}},
	{"internal/awsconf", nil},
	{"internal/objstore/s3test", nil},
	{"internal/objstore", []string{"internal/vfs", "internal/awsconf"}},
	{"security/keyring/keyfake", nil},
	{"security/keyring", []string{"internal/vfs", "internal/awsconf"}},
	{"security/crypt", []string{"security/keyring", "internal/objstore", "internal/vfs", "segment"}},
	{"security/attestation", []string{"api/clusterstate", "internal/objstore"}},
	{"api/blockstore", []string{"api/pb", "api/clusterstate", "api/clusterview", "internal/objstore", "security/crypt", "security/keyring", "segment"}},
	{"internal/treemap", nil},
	{"internal/lru", nil},
	{"internal/shrink", nil},
	{"security/audit", []string{"api/pb", "security/auth", "security/redact", "internal/resource"}},
	{"security/audit/sink", []string{"security/audit", "internal/objstore"}},
	{"api/clusterview", []string{
		"security/access", "security/audit", "internal/treemap", "internal/resource", "api/...",
		"internal/schema", "security/auth", "segment",
	}},
	{"api/metering", []string{"api/...", "security/access", "internal/resource", "internal/schema"}},
	{"node/demo", []string{"internal/...", "examples/...", "ingest/kpl", "ingest/kinesis/kinesisfake"}},
	{"api/locks", []string{"api", "api/pb", "api/clusterstate", "internal/resource", "internal/shrink", "internal/sqlerr"}},
	{"api/remotebuild", []string{"api", "api/pb", "ingest/file", "internal/vfs"}},
	{"internal/settings", nil},
	{"internal/pages", nil},
	{"test/sqllogic", nil},
	{"internal/simd", nil},
	{"internal/simd/simdtest", []string{"internal/simd", "internal/testutil"}},

	// Package segment holds only the interfaces that queries and storage share, so it has few
	// dependencies.
	{"segment", []string{"internal/schema", "internal/column", "internal/sqlerr", "internal/json/jsonmatch", "internal/fulltext", "internal/geo"}},
	{"segment/", []string{
		"segment", "segment/...", "internal/fulltext", "internal/geo", "internal/json/jsonb", "internal/json/jsontext",
		"internal/json/jsonmatch", "internal/json/jsonnum", "internal/schema", "internal/column",
		"internal/simd", "internal/vfs", "internal/invariants", "internal/timetext", "internal/resource",
	}},

	{"internal/hive", nil},
	{"internal/csvtext", nil},
	{"ingest/avroschema", []string{"internal/schema"}},
	{"ingest/decode/jsonscan", []string{"internal/json/jsonb", "internal/json/jsontext"}},
	// Ingestion parses text with the input functions of SQL.
	{"ingest/decode", []string{
		"ingest", "ingest/...", "internal/resource", "internal/hive", "internal/schema", "internal/column", "internal/json/jsonb", "internal/csvtext",
		"internal/json/ndjson", "internal/json/jsontext", "internal/timetext", "query/fn", "query/fn/textio", "query/kernel", "query/pgtime", "query/pgtype",
	}},
	{"ingest/kpl", nil},
	{"ingest/payload", []string{"ingest", "ingest/decode/jsonscan", "internal/schema", "internal/json/jsontext"}},
	{"ingest/pinotseg", nil},
	{"ingest", []string{"ingest/kpl", "ingest/decode/jsonscan", "internal/hive", "internal/schema", "internal/column", "internal/timetext"}},
	// These packages may import the object store, because the files of a batch load can be in S3.
	{"ingest/bucket", []string{"ingest", "ingest/file", "internal/hive", "internal/schema", "internal/objstore", "internal/awsconf"}},
	{"ingest/file", []string{
		"ingest", "ingest/...", "internal/resource", "internal/hive", "internal/schema", "api/pinotconf",
		"internal/column", "internal/json/jsonb", "internal/csvtext", "internal/timetext", "internal/objstore",
		"internal/awsconf", "internal/json/ndjson", "internal/json/jsontext", "internal/vfs", "query/pgtime",
	}},
	{"ingest/", []string{
		"ingest", "ingest/...", "internal/resource", "internal/hive", "internal/schema", "security/redact",
		"internal/column", "internal/json/jsonb", "internal/csvtext", "internal/timetext", "internal/awsconf",
	}},

	{"query/sql", []string{"internal/schema", "internal/sqlerr"}},
	{"query/join", []string{"query/kernel", "internal/schema", "internal/column", "internal/resource"}},
	{"query/", []string{
		"query/...", "segment", "segment/indextype", "query/sketch", "query/fn/geofn/h3", "internal/json/jsonb",
		"internal/fulltext", "internal/geo", "internal/timetext", "internal/json/jsontext", "internal/json/jsonmatch",
		"internal/json/jsonnum", "internal/schema", "internal/column", "internal/simd", "internal/sqlerr",
		"internal/resource", "internal/invariants", "internal/pgname",
	}},

	{"api", []string{"api/pb", "security/auth", "security/certs"}},
	{"api/clusterstate", []string{"api/pb", "api/pinotconf", "internal/schema", "security/redact", "segment/encoding"}},
	{"api/rest", []string{"api", "api/clusterstate", "api/pb", "internal/schema", "security/certs", "internal/settings"}},

	// The controller, server and broker never import each other. Only the server combines segment,
	// ingest and query.
	{"controller", []string{"controller/...", "api/...", "segment", "segment/format", "segment/indextype", "security/...", "internal/..."}},
	{"server", []string{"server/...", "api/...", "segment", "segment/...", "ingest", "ingest/...", "query/...", "security/...", "internal/..."}},
	{"broker", []string{"broker/...", "api/...", "segment", "segment/indextype", "query/...", "security/...", "internal/..."}},
	{"node", []string{"broker/...", "controller/...", "server/...", "api/...", "security/...", "segment/...", "ingest/...", "query/...", "internal/..."}},
	// This test-only package provides in-memory tables for the broker's tests, so it may import the
	// storage packages.
	{testTables, []string{
		"broker/...", "api/...", "segment", "segment/build", "segment/immutable", "segment/mutable",
		"segment/temporal", "query/...", "security/...", "internal/...",
	}},
}

// universal lists the small libraries that every package may import.
var universal = []string{
	"internal/crc32c", "internal/editdist", "internal/plural", "internal/retry", "internal/safego", "internal/saferegexp", "internal/sqlquote",
	"internal/timebudget", "internal/interruptible",
}

// exempt lists the directory trees that may import any package, because they wire together or test
// the whole system.
var exempt = []string{
	"cmd/", "bench", "test/clustertest", "test/simulation", "test/deploytest", "deploy/sbom", "internal/importrules",
	"test/modeltest", "test/formats", "test/slowtests", "docs/", "examples/",
}

// forbidden lists exceptions to the tree patterns in rules.
var forbidden = map[string][]string{
	"broker/": {"query/kernel", "query/exec"},
	"query/":  {"segment/immutable", "segment/mutable", "segment/build", "segment/encoding", "segment/index/", "segment/blockcache"},
}

// testTables is the test-only package that runs the server-side (leaf) executor over in-memory
// tables for the broker's tests. The broker's production code must not import it.
const testTables = "broker/internal/testengine"

func TestImports(t *testing.T) {
	for _, p := range packages(t) {
		rel := strings.TrimPrefix(p.ImportPath, module)
		if matchesAny(rel, exempt) {
			continue
		}
		r, ok := ruleFor(rel)
		if !ok {
			t.Errorf("package %s is under no rule: add one to this test and to ARCHITECTURE.md", rel)
			continue
		}
		for _, imp := range p.Imports {
			if target, ours := strings.CutPrefix(imp, module); ours {
				check(t, rel, target, r)
			}
		}
	}
}

// TestInternalIsTheLowestLayer checks that the libraries in internal import nothing else of this
// module.
func TestInternalIsTheLowestLayer(t *testing.T) {
	for _, p := range packages(t) {
		if !strings.HasPrefix(p.ImportPath, module+"internal/") {
			continue
		}
		for _, imp := range p.Imports {
			if strings.HasPrefix(imp, module) && !strings.HasPrefix(imp, module+"internal/") {
				t.Errorf("%s imports %s, so it does not belong in internal", p.ImportPath, imp)
			}
		}
	}
}

// dependencies returns a package of this module and everything that it imports, directly or
// indirectly, outside its tests.
func dependencies(t *testing.T, root string) map[string]bool {
	t.Helper()
	imports := map[string][]string{}
	for _, p := range packages(t) {
		imports[p.ImportPath] = p.Imports
	}
	seen := map[string]bool{}
	var visit func(path string)
	visit = func(path string) {
		if seen[path] {
			return
		}
		seen[path] = true
		for _, imp := range imports[path] {
			visit(imp)
		}
	}
	visit(module + root)
	return seen
}

// TestNodeWithoutDemo keeps the demo, with its embedded Kafka broker and its example data, out of
// the package that runs the roles. The command starts the demo on top of a running node.
func TestNodeWithoutDemo(t *testing.T) {
	seen := dependencies(t, "node")
	if !seen[module+"controller"] {
		t.Error("node does not use controller: this test checks the wrong package")
	}
	for path := range seen {
		if matchesAny(strings.TrimPrefix(path, module), []string{"node/demo", "examples/"}) {
			t.Errorf("node pulls in %s", path)
		}
	}
}

// TestProductionBinaryWithoutBenchmarks checks that cmd/alluvium depends on neither the benchmarks
// nor any test support package.
func TestProductionBinaryWithoutBenchmarks(t *testing.T) {
	seen := dependencies(t, "cmd/alluvium")
	if !seen[module+"node"] {
		t.Error("cmd/alluvium does not use node: this test checks the wrong package")
	}
	for path := range seen {
		name, ours := strings.CutPrefix(path, module)
		if ours && (strings.HasSuffix(name, "test") || matchesAny(name, []string{"bench/", "test/", "internal/testutil/"})) {
			t.Errorf("cmd/alluvium pulls in %s", path)
		}
	}
}

// TestProductionBinaryWithoutArrowCompute keeps package pqarrow out of the binary. It imports
// Arrow's compute kernels and Flight, which Alluvium does not use and which are very slow to compile.
func TestProductionBinaryWithoutArrowCompute(t *testing.T) {
	for path := range dependencies(t, "cmd/alluvium") {
		if strings.HasSuffix(path, "/parquet/pqarrow") || strings.HasSuffix(path, "/arrow/compute") {
			t.Errorf("cmd/alluvium pulls in %s", path)
		}
	}
}

// TestBrokerWithoutLeafExecutor checks that the broker does not depend on the server-side (leaf)
// executor, even indirectly.
func TestBrokerWithoutLeafExecutor(t *testing.T) {
	seen := dependencies(t, "broker")
	if !seen[module+"query/rel"] {
		t.Error("the broker does not use query/rel: this test looks at the wrong package")
	}
	for path := range seen {
		if matchesAny(strings.TrimPrefix(path, module), []string{"query/exec"}) {
			t.Errorf("the broker pulls in %s", path)
		}
	}
}

// TestIndexTypesWithoutStorage keeps the registry of index types small, because every package that
// parses a table config depends on it.
func TestIndexTypesWithoutStorage(t *testing.T) {
	seen := dependencies(t, "segment/indextype")
	if !seen[module+"segment"] || seen[module+"segment/encoding"] {
		t.Error("segment/indextype must depend on segment, and not on segment/encoding")
	}
}

// TestControllerWithoutSegmentBuilder checks that the controller does not depend on the segment
// builder, even indirectly. TestServersBuildFileLoads in node checks that no callback
// gives a controller the builder either.
func TestControllerWithoutSegmentBuilder(t *testing.T) {
	for _, root := range []string{"controller", "api/remotebuild"} {
		if seen := dependencies(t, root); !seen[module+"api"] || seen[module+"segment/build"] {
			t.Errorf("%s must depend on api, and not on segment/build", root)
		}
	}
}

func check(t *testing.T, from, to string, r rule) {
	t.Helper()
	if slices.Contains(universal, to) {
		return
	}
	for prefix, bad := range forbidden {
		if from != testTables && strings.HasPrefix(from, prefix) && matchesAny(to, bad) {
			t.Errorf("%s must not import %s", from, to)
		}
	}
	for _, a := range r.allowed {
		if a == to || strings.HasSuffix(a, "/...") && (strings.HasPrefix(to, strings.TrimSuffix(a, "..."))) ||
			to == strings.TrimSuffix(a, "/...") && strings.HasSuffix(a, "/...") {
			return
		}
	}
	if !strings.HasSuffix(r.prefix, "/") && strings.HasPrefix(to, r.prefix+"/") {
		return // a package may always import its own subpackages
	}
	t.Errorf("%s must not import %s", from, to)
}

func ruleFor(rel string) (rule, bool) {
	best, found := rule{}, false
	for _, r := range rules {
		root := strings.TrimSuffix(r.prefix, "/")
		hit := strings.HasPrefix(rel, root+"/") || rel == r.prefix
		if hit && (!found || len(r.prefix) > len(best.prefix)) {
			best, found = r, true
		}
	}
	return best, found
}

func matchesAny(path string, prefixes []string) bool {
	for _, p := range prefixes {
		if strings.HasPrefix(path, p) || path == strings.TrimSuffix(p, "/") {
			return true
		}
	}
	return false
}

type listed struct {
	ImportPath string
	Imports    []string
}

// packages lists the packages of this module. All tests share one run of go list, which is slow.
func packages(t *testing.T) []listed {
	t.Helper()
	pkgs, err := listPackages()
	if err != nil {
		t.Fatal(err)
	}
	return pkgs
}

var listPackages = sync.OnceValues(func() ([]listed, error) {
	var stderr bytes.Buffer
	// An import path pattern would make the go command download the go.mod of every transitive
	// dependency.
	cmd := exec.Command("go", "list", "-json=ImportPath,Imports", "../../...")
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w\n%s", err, &stderr)
	}
	var pkgs []listed
	for dec := json.NewDecoder(bytes.NewReader(out)); ; {
		var p listed
		if err := dec.Decode(&p); errors.Is(err, io.EOF) {
			return pkgs, nil
		} else if err != nil {
			return nil, err
		}
		pkgs = append(pkgs, p)
	}
})
