package clusterstate

import (
	"maps"
	"runtime"
	"sync"
	"weak"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// SharedTableAt is like DecodeTableAt, but all callers get the same definition while any of them uses it. A definition can
// take megabytes, so work that needs one for each bucket or segment must share it. Neither t nor the result may be modified.
func SharedTableAt(t *pb.Table, version uint32) (*schema.Table, error) {
	return sharedTable(t, definitionKey{version, false})
}

// SharedTableAsOf is like SharedTableAt, but the columns have the names that they had in that schema version.
func SharedTableAsOf(t *pb.Table, version uint32) (*schema.Table, error) {
	return sharedTable(t, definitionKey{version, true})
}

type definitionKey struct {
	version uint32
	then    bool
}

// definitions refers to the decoded forms of one pb.Table.
type definitions struct {
	mu    sync.Mutex // held while decoding, so that the consumers of all buckets do not decode at once
	byKey map[definitionKey]weak.Pointer[schema.Table]
}

// sharedDefinitions maps a weak.Pointer[pb.Table] to its *definitions.
var sharedDefinitions sync.Map

func sharedTable(t *pb.Table, key definitionKey) (*schema.Table, error) {
	if t == nil {
		return decodeTable(t, key.version, key.then)
	}
	table := weak.Make(t)
	entry, known := sharedDefinitions.LoadOrStore(table, &definitions{byKey: map[definitionKey]weak.Pointer[schema.Table]{}})
	if !known {
		runtime.AddCleanup(t, sharedDefinitions.Delete, any(table))
	}
	d := entry.(*definitions)
	d.mu.Lock()
	defer d.mu.Unlock()
	if def := d.byKey[key].Value(); def != nil {
		return def, nil
	}
	def, err := decodeTable(t, key.version, key.then)
	if err != nil {
		return nil, err
	}
	maps.DeleteFunc(d.byKey, func(_ definitionKey, p weak.Pointer[schema.Table]) bool { return p.Value() == nil })
	d.byKey[key] = weak.Make(def)
	return def, nil
}
