package clusterstate

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"iter"
	"maps"
	"slices"

	"github.com/alluviumdb/alluvium/api/pb"
)

// Values of pb.Definition.Kind, in addition to KindTag and KindHold.
const (
	KindTable    = "table"
	KindView     = "view"
	KindFunction = "function"
)

// The kinds of the console's documents, which only controllers interpret.
const (
	KindDashboard  = "dashboard"
	KindSavedQuery = "saved query"
)

// Definitions holds the definitions of tables and SQL objects that exist as of one commit of the
// commit log, by object ID.
type Definitions map[uint32]*pb.Definition

// Apply records changes in order.
func (d Definitions) Apply(changes ...*pb.Definition) {
	for _, c := range changes {
		if c.Dropped {
			delete(d, c.Id)
		} else {
			d[c.Id] = c
		}
	}
}

// ChangesTo returns the changes that turn d into next. Tags come last, so that a tag follows every
// definition that existed when the tag was created.
func (d Definitions) ChangesTo(next Definitions) (changes []*pb.Definition) {
	for id, old := range d {
		if next[id] == nil {
			changes = append(changes, &pb.Definition{Id: id, Kind: old.Kind, Name: old.Name, Dropped: true})
		}
	}
	for id, n := range next {
		if old := d[id]; old == nil || old.Kind != n.Kind || old.Name != n.Name || !bytes.Equal(old.Body, n.Body) {
			changes = append(changes, n)
		}
	}
	slices.SortFunc(changes, func(a, b *pb.Definition) int {
		return cmp.Or(cmp.Compare(flag(a.Kind == KindTag), flag(b.Kind == KindTag)), cmp.Compare(a.Id, b.Id))
	})
	return changes
}

// Catalog lists the tables and SQL objects of a cluster state.
type Catalog interface {
	Tables() iter.Seq[*pb.Table]
	Objects() iter.Seq[*pb.SQLObject]
}

// CoveredDefinitions returns the definitions in c that the tamper-evident commit log
// must record: temporal tables, tags, legal holds, functions, the views that read a temporal table,
// the views that any of these use, and the views that the log already has (recorded). Other views
// are left out because the log keeps every version forever.
//
// The Raft state machine calls this function, and all controllers must compute the same result.
// Changing the result therefore requires a new command version.
func CoveredDefinitions(c Catalog, recorded Definitions) Definitions {
	return TableBodies{}.CoveredDefinitions(c, recorded)
}

// TableBodies caches the serialized definitions of tables, each of which hashes the table's whole schema history.
// The tables must not be modified.
type TableBodies map[*pb.Table][]byte

// CoveredDefinitions is like the function of that name. It serializes only the tables that b lacks, and adds them to b.
func (b TableBodies) CoveredDefinitions(c Catalog, recorded Definitions) Definitions {
	out := Definitions{}
	var temporal, covered []uint32
	for t := range c.Tables() {
		if t.Temporal && t.Pending == nil {
			if b[t] == nil {
				b[t] = tableBody(t)
			}
			out[t.Id], temporal = &pb.Definition{Id: t.Id, Kind: KindTable, Name: t.Name, Body: b[t]}, append(temporal, t.Id)
		}
	}
	objects, uses, usedBy := map[uint32]*pb.SQLObject{}, map[uint32][]uint32{}, map[uint32][]uint32{}
	for o := range c.Objects() {
		if !MayBeCovered(o) {
			continue
		}
		objects[o.Id], uses[o.Id] = o, o.Uses
		for _, id := range o.Uses {
			usedBy[id] = append(usedBy[id], o.Id)
		}
		if o.Kind != KindView || recorded[o.Id] != nil {
			covered = append(covered, o.Id)
		}
	}
	covered = append(covered, Reachable(usedBy, temporal...)...)
	for _, id := range Reachable(uses, covered...) {
		if o := objects[id]; o != nil {
			out[id] = &pb.Definition{Id: id, Kind: o.Kind, Name: o.Name, Body: objectBody(o)}
		}
	}
	return out
}

