package iceberg

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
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
	path                 string
	length               int64
	spec                 int32
	sequence, least      int64 // least is min_sequence_number
	snapshot             int64
	added, kept, removed int64 // files
	addedRows, keptRows  int64
	removedRows          int64
}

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

// schemaOf is the schema of manifests with files of a partition spec.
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

// write appends an entry. An added file inherits its sequence numbers from the manifest list.
func (x *entry) write(e *encoder) {
	e.long(x.status)
	e.present()
	e.long(x.snapshot)
	for range 2 { // sequence_number and file_sequence_number
		if x.status == fileAdded {
			e.missing()
			continue
		}
		e.present()
		e.long(x.sequence)
	}
	f := x.file
	e.long(0) // content: data
	e.text(f.path)
	e.text("PARQUET")
	for _, v := range f.partition {
		partitionValue(e, v)
	}
	e.long(f.rows)
	e.long(f.bytes)
	entries(e, f.sizes, e.long)
	entries(e, f.values, e.long)
	entries(e, f.nulls, e.long)
	entries(e, f.lower, e.bytes)
	entries(e, f.upper, e.bytes)
	e.present()
	e.long(1)
	e.long(int64(len("PAR1"))) // where the only row group begins
	e.long(0)
	e.present()
	e.long(int64(f.sort))
}

func partitionValue(e *encoder, v any) {
	if v == nil {
		e.missing()
		return
	}
	e.present()
	switch v := v.(type) {
	case bool:
		b := byte(0)
		if v {
			b = 1
		}
		*e = append(*e, b)
	case int64:
		e.long(v)
	case string:
		e.text(v)
	}
}

func (x *entry) read(d *decoder, spec int32, kinds []string) {
	x.status = d.long()
	if d.present() {
		x.snapshot = d.long()
	}
	for range 2 {
		if d.present() {
			x.sequence = d.long()
		}
	}
	f := &dataFile{spec: spec, partition: make([]any, len(kinds))}
	x.file = f
	d.long()
	f.path = d.text()
	d.text()
	for i, kind := range kinds {
		switch {
		case !d.present():
		case kind == `"boolean"`:
			b := d.take(1)
			f.partition[i] = len(b) > 0 && b[0] == 1
		case kind == `"string"`:
			f.partition[i] = d.text()
		default:
			f.partition[i] = d.long()
		}
	}
	f.rows, f.bytes = d.long(), d.long()
	f.sizes, f.values, f.nulls = readEntries(d, d.long), readEntries(d, d.long), readEntries(d, d.long)
	f.lower, f.upper = readEntries(d, d.bytes), readEntries(d, d.bytes)
	d.present()
	for n := d.long(); n > 0; n = d.long() {
		for ; n > 0 && d.err == nil; n-- {
			d.long()
		}
	}
	d.present()
	f.sort = int32(d.long())
}

// manifestFile encodes a manifest for one spec and returns it with its manifest list record.
func manifestFile(s *tableSchema, spec *partitionSpec, kinds []string, list []*entry) ([]byte, manifest) {
	m := manifest{spec: spec.ID}
	records := make([]encoder, len(list))
	for i, x := range list {
		x.write(&records[i])
		switch x.status {
		case fileAdded:
			m.added++
			m.addedRows += x.file.rows
		case fileExisting:
			m.kept++
			m.keptRows += x.file.rows
		case fileRemoved:
			m.removed++
			m.removedRows += x.file.rows
		}
	}
	columns, _ := json.Marshal(s)
	fields, _ := json.Marshal(spec.Fields)
	data := avroFile(schemaOf(spec, kinds), [][2]string{
		{"schema", string(columns)}, {"schema-id", strconv.Itoa(int(s.ID))}, {"partition-spec", string(fields)},
		{"partition-spec-id", strconv.Itoa(int(spec.ID))}, {"format-version", "2"}, {"content", "data"},
	}, records)
	m.length = int64(len(data))
	return data, m
}

func (m *manifest) write(e *encoder) {
	e.text(m.path)
	for _, v := range []int64{
		m.length, int64(m.spec), 0, m.sequence, m.least, m.snapshot, m.added, m.kept, m.removed, m.addedRows, m.keptRows, m.removedRows,
	} {
		e.long(v)
	}
}

func (m *manifest) read(d *decoder) {
	m.path = d.text()
	var spec, content int64
	for _, v := range []*int64{
		&m.length, &spec, &content, &m.sequence, &m.least, &m.snapshot, &m.added, &m.kept, &m.removed, &m.addedRows, &m.keptRows, &m.removedRows,
	} {
		*v = d.long()
	}
	m.spec = int32(spec)
}
