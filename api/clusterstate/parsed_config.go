package clusterstate

import (
	"crypto/sha256"
	"runtime"
	"sync"
	"weak"

	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// A table is often decoded once for each of its buckets, and for all of them at the same time. Parsing a config takes
// up to 40 times as much memory as its text, so those calls must share one parse.

// parsedConfig is the result of pinotconf.ParsePinotTable.
type parsedConfig struct {
	parse  sync.Once
	config *schema.TableConfig
	name   string
	typ    schema.TableType
	err    error
}

type configDigest = [sha256.Size]byte

// parsedConfigs refers to its values weakly, so it needs no limit and keeps nothing of a dropped table.
var parsedConfigs = struct {
	sync.Mutex
	byDigest map[configDigest]weak.Pointer[parsedConfig]
}{byDigest: map[configDigest]weak.Pointer[parsedConfig]{}}

// parseConfig parses a stored table config. The caller may assign to the fields of the result, but shares the
// slices, maps and pointers in them with other callers.
func parseConfig(doc []byte) (*schema.TableConfig, string, schema.TableType, error) {
	p := parsedConfigOf(sha256.Sum256(doc))
	p.parse.Do(func() { p.config, p.name, p.typ, _, p.err = pinotconf.ParsePinotTable(doc) })
	if p.err != nil {
		return nil, "", "", p.err
	}
	return new(*p.config), p.name, p.typ, nil
}

// parsedConfigOf returns the shared entry of a document, which may not be parsed yet.
func parsedConfigOf(digest configDigest) *parsedConfig {
	parsedConfigs.Lock()
	defer parsedConfigs.Unlock()
	p := parsedConfigs.byDigest[digest].Value()
	if p == nil {
		p = &parsedConfig{}
		parsedConfigs.byDigest[digest] = weak.Make(p)
		runtime.AddCleanup(p, forgetConfig, digest)
	}
	return p
}

// forgetConfig deletes the entry of a document, unless the document has been parsed again.
func forgetConfig(digest configDigest) {
	parsedConfigs.Lock()
	defer parsedConfigs.Unlock()
	if parsedConfigs.byDigest[digest].Value() == nil {
		delete(parsedConfigs.byDigest, digest)
	}
}
