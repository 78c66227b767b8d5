package streams

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/ingest/decode/jsonscan"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// AddUnknownColumns proposes columns for the unknown fields of a batch that was decoded with schema
// s, if the table has an autoColumnLimit.
//
// Decoding never depends on this: the proposal is an ordinary schema change, which takes effect at
// the same offset on all replicas. Until then, the values go to the column for unknown fields. A
// proposal that is skipped or fails is repeated when the field next occurs.
func (t *Table) AddUnknownColumns(s *schema.Schema, out *ingest.Decoded) {
	def := t.Def()
	if def.Config.AutoColumns <= len(s.Fields) || def.Schema.Version != s.Version {
		return
	}
	at := s.UnknownFieldsColumn()
	if at < 0 || at >= len(out.Rows.Cols) {
		return
	}
	added := inferColumns(def, out.Rows.Cols[at], def.Config.AutoColumns-len(s.Fields))
	if len(added) == 0 {
		return
	}
	t.env.StartTask(fmt.Sprintf("add columns to table %d", def.ID), func(ctx context.Context) error {
		next := *def.Schema
		next.Fields = slices.Concat(next.Fields, added)
		change := &pb.ChangeTable{
			TableId: def.ID, ExpectedVersion: def.Version, Schema: clusterstate.EncodeSchema(&next), Change: "columns added for unknown fields",
		}
		_, err := t.env.Controller.ApplyDDL(ctx, &pb.ApplyDDLRequest{
			ProtocolVersion: api.ProtocolVersion, Commands: []*pb.Command{{Body: &pb.Command_ChangeTable{ChangeTable: change}}},
		})
		if errors.Is(err, api.ErrConflict) || errors.Is(err, api.ErrNotFound) { // changed or dropped concurrently
			return nil
		}
		return err
	})
}

var plainIdentifier = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9_]{0,62}$`)

// inferColumns returns up to limit new columns for the keys of the JSON objects in docs.
func inferColumns(t *schema.Table, docs *column.Vector, limit int) (added []schema.Field) {
	scanner, position := jsonscan.Scanner{MaxDepth: decode.DefaultMaxDepth}, map[string]int{}
	visit := func(key, value []byte) bool {
		if value[0] == 'n' || !plainIdentifier.Match(key) { // null has no type
			return true
		}
		name, typ := strings.ToLower(string(key)), typeOfJSON(value)
		if i, ok := position[name]; ok {
			if added[i].Type != typ {
				added[i].Type = schema.JSONB
			}
		} else if len(added) < limit && !nameInUse(t, name) {
			position[name] = len(added)
			added = append(added, schema.Field{Name: name, Type: typ, Automatic: true})
		}
		return true
	}
	for i := range docs.N {
		if !docs.IsNull(i) {
			scanner.Members(docs.Bytes(i), 0, visit)
		}
	}
	return added
}

// nameInUse reports whether a new column cannot have a name. A column named like the output of a
// transform would let records override that transform.
func nameInUse(t *schema.Table, name string) bool {
	return schema.ReservedName(name) ||
		slices.ContainsFunc(t.Schema.Fields, func(f schema.Field) bool { return strings.EqualFold(f.Name, name) }) ||
		slices.ContainsFunc(t.Config.Ingestion.Transforms, func(x schema.Transform) bool { return x.Column == name })
}

// typeOfJSON returns the column type for a JSON value. Numbers are numeric, because an integer
// does not show whether later values have fractions.
func typeOfJSON(value []byte) schema.Type {
	switch value[0] {
	case '"':
		return schema.Text
	case 't', 'f':
		return schema.Bool
	case '{', '[':
		return schema.JSONB
	}
	return schema.Numeric
}
