package file

import (
	"strings"

	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/hive"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// partitionOf returns the key=value directory in the input's path that names field f.
func (in Input) partitionOf(f *schema.Field) (hive.Partition, bool) {
	if keys, _ := decode.PathKeys(f); len(keys) == 1 { // a path through an array has no keys
		return hive.Lookup(in.Partitions, keys[0])
	}
	return hive.Partition{}, false
}

// keyCounts counts how often each top-level column name occurs in the sampled rows of one file.
type keyCounts struct {
	records int            // number of sampled JSON objects; 1 if the names come from a schema or CSV header
	byName  map[string]int // occurrences of each lowercase column name
}

func (k *keyCounts) add(name string) {
	if k.byName == nil {
		k.byName = map[string]int{}
	}
	k.byName[strings.ToLower(name)]++
}

// lacks reports whether the named column is missing from any sampled row of the file.
func (k *keyCounts) lacks(name string) bool { return k.byName[strings.ToLower(name)] < k.records }

// samplePartitions feeds the values of key=value directories into type inference, but only where a
// load would use them. It adds a column for each key that no file contains. sampled[i] holds the
// column names found in inputs[i]; later inputs were not sampled.
func (inf *inferrer) samplePartitions(inputs []Input, sampled []keyCounts) {
	inFiles, lacking := map[string]bool{}, map[string]bool{}
	for _, keys := range sampled {
		for name := range keys.byName {
			inFiles[name] = true
		}
	}
	fileColumns := map[string][]*sourceColumn{}
	for _, c := range inf.cols {
		name := strings.ToLower(c.name)
		inFiles[name], fileColumns[name] = true, append(fileColumns[name], c)
	}
	for i, in := range inputs {
		if in.Format == Pinot {
			continue
		}
		for _, p := range in.Partitions {
			name := strings.ToLower(p.Key)
			if !inFiles[name] {
				inf.column(p.Key).guess.partition(p.Value)
				continue
			}
			// Ignore the directory's value if the file has the column itself. A file that was not
			// sampled is assumed to lack the column if a sampled file lacks it.
			if i < len(sampled) && !sampled[i].lacks(name) || i >= len(sampled) && !lacking[name] {
				continue
			}
			lacking[name] = true
			for _, c := range fileColumns[name] {
				if c.name == p.Key || c.name == name {
					c.guess.partition(p.Value)
				}
			}
		}
	}
}

// partition records the value of a partition directory, which is nil for NULL. If the files declare
// a type for the column, that type is kept as long as the value converts to it.
func (g *typeGuess) partition(value []byte) {
	switch {
	case value == nil:
	case g.declared.ID == schema.TypeInvalid || g.mixed:
		g.cell(value)
	default:
		fill, err := decode.NewFiller(&schema.Field{Type: g.declared}, decode.Options{})
		if err != nil || fill.Partition(value) != "" {
			g.declare(schema.Text)
		}
	}
}
