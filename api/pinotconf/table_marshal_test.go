package pinotconf

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment/indextype"
)

// completeConfigs returns table configs that together set every field of schema.TableConfig. They
// name the column OLD wherever a config can name a column.
func completeConfigs(t *testing.T) (out []json.RawMessage) {
	t.Helper()
	data, err := os.ReadFile("testdata/complete.json")
	if err == nil {
		err = json.Unmarshal(data, &out)
	}
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// settings adds the values within v to out, by path. It does not distinguish nil from empty.
func settings(v reflect.Value, path string, out map[string]string) {
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		if !v.IsNil() {
			out[path+"*"] = "set"
			settings(v.Elem(), path, out)
		}
	case reflect.Struct:
		for field, value := range v.Fields() {
			if field.Name != "Raw" {
				settings(value, path+"."+field.Name, out)
			}
		}
	case reflect.Slice, reflect.Map:
		for key, value := range v.Seq2() {
			element := fmt.Sprintf("%s[%v]", path, key)
			out[element+"*"] = "set"
			settings(value, element, out)
		}
	default:
		if !v.IsZero() {
			out[path] = fmt.Sprint(v)
		}
	}
}

func settingsOf(cfg *schema.TableConfig) map[string]string {
	out := map[string]string{}
	settings(reflect.ValueOf(cfg), "", out)
	return out
}

// checkRoundTrip checks that a valid document and its translation have the same meaning.
func checkRoundTrip(t *testing.T, where string, doc []byte) {
	t.Helper()
	want, name, typ, _, err := ParsePinotTable(doc)
	if err != nil {
		t.Fatalf("%s: %v", where, err)
	}
	translated, err := TranslateTable(doc)
	if err != nil {
		t.Fatalf("%s: %v", where, err)
	}
	got, gotName, gotType, warnings, err := ParsePinotTable(translated)
	if err != nil || gotName != name || gotType != typ || !maps.Equal(settingsOf(got), settingsOf(want)) {
		t.Fatalf("%s: %v\ndocument:    %s\ntranslation: %s\ngot  %v\nwant %v", where, err, doc, translated, settingsOf(got), settingsOf(want))
	}
	if slices.ContainsFunc(warnings, func(w string) bool { return strings.Contains(w, "unknown key") }) {
		t.Errorf("%s: the translation %s causes the warnings %q", where, translated, warnings)
	}
}

// fieldPaths returns the paths of the fields within a type, in the notation of settings but without
// indexes and keys.
func fieldPaths(typ reflect.Type, path string) (out []string) {
	switch {
	case typ.Kind() == reflect.Pointer:
		return fieldPaths(typ.Elem(), path)
	case path == ".Stream.Others": // has the type of its parent
	case typ.Kind() == reflect.Slice || typ.Kind() == reflect.Map:
		return fieldPaths(typ.Elem(), path)
	case typ.Kind() == reflect.Struct && typ != reflect.TypeFor[schema.Type]():
		for field := range typ.Fields() {
			out = append(out, fieldPaths(field.Type, path+"."+field.Name)...)
		}
		return out
	}
	return []string{path}
}

// A field that the translation forgets would be lost by the next ALTER TABLE.
func TestEveryConfigFieldIsTranslated(t *testing.T) {
	subscripts := regexp.MustCompile(`\[[^]]*\]|\*`)
	covered := map[string]bool{".Raw": true, ".Indexing.Dictionary": true, ".Ingestion.ExpressionNames": true} // no document sets these
	for i, doc := range completeConfigs(t) {
		checkRoundTrip(t, fmt.Sprint("config ", i), doc)
		cfg, _, _, _ := ParseDeclaredTable(doc) // checkRoundTrip has parsed it
		for path := range settingsOf(cfg) {
			covered[subscripts.ReplaceAllString(path, "")] = true
		}
	}
	paths := fieldPaths(reflect.TypeFor[schema.TableConfig](), "")
	for _, x := range indextype.Pruning {
		if options := x.Pruning.DefaultOptions; options != nil {
			paths = append(paths, fieldPaths(reflect.TypeOf(options), ".Indexing.Pruning")...)
		}
	}
	for _, path := range paths {
		if !covered[path] {
			t.Errorf("TableConfig%s is not covered: translate it in MarshalTable and set it in testdata/complete.json", path)
		}
	}
}

