package pinotconf

import (
	"fmt"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestInvalidPrivacyConfigs(t *testing.T) {
	s := &schema.Schema{Name: "t", PrimaryKey: []string{"id"}, Fields: []schema.Field{
		{Name: "id", Type: schema.Int64}, {Name: "mail", Type: schema.Text},
		{Name: "short", Type: schema.Text, MaxLength: 10}, {Name: "x", Type: schema.Float64},
	}}
	f := func(rule, want string) {
		t.Helper()
		cfg, _, _, _, err := ParsePinotTable([]byte(`{"tableName":"t","tableType":"OFFLINE","ingestionConfig":{"privacyConfigs":[{` + rule + `}]}}`))
		got := ""
		if err != nil {
			got = err.Error()
		} else {
			p := &cfg.Ingestion.Privacy[0]
			got = treatmentMismatch(p, cfg, s, &s.Fields[s.Index(p.Column)])
		}
		if !strings.Contains(got, want) || want == "" && got != "" || strings.Contains(got, "hunter2") {
			t.Errorf("%s: %q, want %q", rule, got, want)
		}
	}
	const hash = `","treatment":"hash","key":"${file:/etc/a.privacy-key}"`
	f(`"columnName":"mail`+hash, "")
	f(`"columnName":"id`+hash, "is not a string column")
	f(`"columnName":"short`+hash, "too short")
	f(`"columnName":"mail","treatment":"HASH","key":"hunter2"`, "a key reference is required")
	f(`"columnName":"mail","treatment":"HASH","key":"${file:/etc/passwd}"`, "a key reference is required")
	f(`"columnName":"mail"`, "not one of HASH")
	f(`"columnName":"mail","treatment":"TRUNCATE"`, `exactly one of "length" and "step"`)
	f(`"columnName":"mail","treatment":"DROP","lenght":2`, "unknown key")
	f(`"columnName":"x","treatment":"TRUNCATE","step":2`, "not an integer")
	f(`"columnName":"id","treatment":"DROP"`, "cannot be NULL")
	f(`"columnName":"id","erased":["hunter2"]`, "not plain values")
}

func TestAddErased(t *testing.T) {
	const (
		before = `{"ingestionConfig":{"privacyConfigs":[{"columnName":"id","erased":["a"]}]},"n":9007199254740993}`
		after  = `{"ingestionConfig":{"privacyConfigs":[{"columnName":"id","erased":["a","b"]},{"columnName":"email","erased":["c"]}]},"n":9007199254740993}`
	)
	rules := []schema.Protection{{Column: "id", Erased: []string{"b"}}, {Column: "email", Erased: []string{"c"}}}
	for config, want := range map[string]string{before: after, after: ""} {
		if got, err := AddErased([]byte(config), rules); err != nil || string(got) != want {
			t.Errorf("got %s, %v, want %s", got, err, want)
		}
	}
}

func TestEntryLimitDoesNotStopErasures(t *testing.T) {
	digests := make([]string, maxConfigEntries+1)
	for i := range digests {
		digests[i] = fmt.Sprintf(`"%032x"`, i)
	}
	parse := func(format string) error {
		_, _, _, _, err := ParsePinotTable(fmt.Appendf(nil, `{"tableName":"t","tableType":"OFFLINE",`+format+"}", strings.Join(digests, ",")))
		return err
	}
	if err := parse(`"ingestionConfig":{"privacyConfigs":[{"columnName":"mail","erased":[%s]}]}`); err != nil {
		t.Error(err)
	}
	if err := parse(`"tableIndexConfig":{"noDictionaryColumns":[%s]}`); err == nil || !strings.Contains(err.Error(), "noDictionaryColumns can have at most") {
		t.Errorf("a long list of columns: %v", err)
	}
}
