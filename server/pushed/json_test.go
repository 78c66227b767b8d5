package pushed

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// outcomes decodes a body into a table with one column. For each record, it returns the record's
// number followed by its value or by "rejected".
func outcomes(t *testing.T, f schema.Field, format, body string) string {
	t.Helper()
	s := &schema.Schema{Fields: []schema.Field{f}}
	var out []string
	_, err := Decode(t.Context(), nil, &schema.Table{Schema: s, Config: &schema.TableConfig{}}, s, nil, format, []byte(body),
		func(rows *column.Batch, _ []*column.Vector, lines []int32, _ func(int32) []byte) error {
			for i, line := range lines {
				value := "NULL"
				if !rows.Cols[0].IsNull(i) {
					value = string(rows.Cols[0].Bytes(i))
				}
				out = append(out, fmt.Sprint(line, ":", value))
			}
			return nil
		}, func(line int32, _ string, _ []byte) { out = append(out, fmt.Sprint(line, ":rejected")) })
	if err != nil {
		t.Fatal(err)
	}
	slices.Sort(out)
	return strings.Join(out, " ")
}

func TestBatches(t *testing.T) {
	text, doc := schema.Field{Name: "message", Type: schema.Text}, schema.Field{Name: "doc", Type: schema.JSON, Path: schema.WholeRecordPath}
	expand := strings.NewReplacer("A", `{"message":"a"}`, "B", `{"message":"}{"}`, "OPEN", `{"message":`)
	for _, c := range []struct {
		field              schema.Field
		format, body, want string
	}{
		{text, "json", "[A,\nB]", "1:a 2:}{"},
		{text, "json", "AB A\n[A] []", "1:a 2:}{ 3:a 4:a"},
		{text, "json", "OPEN\n 1\n}", "1:1"},
		{text, "json", "OPEN\n{}}", "1:{}"},
		{text, "json", " \n", ""},
		{text, "json", "[A,OPENtru},7,OPEN\"\xff\"},B]", "1:a 2:rejected 3:rejected 4:rejected 5:}{"},
		{text, "json", "A\nplain text\nB", "1:a 2:rejected 3:}{"},
		{text, "json", "A\nOPEN\nA\nOPEN\"x\nB", "1:a 2:rejected 3:a 4:rejected 5:}{"},
		{text, "json", "AOPEN", "1:a 2:rejected"},
		{text, "json", "[A,A", "1:rejected"},
		{text, "json", "[A A]", "1:rejected"},
		{text, "json", "[A,,A]", "1:rejected"},
		{text, "ndjson", "B\n\nOPEN\nA", "1:}{ 3:rejected 4:a"},
		{text, "ndjson", "A OPENx}\n[7,A]", "1:a 2:rejected 3:rejected 4:a"},
		{text, "csv", "message\na\n\r\n\"\"\n", "2:a 3:NULL 4:"},
		{text, "csv", "message,other\n\na,b\n", "3:a"},
		{doc, "json", "[{},[1],2]", "1:{} 2:[1] 3:2"},
		{doc, "ndjson", "[{},1]\n{}{}", "1:[{},1] 2:{} 3:{}"},
	} {
		if got := outcomes(t, c.field, c.format, expand.Replace(c.body)); got != c.want {
			t.Errorf("%s %q: got %s, want %s", c.format, c.body, got, c.want)
		}
	}
}

func TestFirehoseRecords(t *testing.T) {
	compress := func(text string) []byte {
		var b bytes.Buffer
		w := gzip.NewWriter(&b)
		w.Write([]byte(text))
		w.Close()
		return b.Bytes()
	}
	var records []map[string]any
	for _, data := range []any{
		[]byte(`{"message":"a"}{"message":"b"}` + "\n"),
		[]byte(`{"message":`),
		"not base64",
		nil,
		compress(`{"message":"c"}`),
		compress(`{"message":"c"}`)[:12],
		compress(`{"messageType":"CONTROL_MESSAGE","logEvents":[{"message":"probe"}]}`),
		compress(`{"messageType":"DATA_MESSAGE","logGroup":"g","logEvents":[{"message":"d"},{"message":"e"}]}`),
	} {
		records = append(records, map[string]any{"data": data})
	}
	body, err := json.Marshal(records)
	if err != nil {
		t.Fatal(err)
	}
	const want = "1:a 2:b 3:rejected 4:rejected 5:rejected 6:c 7:rejected 8:d 9:e"
	if got := outcomes(t, schema.Field{Name: "message", Type: schema.Text}, "firehose", string(body)); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