func TestRenameReachesEveryColumnName(t *testing.T) {
	replace := func(text string, _ schema.ExpressionKind, names map[string]string) (string, error) {
		return strings.ReplaceAll(text, "OLD", names["OLD"]), nil
	}
	for _, doc := range completeConfigs(t) {
		want, err := TranslateTable(bytes.ReplaceAll(doc, []byte("OLD"), []byte("NEW")))
		if err != nil {
			t.Fatal(err)
		}
		if got, err := RenameInConfig(doc, "OLD", "NEW", replace); err != nil || !bytes.Equal(got, want) {
			t.Errorf("got  %s, %v\nwant %s", got, err, want)
		}
	}
}

// TestRepositoryConfigsRoundTrip translates each valid table config in the repository's code, tests,
// docs and examples. It also translates each section by itself, because many configs are fragments
// or templates.
func TestRepositoryConfigsRoundTrip(t *testing.T) {
	start := regexp.MustCompile(`\{\s*"tableName"|"(\w+Configs?|fieldConfigList|instanceAssignmentConfigMap|task|tenants|quota|routing)"\s*:`)
	const stream = `{"streamConfigMaps":[{"streamType":"kafka","stream.kafka.topic.name":"x","stream.kafka.broker.list":"b:1"}]}`
	found := 0
	err := filepath.WalkDir("../..", func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() && (entry.Name() == "node_modules" || entry.Name() == ".git") {
			return fs.SkipDir
		}
		if err != nil || entry.IsDir() || !slices.Contains([]string{".go", ".md", ".json", ".sql", ".py", ".sh"}, filepath.Ext(path)) {
			return err
		}
		text, err := os.ReadFile(path)
		if err != nil || !bytes.Contains(text, []byte(`Config`)) {
			return err
		}
		for _, at := range start.FindAllIndex(text, -1) {
			key, from := text[at[0]:at[1]], at[1]
			if key[0] == '{' {
				from = at[0]
			}
			var value json.RawMessage
			if json.NewDecoder(bytes.NewReader(text[from:])).Decode(&value) != nil {
				continue
			}
			for _, doc := range [][]byte{
				value,
				fmt.Appendf(nil, `{"tableName":"t_OFFLINE",%s%s}`, key, value),
				fmt.Appendf(nil, `{"tableName":"t_REALTIME","tableIndexConfig":{%s%s}}`, key, value),
				fmt.Appendf(nil, `{"tableName":"t_REALTIME","ingestionConfig":{"streamIngestionConfig":%s},%s%s}`, stream, key, value),
			} {
				if _, _, _, err := ParseDeclaredTable(doc); err == nil {
					found++
					checkRoundTrip(t, path, doc)
				}
			}
		}
		return nil
	})
	if err != nil || found < 300 {
		t.Fatalf("found %d configs: %v", found, err)
	}
}

func TestTableDocumentKeepsWhatWasSubmitted(t *testing.T) {
	const submitted = `{"tableName": "t_OFFLINE", "description": "d", "metadata": {"customConfigs": {"team": "x"}}, "tableIndexConfig": {"loadMode": "MMAP"}}`
	cfg, name, typ, err := ParseDeclaredTable([]byte(submitted))
	if got := TableDocument(name, typ, cfg); err != nil || string(got) != submitted {
		t.Errorf("without a change: %s, %v", got, err)
	}
	cfg.Buckets = 2
	const want = `{"buckets":2,"description":"d","metadata":{"customConfigs":{"team":"x"}},"tableName":"t","tableType":"OFFLINE"}`
	if got := TableDocument(name, typ, cfg); string(got) != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}
