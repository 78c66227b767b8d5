package iceberg

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/avro"
)

// Status values of manifest entries.
const (
	fileExisting = 0
	fileAdded    = 1
	fileRemoved  = 2
)

// entry is a manifest entry: a data file, the snapshot that added or removed it, and its data
// sequence number.
type entry struct {
	status   int64
	snapshot int64
	sequence int64
	file     *dataFile
}

// manifest is a record of a manifest list.
type manifest struct {
	Path         string `avro:"manifest_path"`
	Length       int64  `avro:"manifest_length"`
	Spec         int32  `avro:"partition_spec_id"`
	Content      int32  `avro:"content"`
	Sequence     int64  `avro:"sequence_number"`
	MinSequence  int64  `avro:"min_sequence_number"`
	Snapshot     int64  `avro:"added_snapshot_id"`
	Added        int64  `avro:"added_files_count"`
	Existing     int64  `avro:"existing_files_count"`
	Removed      int64  `avro:"deleted_files_count"`
	AddedRows    int64  `avro:"added_rows_count"`
	ExistingRows int64  `avro:"existing_rows_count"`
	RemovedRows  int64  `avro:"deleted_rows_count"`
}

var listCodec = lazyCodec(listSchema)

// listSchema is the Avro schema of manifest lists.
var listSchema = compact(`{"type":"record","name":"manifest_file","fields":[
	{"name":"manifest_path","type":"string","field-id":500},
	{"name":"manifest_length","type":"long","field-id":501},
	{"name":"partition_spec_id","type":"int","field-id":502},
	{"name":"content","type":"int","field-id":517},
	{"name":"sequence_number","type":"long","field-id":515},
	{"name":"min_sequence_number","type":"long","field-id":516},
	{"name":"added_snapshot_id","type":"long","field-id":503},
	{"name":"added_files_count","type":"int","field-id":504},
	{"name":"existing_files_count","type":"int","field-id":505},
	{"name":"deleted_files_count","type":"int","field-id":506},
	{"name":"added_rows_count","type":"long","field-id":512},
	{"name":"existing_rows_count","type":"long","field-id":513},
	{"name":"deleted_rows_count","type":"long","field-id":514}]}`)

// entrySchema is the Avro schema of manifests. %s stands for the partition fields.
var entrySchema = compact(`{"type":"record","name":"manifest_entry","fields":[
	{"name":"status","type":"int","field-id":0},
	{"name":"snapshot_id","type":["null","long"],"default":null,"field-id":1},
	{"name":"sequence_number","type":["null","long"],"default":null,"field-id":3},
	{"name":"file_sequence_number","type":["null","long"],"default":null,"field-id":4},
	{"name":"data_file","field-id":2,"type":{"type":"record","name":"r2","fields":[
		{"name":"content","type":"int","field-id":134},
		{"name":"file_path","type":"string","field-id":100},
		{"name":"file_format","type":"string","field-id":101},
		{"name":"partition","type":{"type":"record","name":"r102","fields":[%s]},"field-id":102},
		{"name":"record_count","type":"long","field-id":103},
		{"name":"file_size_in_bytes","type":"long","field-id":104},
		{"name":"column_sizes","type":["null",` + mapSchema(117, "long") + `],"default":null,"field-id":108},
		{"name":"value_counts","type":["null",` + mapSchema(119, "long") + `],"default":null,"field-id":109},
		{"name":"null_value_counts","type":["null",` + mapSchema(121, "long") + `],"default":null,"field-id":110},
		{"name":"lower_bounds","type":["null",` + mapSchema(126, "bytes") + `],"default":null,"field-id":125},
		{"name":"upper_bounds","type":["null",` + mapSchema(129, "bytes") + `],"default":null,"field-id":128},
		{"name":"split_offsets","type":["null",{"type":"array","items":"long","element-id":133}],"default":null,"field-id":132},
		{"name":"sort_order_id","type":["null","int"],"default":null,"field-id":140}]}}]}`)

// mapSchema returns the schema of an integer-keyed map: an array of pairs with field IDs key and
// key+1.
func mapSchema(key int, value string) string {
	return fmt.Sprintf(`{"type":"array","logicalType":"map","items":{"type":"record","name":"k%d_v%d","fields":[
		{"name":"key","type":"int","field-id":%d},{"name":"value","type":"%s","field-id":%d}]}}`, key, key+1, key, value, key+1)
}

func compact(text string) string { return strings.NewReplacer("\n", "", "\t", "").Replace(text) }

// schemaOf returns the Avro schema of the manifests for a partition spec.
func schemaOf(spec *partitionSpec, kinds []string) string {
	fields := make([]string, len(spec.Fields))
	for i, f := range spec.Fields {
		name, _ := json.Marshal(avroName(f.Name))
		fields[i] = fmt.Sprintf(`{"name":%s,"type":["null",%s],"default":null,"field-id":%d}`, name, kinds[i], f.ID)
	}
	return fmt.Sprintf(entrySchema, strings.Join(fields, ","))
}

// avroName escapes characters that Avro names cannot contain as _x and the hex code point.
func avroName(name string) string {
	var b strings.Builder
	for i, r := range name {
		switch {
		case r == '_', r >= 'a' && r <= 'z', r >= 'A' && r <= 'Z', r >= '0' && r <= '9' && i > 0:
			b.WriteRune(r)
		case r >= '0' && r <= '9':
			b.WriteString("_" + string(r))
		default:
			fmt.Fprintf(&b, "_x%X", r)
		}
	}
	return b.String()
}

