package storedexpr

import (
	"fmt"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestRenameColumns(t *testing.T) {
	f := func(kind schema.ExpressionKind, text, want string) {
		t.Helper()
		got, err := RenameColumns(text, kind, map[string]string{"date": "booked", "day": "Day 1", "a": "b", "b": "a", "userId": "who", "n.x": "x"})
		if err != nil || got != want {
			t.Errorf("%s: got %q, %v, want %q", text, got, err, want)
		}
	}
	f(schema.ColumnExpression, `ts::date >= date AND date(ts) > date '2020-01-01'`, `ts::date >= booked AND date(ts) > date '2020-01-01'`)
	f(schema.ColumnExpression, `extract(day FROM ts) = day /* day */ + interval '1' day`, `extract(day FROM ts) = "Day 1" /* day */ + interval '1' day`)
	f(schema.ColumnExpression, `a < "b" AND s <> E'\'a' AND f(a => 1) = t . a`, `b < "a" AND s <> E'\'a' AND f(a => 1) = b`)
	f(schema.ColumnExpression, `userid > 0`, `who > 0`)
	f(schema.RecordExpression, `dateAdd(day, 1, day) + userid + userId`, `dateAdd(day, 1, "Day 1") + userid + "who"`)
	f(schema.RecordExpression, `n.x + n.a + a.n -- a`, `"x" + n.a + a.n -- a`)
	f(schema.MetricExpression, `CAST(A AS date)`, `CAST("b" AS date)`)
	var before, after []string
	for i := range 200 {
		before, after = append(before, fmt.Sprint("a = ", i)), append(after, fmt.Sprint("b = ", i))
	}
	f(schema.ColumnExpression, strings.Join(before, " OR "), strings.Join(after, " OR "))
}

func TestRenameInDocuments(t *testing.T) {
	config := []byte(`{"tableName":"t_OFFLINE","tableIndexConfig":{"starTreeIndexConfigs":[{"dimensionsSplitOrder":["shop","$at$HOUR"],
		"aggregationConfigs":[{"aggregationFunction":"SUM","expression":"\"price\" * lower('price') + price(at)"}]}]}}`)
	out, err := pinotconf.RenameInConfig(config, "at", "then", RenameColumns)
	if err == nil {
		out, err = pinotconf.RenameInConfig(out, "price", "The price", RenameColumns)
	}
	if err != nil || !strings.Contains(string(out), `"$then$HOUR"`) || !strings.Contains(string(out), `\"The price\" * lower('price') + price(\"then\")`) {
		t.Errorf("config after renaming: %s, %v", out, err)
	}

	s := &schema.Schema{Name: "t", Checks: []schema.Check{{Name: "c", Expression: "a > 1 AND b < 2"}}, Fields: []schema.Field{
		{Name: "a", Type: schema.Int64}, {Name: "b", Type: schema.Int64, Identity: schema.GeneratedStored, Computed: "a * 2"},
	}}
	if err := pinotconf.RenameColumn(s, 0, "x", RenameColumns); err != nil {
		t.Fatal(err)
	}
	if check := s.Checks[0].Expression; check != "x > 1 AND b < 2" || s.Fields[1].Computed != "x * 2" ||
		len(ReferencedFields(s, check)) != 2 || ReferencesColumn("a", check) {
		t.Errorf("schema after renaming: %+v", s)
	}
}
