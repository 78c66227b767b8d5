package schema

import "testing"

func TestModelAndSource(t *testing.T) {
	stream, upsert := &StreamConfig{}, &UpsertConfig{}
	for _, c := range []struct {
		name              string
		cfg               *TableConfig
		model             Model
		source            Source
		versioned, unique bool
	}{
		{"no config", nil, ModelAppend, SourceSQL, false, false},
		{"plain", &TableConfig{}, ModelAppend, SourceSQL, false, false},
		{"files", &TableConfig{Batch: &BatchConfig{}}, ModelAppend, SourceSQL, false, false},
		{"stream", &TableConfig{Stream: stream}, ModelAppend, SourceStream, false, false},
		{"primary key", &TableConfig{UniqueKey: true}, ModelKeyed, SourceSQL, false, true},
		{"upsert without a stream", &TableConfig{UniqueKey: true, Upsert: upsert}, ModelKeyed, SourceSQL, false, true},
		{"upsert", &TableConfig{Stream: stream, Upsert: upsert}, ModelUpsert, SourceStream, true, true},
		{"dedup", &TableConfig{Stream: stream, Dedup: &DedupConfig{}}, ModelUpsert, SourceStream, true, true},
		{"writable upsert", &TableConfig{Stream: &StreamConfig{Writable: true}, Upsert: upsert}, ModelUpsert, SourceStreamAndSQL, true, true},
		{"temporal", &TableConfig{Temporal: &Temporal{}}, ModelTemporal, SourceSQL, true, false},
		{"temporal with a stream", &TableConfig{Stream: stream, Temporal: &Temporal{}}, ModelTemporal, SourceStreamAndSQL, true, false},
	} {
		table := &Table{Config: c.cfg}
		m, s := table.Model(), table.Source()
		if m != c.model || s != c.source || m.Versioned() != c.versioned || m.UniquePrimaryKey() != c.unique {
			t.Errorf("%s: got model %d, source %d, versioned %t, unique %t; want %+v", c.name, m, s, m.Versioned(), m.UniquePrimaryKey(), c)
		}
	}
	if m := (*Table)(nil).Model(); m != ModelAppend {
		t.Errorf("nil table: got model %d", m)
	}
}

func TestOmittedAsNull(t *testing.T) {
	table := &Table{
		Schema: &Schema{PrimaryKey: []string{"k"}, Fields: []Field{{Name: "k"}, {Name: "at"}, {Name: "gone"}, {Name: "required", NotNull: true}, {Name: "v"}}},
		Config: &TableConfig{Upsert: &UpsertConfig{Partial: true, Default: Overwrite, Compare: "at", Deleted: "gone"}},
	}
	for i, f := range table.Schema.Fields {
		if got := table.OmittedAsNull(i); got != (f.Name == "v") {
			t.Errorf("column %s: got %t", f.Name, got)
		}
	}
}
