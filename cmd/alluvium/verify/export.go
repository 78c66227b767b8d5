package verify

import (
	"encoding/json"
	"math"

	"google.golang.org/protobuf/encoding/protojson"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// export writes a line of the evidence file that docs/security/hash-format.md specifies.
func (v *verifier) export(kind string, value any) error {
	if v.Export == nil {
		return nil
	}
	return json.NewEncoder(v.Export).Encode(map[string]any{kind: value})
}

func (v *verifier) exportCommit(c *pb.Commit) error {
	if v.Export == nil {
		return nil
	}
	text, err := protojson.MarshalOptions{EmitUnpopulated: true}.Marshal(c)
	if err != nil {
		return err
	}
	return v.export("commit", json.RawMessage(text))
}

func (v *verifier) exportBlock(commit, firstSeq uint64, block *pb.CommitBlock, rows *column.Batch) error {
	var cols []exportedColumn
	for _, c := range rows.Cols {
		cols = append(cols, exportColumn(c))
	}
	return v.export("block", map[string]any{"commit": commit, "firstSeq": firstSeq, "schemaVersion": block.SchemaVersion, "digest": block.Digest, "columns": cols})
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