// entryCodec returns a schema with the same binary encoding as schemaOf's. Partition fields are named
// by position, because escaped names can collide, and have no logical types, so that their values
// decode as bool, int64 or string.
func entryCodec(kinds []string) *avro.Schema {
	fields := make([]string, len(kinds))
	for i, kind := range kinds {
		if kind != `"boolean"` && kind != `"string"` {
			kind = `"long"`
		}
		fields[i] = fmt.Sprintf(`{"name":%q,"type":["null",%s]}`, positionName(i), kind)
	}
	return avro.MustParse(fmt.Sprintf(entrySchema, strings.Join(fields, ",")))
}

func positionName(i int) string { return "p" + strconv.Itoa(i) }

// entryRecord is the stored form of an entry.
type entryRecord struct {
	Status       int64      `avro:"status"`
	Snapshot     int64      `avro:"snapshot_id"`
	Sequence     *int64     `avro:"sequence_number"`
	FileSequence *int64     `avro:"file_sequence_number"`
	File         fileRecord `avro:"data_file"`
}

// fileRecord is the stored form of a dataFile.
type fileRecord struct {
	Content   int32                  `avro:"content"`
	Path      string                 `avro:"file_path"`
	Format    string                 `avro:"file_format"`
	Partition map[string]any         `avro:"partition"`
	Rows      int64                  `avro:"record_count"`
	Bytes     int64                  `avro:"file_size_in_bytes"`
	Sizes     *[]pair[int32, int64]  `avro:"column_sizes"`
	Values    *[]pair[int32, int64]  `avro:"value_counts"`
	Nulls     *[]pair[int32, int64]  `avro:"null_value_counts"`
	Lower     *[]pair[int32, []byte] `avro:"lower_bounds"`
	Upper     *[]pair[int32, []byte] `avro:"upper_bounds"`
	Splits    []int64                `avro:"split_offsets"`
	Sort      int32                  `avro:"sort_order_id"`
}

func (e *entry) record() entryRecord {
	f := e.file
	r := entryRecord{Status: e.status, Snapshot: e.snapshot, File: fileRecord{
		Path: f.path, Format: "PARQUET", Partition: map[string]any{}, Rows: f.rows, Bytes: f.bytes, Sort: f.sort,
		Sizes: toPairs(f.sizes), Values: toPairs(f.values), Nulls: toPairs(f.nulls), Lower: toPairs(f.lower), Upper: toPairs(f.upper),
		Splits: []int64{int64(len("PAR1"))}, // the only row group starts right after Parquet's magic number
	}}
	if e.status != fileAdded { // An added file inherits its sequence numbers from the manifest list.
		r.Sequence, r.FileSequence = &e.sequence, &e.sequence
	}
	for i, v := range f.partition {
		r.File.Partition[positionName(i)] = v
	}
	return r
}

// entry converts an Avro record that was read from manifest m to an entry.
func (r *entryRecord) entry(m *manifest) *entry {
	f := &r.File
	e := &entry{status: r.Status, snapshot: r.Snapshot, file: &dataFile{
		path: f.Path, spec: m.Spec, partition: make([]any, len(f.Partition)), rows: f.Rows, bytes: f.Bytes, sort: f.Sort,
		sizes: toMap(f.Sizes), values: toMap(f.Values), nulls: toMap(f.Nulls), lower: toMap(f.Lower), upper: toMap(f.Upper),
	}}
	if e.status == fileAdded {
		e.sequence = m.Sequence
	} else if s := cmp.Or(r.FileSequence, r.Sequence); s != nil {
		e.sequence = *s
	}
	for i := range e.file.partition {
		e.file.partition[i] = f.Partition[positionName(i)]
	}
	return e
}

// toPairs returns the entries of m in key order, or nil for a nil map.
func toPairs[V any](m map[int32]V) *[]pair[int32, V] {
	if m == nil {
		return nil
	}
	pairs := make([]pair[int32, V], 0, len(m))
	for k, v := range m {
		pairs = append(pairs, pair[int32, V]{k, v})
	}
	slices.SortFunc(pairs, func(a, b pair[int32, V]) int { return cmp.Compare(a.Key, b.Key) })
	return &pairs
}

func toMap[V any](pairs *[]pair[int32, V]) map[int32]V {
	if pairs == nil {
		return nil
	}
	m := map[int32]V{}
	for _, p := range *pairs {
		m[p.Key] = p.Value
	}
	return m
}

// manifestFile encodes a manifest for one spec and returns it with its manifest list record.
func manifestFile(s *tableSchema, spec *partitionSpec, kinds []string, list []*entry) ([]byte, manifest, error) {
	m := manifest{Spec: spec.ID}
	records := make([]entryRecord, len(list))
	for i, e := range list {
		records[i] = e.record()
		switch e.status {
		case fileAdded:
			m.Added++
			m.AddedRows += e.file.rows
		case fileExisting:
			m.Existing++
			m.ExistingRows += e.file.rows
		case fileRemoved:
			m.Removed++
			m.RemovedRows += e.file.rows
		}
	}
	columns, _ := json.Marshal(s)
	fields, _ := json.Marshal(spec.Fields)
	data, err := avroFile(schemaOf(spec, kinds), entryCodec(kinds), []headerEntry{
		{"schema", string(columns)}, {"schema-id", strconv.Itoa(int(s.ID))}, {"partition-spec", string(fields)},
		{"partition-spec-id", strconv.Itoa(int(spec.ID))}, {"format-version", "2"}, {"content", "data"},
	}, records)
	m.Length = int64(len(data))
	return data, m, err
}
