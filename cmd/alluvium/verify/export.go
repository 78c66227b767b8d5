package verify

import (
	"cmp"
	"context"
	"encoding/json"
	"math"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// export writes a line of the evidence file that docs/security/hash-format.md specifies.
func (v *verifier) export(kind string, value any) error {
	if m, ok := value.(proto.Message); ok {
		text, err := protojson.MarshalOptions{EmitUnpopulated: true}.Marshal(m)
		if err != nil {
			return err
		}
		value = json.RawMessage(text)
	}
	return json.NewEncoder(v.Export).Encode(map[string]any{kind: value})
}

// exportLog writes the commits that were read, and the proofs that tie them to the signatures.
func (v *verifier) exportLog(context.Context) error {
	if v.Export == nil {
		return nil
	}
	root, err := v.tree.Root(v.report.Commits)
	if err = cmp.Or(err, v.export("log", map[string]any{"size": v.report.Commits, "root": root})); err != nil {
		return err
	}
	for _, c := range v.commits {
		if err = v.export("commit", c); err == nil && v.excerpt != nil {
			err = v.exportProof("inclusion", c.Number, v.tree.ProveInclusion)
		}
		if err != nil {
			return err
		}
	}
	for _, d := range v.definitions {
		if err := v.export("definition", d); err != nil {
			return err
		}
	}
	for _, c := range v.checkpoints {
		if c.saved || c.Checkpoint == v.report.Checkpoint {
			if err := cmp.Or(v.export("checkpoint", c.signed), v.exportProof("consistency", c.Commit, v.tree.ProveConsistency)); err != nil {
				return err
			}
		}
	}
	if r := v.report.Receipt; r != nil {
		return v.exportProof("consistency", r.Head, v.tree.ProveConsistency)
	}
	return nil
}

func (v *verifier) exportProof(kind string, commit uint64, prove func(commit, size uint64) ([][]byte, error)) error {
	proof, err := prove(commit, v.report.Commits)
	if err != nil {
		return err
	}
	return v.export(kind, map[string]any{"commit": commit, "proof": proof})
}

// exportSchemas writes the table's earlier schemas, of which its definition has only a hash.
func (t *tableCheck) exportSchemas() error {
	if t.Export == nil || t.definedBy[t.table.Id] == 0 {
		return nil
	}
	for _, s := range t.table.SchemaHistory {
		if err := t.export("schema", map[string]any{"table": t.table.Id, "version": s.Version, "text": string(clusterstate.RecordedSchema(s))}); err != nil {
			return err
		}
	}
	return nil
}

func (v *verifier) exportBlock(commit, firstSeq uint64, block *pb.CommitBlock, rows *column.Batch) error {
	var cols []exportedColumn
	for _, c := range rows.Cols {
		cols = append(cols, exportColumn(c))
	}
	return v.export("block", map[string]any{
		"commit": commit, "firstSeq": firstSeq, "schemaVersion": block.SchemaVersion, "digest": block.Digest, "columns": cols,
	})
}

type exportedColumn struct {
	Kind   string `json:"kind"`
	Values []any  `json:"values"`
}

var kindNames = map[schema.Kind]string{
	schema.KindBool: "bool", schema.KindInt32: "int", schema.KindInt64: "int", schema.KindFloat32: "float32", schema.KindFloat64: "float64",
	schema.KindDecimal: "decimal", schema.KindInterval: "interval", schema.KindBytes: "bytes",
}

func exportColumn(v *column.Vector) exportedColumn {
	out := exportedColumn{Kind: kindNames[v.Kind()], Values: make([]any, v.N)}
	var elems exportedColumn
	if v.Kind() == schema.KindList {
		elems = exportColumn(v.Elems.Flatten())
		out.Kind = elems.Kind + "[]"
	}
	for i := range v.N {
		if v.IsNull(i) {
			continue
		}
		switch v.Kind() {
		case schema.KindBool:
			out.Values[i] = v.Bools[i]
		case schema.KindInt32, schema.KindInt64:
			out.Values[i] = v.Value(i).I
		case schema.KindFloat32:
			out.Values[i] = math.Float32bits(v.Float32s[i])
		case schema.KindFloat64:
			out.Values[i] = math.Float64bits(v.Float64s[i])
		case schema.KindDecimal:
			out.Values[i] = column.NumericOf(v.Decimals[i]).String()
		case schema.KindInterval:
			out.Values[i] = []int64{int64(v.Intervals[i].Months), int64(v.Intervals[i].Days), v.Intervals[i].Micros}
		case schema.KindBytes:
			out.Values[i] = append([]byte{}, v.Bytes(i)...)
		case schema.KindList:
			out.Values[i] = elems.Values[v.Offsets[i]:v.Offsets[i+1]]
		}
	}
	return out
}