// Reachable returns the start nodes of a graph and all nodes that edges lead to from them, sorted.
func Reachable(edges map[uint32][]uint32, start ...uint32) []uint32 {
	seen := map[uint32]bool{}
	for queue := slices.Clone(start); len(queue) > 0; queue = queue[1:] {
		if id := queue[0]; !seen[id] {
			seen[id] = true
			queue = append(queue, edges[id]...)
		}
	}
	return slices.Sorted(maps.Keys(seen))
}

// MayBeCovered reports whether o is of a kind that CoveredDefinitions can return.
func MayBeCovered(o *pb.SQLObject) bool {
	return o.Kind == KindView || o.Kind == KindFunction || o.Kind == KindTag || o.Kind == KindHold
}

// objectBody returns the definition of an SQL object in the form that the commit log records. For a
// legal hold, only a hash of the definition is recorded, because its predicate can contain key
// values that must be erased later.
func objectBody(o *pb.SQLObject) []byte {
	if o.Kind != KindHold {
		return o.Definition
	}
	sum := sha256.Sum256(o.Definition)
	return hex.AppendEncode(nil, sum[:])
}

// tableBody serializes the definition of a temporal table for the tamper-evident commit log.
// It includes what is needed to interpret the rows, such as the schema, but not the
// retention or partitioning settings.
func tableBody(t *pb.Table) []byte {
	var config struct {
		Name      string         `json:"tableName"`
		Temporal  map[string]any `json:"temporalConfig"`
		BucketKey []string       `json:"bucketKey,omitempty"`
	}
	_ = json.Unmarshal(t.ConfigJson, &config) // the proposer has validated the config
	maps.DeleteFunc(config.Temporal, func(key string, _ any) bool {
		return key == "retainSystemTime" || key == "retainValidTime" || key == "partitionBy"
	})
	var past HashInput
	for _, s := range t.SchemaHistory {
		past.Number(uint64(s.Version))
		past.Bytes(RecordedSchema(s))
	}
	ancestors := [][2]uint64{}
	for _, a := range t.Ancestors {
		ancestors = append(ancestors, [2]uint64{uint64(a.TableId), a.Last})
	}
	fields := map[string]any{
		"config": config, "schemaVersion": t.SchemaVersion, "schema": contentOf(t.Schema),
		"earlierSchemas": hex.EncodeToString(past.Sum()), "ancestors": ancestors,
	}
	if t.LastBucket > 0 {
		fields["buckets"] = Buckets(t)
	}
	var layouts []map[string]any
	for _, l := range t.Layouts {
		layouts = append(layouts, map[string]any{
			"id": l.Id, "buckets": l.Buckets, "key": append([]uint32{}, l.Key...), "commit": l.Commit, "position": l.Position,
		})
	}
	if layouts != nil {
		fields["layouts"] = layouts
	}
	body, _ := json.Marshal(fields) // these types always encode
	return body
}

// RecordedSchema returns an earlier schema of a table in the form that the table's definition hashes.
func RecordedSchema(s *pb.Schema) []byte {
	content, _ := json.Marshal(contentOf(s)) // protobuf's own encodings are not canonical
	return content
}

// FindTag returns the tag with the given name that still exists after all changes in history, and
// the index of the entry that created it. It returns nil if there is no such tag.
func FindTag(history []*pb.Definition, name string) (*Tag, int) {
	dropped := map[uint32]bool{}
	for i, d := range slices.Backward(history) {
		if d.Kind != KindTag || d.Name != name || dropped[d.Id] {
			continue
		}
		if dropped[d.Id] = d.Dropped; !d.Dropped {
			tag, _ := ParseTagOrHold(&pb.SQLObject{Kind: KindTag, Definition: d.Body})
			return tag, i
		}
	}
	return nil, 0
}
