package clusterstate

import (
	"bytes"
	"encoding/json"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// fill sets every value in v to something other than its zero value.
func fill(v reflect.Value) {
	switch {
	case v.Kind() == reflect.Struct:
		for i := range v.NumField() {
			fill(v.Field(i))
		}
	case v.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(v.Index(0))
	case v.Kind() == reflect.String:
		v.SetString("x")
	case v.Kind() == reflect.Bool:
		v.SetBool(true)
	case v.CanInt():
		v.SetInt(2)
	case v.CanUint():
		v.SetUint(2)
	}
}

// TestEveryAttributeIsStored fails if an attribute is added to a schema, a field or a constraint, but
// not to the stored form.
func TestEveryAttributeIsStored(t *testing.T) {
	want := &schema.Schema{}
	fill(reflect.ValueOf(want).Elem())
	want.Version, want.NextColumnID = 0, 3
	f := &want.Fields[0]
	f.Format = schema.TimeFormat{Kind: schema.FormatSimpleDate, Pattern: "yyyyMMdd", Zone: "UTC"}
	f.FromArrival = false // comes from the config
	f.Type.More = 0       // multidimensional arrays are stored as TypeNested
	if got, err := DecodeSchema(EncodeSchema(want)); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v\nwant %+v", got, err, want)
	}
}

func TestDecodeSchemaRejectsBadIDs(t *testing.T) {
	for name, damage := range map[string]func(*pb.Schema){
		"duplicate":      func(s *pb.Schema) { s.Columns[1].Id = 1 },
		"not yet issued": func(s *pb.Schema) { s.Columns[1].Id = 3 },
		"dangling":       func(s *pb.Schema) { s.Columns = s.Columns[1:] },
		"unknown type":   func(s *pb.Schema) { s.Columns[0].Type = 1000 },
		"unknown kind":   func(s *pb.Schema) { s.Constraints[0].Kind = 1000 },
	} {
		s := MustParseSchema(`{"schemaName":"t","primaryKeyColumns":["a"],"dimensionFieldSpecs":[{"name":"a","dataType":"INT"},{"name":"b","dataType":"INT"}]}`)
		damage(s)
		if _, err := DecodeSchema(s); err == nil {
			t.Errorf("%s: no error", name)
		}
	}
}

// repositorySchemas returns the valid Pinot schema documents in the repository's tests, documentation
// and examples, by file.
func repositorySchemas(t *testing.T) map[string][]json.RawMessage {
	start, found := regexp.MustCompile(`\{\s*"schemaName"`), map[string][]json.RawMessage{}
	err := filepath.WalkDir("../..", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && slices.Contains([]string{".git", "node_modules"}, d.Name()):
			return fs.SkipDir
		case !slices.Contains([]string{".go", ".json", ".md", ".py"}, filepath.Ext(path)):
			return nil
		}
		text, err := os.ReadFile(path)
		if !bytes.Contains(text, []byte(`"schemaName"`)) {
			return err
		}
		for _, at := range start.FindAllIndex(text, -1) {
			var doc json.RawMessage
			if json.NewDecoder(bytes.NewReader(text[at[0]:])).Decode(&doc) != nil {
				continue
			}
			if _, _, err := pinotconf.ParsePinotSchema(doc); err == nil {
				found[path] = append(found[path], doc)
			}
		}
		return nil
	})
	if err != nil || len(found) < 30 {
		t.Fatalf("found schemas in %d files: %v", len(found), err)
	}
	return found
}

// TestDocumentRoundTrip checks that storing a document loses nothing that Alluvium reads, and that
// submitting the translation of the stored schema changes nothing.
func TestDocumentRoundTrip(t *testing.T) {
	for file, docs := range repositorySchemas(t) {
		for _, doc := range docs {
			want, _, _ := pinotconf.ParsePinotSchema(doc)
			want.AssignIDs()
			stored := MustParseSchema(doc)
			got, err := DecodeSchema(stored)
			if err != nil || !reflect.DeepEqual(got, want) || pinotconf.CheckSchema(got) != nil {
				t.Fatalf("%s: stored %s as %+v, %v", file, doc, got, err)
			}
			translation, err := SchemaDocument(stored)
			if err != nil {
				t.Fatal(err)
			}
			again, _, err := pinotconf.ParsePinotSchema(translation)
			if err != nil {
				t.Fatalf("%s: the translation %s is invalid: %v", file, translation, err)
			}
			pinotconf.MatchByName(again, got)
			if !proto.Equal(EncodeSchema(again), stored) {
				t.Errorf("%s: %s was translated to %s", file, doc, translation)
			}
		}
	}
}
