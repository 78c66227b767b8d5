package catalog

import "github.com/alluviumdb/alluvium/internal/schema"

// columnPositions answers the lookups of a schema.Schema in constant time. The indexes of one table can list
// a million columns, and all statements wait while a snapshot is built.
type columnPositions struct {
	schema *schema.Schema
	// These fields are set on first use.
	find func(name string, quoted bool) int
	byID map[uint32]int // each position plus one
}

// Index is like schema.Schema.Index.
func (p *columnPositions) Index(name string) int {
	if p.find == nil {
		p.find = p.schema.Finder()
	}
	return p.find(name, true)
}

// IndexID is like schema.Schema.IndexID.
func (p *columnPositions) IndexID(id uint32) int {
	if p.byID == nil {
		p.byID = make(map[uint32]int, len(p.schema.Fields))
		for i := range p.schema.Fields {
			p.byID[p.schema.Fields[i].ID] = i + 1
		}
	}
	return p.byID[id] - 1
}
