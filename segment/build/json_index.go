package build

import (
	"errors"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/json/jsonmatch"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/format"
	"github.com/alluviumdb/alluvium/segment/index"
)

// planJSON reads the options of the JSON index of a field, nil if it has none.
func planJSON(f *schema.Field, ix *schema.IndexingConfig) (*segment.JSONOptions, error) {
	c, ok := ix.JSON[f.Name]
	if !ok {
		return nil, nil
	}
	o := &segment.JSONOptions{MaxLevels: c.MaxLevels, ExcludeArrays: c.ExcludeArrays, ExcludeFields: c.ExcludeFields}
	var err error
	if o.Include, err = pathKeys(c.IncludePaths); err != nil {
		return nil, err
	}
	o.Exclude, err = pathKeys(c.ExcludePaths)
	return o, err
}

func pathKeys(paths []string) ([]string, error) {
	var keys []string
	for _, s := range paths {
		p, err := jsonmatch.ParsePath(s)
		if err != nil {
			return nil, err
		}
		keys = append(keys, p.Key())
	}
	return keys, nil
}

// json writes the JSON index of a column. The index is omitted if the column is constant or the
// index would exceed the format's limits or plan.maxBytes, or be far larger than the column; queries
// then scan.
func (e *encodedColumn) json(d *data, p *plan) error {
	if p.json == nil || e.entry.Meta.Encoding == segment.EncodingConst {
		return nil
	}
	b := index.NewJSONBuilder(*p.json)
	b.MaxBytes, b.Stop = p.maxBytes, p.growWith(d, b.Bytes)
	err := addDocuments(b, d)
	if errors.Is(err, index.ErrIndexTooLarge) {
		return nil
	}
	if err != nil {
		return err
	}
	p.yield()
	buf, err := b.Append(nil)
	if err == nil {
		e.buffer(format.RoleJSON, buf)
	}
	return err
}

func addDocuments(b *index.JSONBuilder, d *data) error {
	nulls := d.nullBits()
	if d.dict != nil {
		records := make([][][]uint32, d.dict.N)
		for i := range records {
			records[i] = b.Flatten(d.dict.Bytes(i))
		}
		if repeatsTooManyPostings(records, d.ids, nulls) {
			return index.ErrIndexTooLarge
		}
		for i, id := range d.ids {
			f := records[id]
			if nulls.Get(i) {
				f = nil
			}
			if err := b.AddRecords(f); err != nil {
				return err
			}
		}
		return nil
	}
	for i := range d.n {
		var err error
		if nulls.Get(i) {
			err = b.AddRecords(nil)
		} else {
			err = b.Add(d.values.Bytes(i))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// A dictionary stores a document once, but the index repeats its postings for each row. An index may have
// minRepeatedPostings such copies, plus repeatedPostingsPerRow for each row.
const minRepeatedPostings, repeatedPostingsPerRow = 8 << 20, 32

// repeatsTooManyPostings applies that limit. records holds the flattened documents of the dictionary,
// which index.JSONBuilder has already limited.
func repeatsTooManyPostings(records [][][]uint32, ids []uint32, nulls column.Bitmap) bool {
	allowance := minRepeatedPostings + repeatedPostingsPerRow*len(ids)
	postings := make([]int, len(records))
	for id, doc := range records {
		for _, terms := range doc {
			postings[id] += len(terms)
		}
		allowance += postings[id]
	}
	for row, id := range ids {
		if !nulls.Get(row) {
			allowance -= postings[id]
		}
	}
	return allowance < 0
}
