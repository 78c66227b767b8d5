package sqlcompare

import (
	"fmt"
	"math/rand/v2"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// Dataset is a random set of tiny tables, and views over them. The optimizer tests run random
// statements on it with different rules enabled and compare the results.
type Dataset struct {
	Tables []Table
	Views  []View
}

// View is a generated view.
type View struct {
	Name  string
	Query *Syntax
	kinds []kind
}

// datasetColumns are the columns of every table of a Dataset, and datasetKinds their kinds.
var (
	datasetColumns = []Column{
		{"k", schema.Int32}, {"v", schema.Int32}, {"w", schema.Int16},
		{"n", schema.Type{ID: schema.TypeNumeric, Precision: 8, Scale: 3}},
		{"s", schema.Text}, {"t", schema.Text}, {"u", schema.Text}, {"f", schema.Bool}, {"ts", schema.Timestamp},
		{"j", schema.JSONB}, {"d", schema.Int32}, {"g", schema.Text}, {"dirty_d", schema.Int32}, {"dirty_g", schema.Text},
	}
	// The last two columns have no kind, because only a guarded expression may read them.
	datasetKinds = []kind{kInt, kInt, kInt, kNum, kText, kText, kText, kBool, kTime, kJSON, kDivisor, kDigits}
)

// domains lists, for each type, the values from which columns and literals are drawn. The lists are
// short, so that joins and filters often match.
var domains = map[kind][]string{
	kInt:  {"0", "1", "2", "3", "4"},
	kNum:  {"0.5", "1", "1.234", "1.23", "1.2", "2", "2.496", "2.5"},
	kText: {"a", "b", "c"},
	kJSON: {"1", "1.0", "9", "10", `"a"`, "null", `{"a": 9, "l": [9, "a"]}`, `{"a": {"a": "b"}, "l": [10, 10]}`},
	kBool: {"true", "false"},
	kTime: {"2024-01-01 00:00:00", "2024-01-01 12:00:00", "2024-01-02 00:00:00", "2024-01-03 06:00:00"},

	kDivisor: {"1", "2", "3"},
	kDigits:  {"0", "1", "2"},
}

// NewDataset generates a dataset from a seed. Each table has its own share of NULLs and of
// duplicate rows, and may be empty.
func NewDataset(seed uint64, views int) *Dataset {
	r := rand.New(rand.NewPCG(seed, 29))
	d := &Dataset{}
	for _, name := range []string{"ta", "tb", "tc", "td"} {
		t := Table{Name: name, Cols: datasetColumns}
		nulls, duplicates := oneOf(r, 0, 0.1, 0.2, 0.5), oneOf(r, 0, 0.1, 0.5)
		for i := range oneOf(r, r.IntN(2), 3, 4, 5, 6, 6, 7, 8) {
			if i > 0 && r.Float64() < duplicates {
				t.Rows = append(t.Rows, oneOf(r, t.Rows...))
				continue
			}
			row := make([]string, len(datasetKinds))
			for c, k := range datasetKinds {
				if row[c] = oneOf(r, domains[k]...); r.Float64() < nulls {
					row[c] = Null
				}
			}
			t.Rows = append(t.Rows, append(row, oneOf(r, "1", "2", "3", "1", Null, badDivisor), oneOf(r, "0", "1", "2", "1", Null, badDigits)))
		}
		d.Tables = append(d.Tables, t)
	}
	for i := range views {
		g := d.grammar(r, 2)
		kinds := g.kinds()
		d.Views = append(d.Views, View{Name: fmt.Sprint("view", i), Query: g.query(scope{}, kinds), kinds: kinds})
	}
	return d
}

func (d *Dataset) grammar(r *rand.Rand, budget int) *grammar {
	g := &grammar{r: r, budget: budget}
	g.swarm()
	for _, t := range d.Tables {
		table := relation{name: t.Name}
		for i, k := range datasetKinds {
			table.cols = append(table.cols, col{t.Cols[i].Name, k})
		}
		g.tables = append(g.tables, table)
	}
	for _, v := range d.Views {
		g.views = append(g.views, relation{v.Name, outputs(v.kinds)})
	}
	return g
}

// Query generates a random query from a seed. The set of result rows is deterministic. Their order
// is deterministic too if the query ends with an ORDER BY without WITH TIES.
func (d *Dataset) Query(seed uint64) *Syntax {
	r := rand.New(rand.NewPCG(seed, 31))
	if seed%5 == 0 {
		return d.grammar(r, r.IntN(2)).report()
	}
	g := d.grammar(r, 2+r.IntN(5))
	return g.query(scope{}, g.kinds())
}

// Write generates a random INSERT, UPDATE or DELETE from a seed. It also returns the table that the
// statement changes.
func (d *Dataset) Write(seed uint64) (statement *Syntax, table string) {
	r := rand.New(rand.NewPCG(seed, 37))
	g := d.grammar(r, 2+r.IntN(3))
	target := oneOf(r, g.tables...)
	return g.write(target), target.name
}
