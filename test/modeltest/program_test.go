package modeltest

import (
	"fmt"
	"slices"
)

type tableModel string

const (
	appendModel   tableModel = "append"
	keyedModel    tableModel = "keyed"
	upsertModel   tableModel = "upsert"
	partialModel  tableModel = "partial_upsert"
	dedupModel    tableModel = "dedup"
	temporalModel tableModel = "temporal"
	hybridModel   tableModel = "hybrid"
)

// A definition holds the properties of the test table that stay fixed while a test program runs.
type definition struct {
	model tableModel
	// partitions is the number of partitions of the table's topic, or 0 if only SQL writes the table.
	partitions int
	// writable is true if both a stream and SQL write the table.
	writable bool
	// flushRows is the row count at which a stream segment is sealed, or 0 for the default.
	flushRows       int
	buckets         int
	hasTimeColumn   bool
	compareByNumber bool
	// jsonTypesOnly restricts the columns to types that stream records and files can contain.
	jsonTypesOnly bool
	keys          int // number of distinct keys
	// documentsOnly restricts the random columns to JSON. It is set if the seed has the
	// documentSeeds bit.
	documentsOnly bool
}

func (d definition) hasStream() bool { return d.partitions > 0 }
func (d definition) hasKey() bool    { return d.model != appendModel && d.model != hybridModel }
func (d definition) supersedes() bool {
	return d.model == upsertModel || d.model == partialModel
}
func (d definition) hasTombstones() bool { return d.hasStream() && d.supersedes() }

func (d definition) comparisonColumn() (id int, ok bool) {
	if d.compareByNumber {
		return numberColumn, true
	}
	return timeColumn, d.hasTimeColumn
}

func (d definition) pickType(s seed) *columnType {
	if d.documentsOnly {
		return pick(s, "type", documentTypes...)
	}
	return pick(s, "type", filter(columnTypes, func(t *columnType) bool { return t.toJSON != nil || !d.jsonTypesOnly })...)
}

func (d definition) newColumn(id int, s seed) column {
	name := fmt.Sprint("c", id)
	return column{id: id, name: name, field: name, typ: d.pickType(s), nullPercent: pick(s, "nulls", 0, 20, 50, 90)}
}

type program struct {
	seed uint64
	definition
	columns []column // excludes the fixed ID, time and number columns
	steps   []step
}

type step struct {
	op   *operation
	seed seed
	// number identifies the step within the program. If the step adds a column, it is also the
	// column's ID.
	number int
	// concurrent is true if the step runs in the second session, which never opens a transaction
	// block.
	concurrent bool
	rows       []seed
}

// An operation is a kind of test step, such as an insert or a restart. Its run function does
// nothing if the step is not possible in the current state, which happens mostly after the shrinker
// has removed earlier steps.
type operation struct {
	name    string
	weight  int
	applies func(definition) bool
	run     func(*runner, step) error
}

func always(definition) bool         { return true }
func writtenBySQL(d definition) bool { return !d.hasStream() || d.writable }
func takesFiles(d definition) bool {
	return d.model == appendModel && !d.hasStream() && d.jsonTypesOnly
}

var (
	opInsert    = &operation{"insert", 30, always, (*runner).insert}
	opLoad      = &operation{"load", 15, takesFiles, (*runner).load}
	opModify    = &operation{"modify", 16, writtenBySQL, (*runner).modify}
	opAdd       = &operation{"add column", 4, always, (*runner).addColumn}
	opRetype    = &operation{"retype column", 5, always, (*runner).retypeColumn}
	opIndex     = &operation{"index", 5, always, (*runner).index}
	opSeal      = &operation{"seal", 14, always, (*runner).seal}
	opMerge     = &operation{"merge", 5, always, (*runner).merge}
	opRestart   = &operation{"restart", 3, always, (*runner).restart}
	opBegin     = &operation{"begin", 12, always, (*runner).begin}
	opEnd       = &operation{"end", 0, always, (*runner).end}
	opSavepoint = &operation{"savepoint", 0, always, (*runner).savepoint}
	opScan      = &operation{"scan", 0, always, (*runner).scan}
	opQuery     = &operation{"query", 0, always, (*runner).query}
	operations  = []*operation{
		opInsert, opLoad, opModify, opAdd, opRetype, opIndex, opSeal, opMerge, opRestart, opBegin, opEnd, opSavepoint, opScan, opQuery,
		{"race", 3, writtenBySQL, (*runner).race},
		{"drop column", 2, always, (*runner).dropColumn},
		{"rename column", 2, always, (*runner).renameColumn},
		{"undrop", 2, always, (*runner).undrop},
		{"rewrite", 3, writtenBySQL, (*runner).rewrite},
		{"reindex", 3, always, (*runner).reindex},
		{"refresh", 2, func(d definition) bool { return d.model != temporalModel }, (*runner).refresh},
		{"rollup", 8, func(d definition) bool { return d.model == appendModel && d.hasTimeColumn }, (*runner).rollup},
		{"retention", 6, func(d definition) bool { return d.hasTimeColumn && d.model != hybridModel }, (*runner).expire},
		{"delete segments", 4, func(d definition) bool { return d.model != temporalModel && d.model != hybridModel }, (*runner).deleteSegments},
		{"move", 12, func(d definition) bool { return d.model == hybridModel }, (*runner).move},
	}
)

// A source says what writes a table.
type source int

const (
	sqlOnly source = iota
	streamOnly
	streamAndSQL
)

// tableKinds are the tested combinations of table model and source. Consecutive seeds cycle through
// them.
var tableKinds = []struct {
	model  tableModel
	source source
}{
	{appendModel, sqlOnly}, {upsertModel, streamOnly}, {temporalModel, sqlOnly}, {keyedModel, sqlOnly},
	{partialModel, streamOnly}, {appendModel, streamOnly}, {upsertModel, sqlOnly}, {hybridModel, streamOnly},
	{appendModel, sqlOnly}, {dedupModel, streamOnly}, {temporalModel, sqlOnly}, {partialModel, sqlOnly},
	{dedupModel, sqlOnly}, {upsertModel, streamAndSQL}, {partialModel, streamAndSQL},
}

func newDefinition(number uint64) definition {
	s, kind := seed(number), tableKinds[number%uint64(len(tableKinds))]
	d := definition{model: kind.model, keys: pick(s, "keys", 3, 8, 8, 100), writable: kind.source == streamAndSQL}
	if kind.source != sqlOnly {
		d.jsonTypesOnly = true
		d.partitions, d.flushRows = pick(s, "partitions", 1, 1, 2), pick(s, "flush", 0, 0, 0, 25)
	} else if d.model == appendModel {
		d.jsonTypesOnly = s.chance("files", 40)
	}
	if writtenBySQL(d) {
		d.buckets = pick(s, "buckets", 1, 1, 2, 5)
	}
	d.hasTimeColumn = d.model == hybridModel || d.model != temporalModel && s.chance("time", 80)
	d.compareByNumber = d.supersedes() && s.chance("compare", 50)
	if number&documentSeeds != 0 {
		d.documentsOnly, d.keys, d.flushRows = true, 100, 3*d.flushRows
	}
	return d
}

// A generator appends steps to a program.
type generator struct {
	program
	// choices lists each enabled operation weight times, so that a uniform pick from it is a
	// weighted pick.
	choices []*operation
	draws   int
}

func generate(number uint64) program {
	s := seed(number)
	g := &generator{program: program{seed: number, definition: newDefinition(number)}}
	for i := range 1 + s.intn("columns", 6) {
		c := g.newColumn(firstRandomColumn+i, g.draw())
		if g.model == partialModel {
			c.strategy = pick(g.draw(), "strategy", "", "", "IGNORE", "FORCE_OVERWRITE")
			if c.typ == intType || c.typ == bigintType {
				c.strategy = pick(g.draw(), "strategy", "", "MAX", "MIN")
			}
		}
		g.columns = append(g.columns, c)
	}
	// Swarm testing: disable a random subset of the operations in each program, so that
	// combinations of the remaining operations occur more often.
	for _, op := range operations {
		if op.applies(g.definition) && (op == opInsert || op == opSeal || s.chance(op.name, 75)) {
			g.choices = append(g.choices, slices.Repeat([]*operation{op}, op.weight)...)
		}
	}
	for range s.intn("indexes", 5) {
		g.add(opIndex, false)
	}
	g.add(opInsert, false)
	for range 20 {
		g.addAction(false)
	}
	return g.program
}

func (g *generator) draw() seed {
	g.draws++
	return seed(g.seed).derive("draw").nth(g.draws)
}

func (g *generator) add(op *operation, concurrent bool) {
	s := g.draw()
	st := step{op: op, seed: s, number: g.draws + firstRandomColumn, concurrent: concurrent}
	if op == opInsert || op == opLoad {
		rows := pick(s, "rows", 1, 2, 3, 5, 8, 12, 60)
		if g.documentsOnly {
			rows = pick(s, "rows", 2, 50, 80)
		}
		for i := range rows {
			st.rows = append(st.rows, s.derive("row").nth(i))
		}
	}
	g.steps = append(g.steps, st)
}

// addAction appends a random operation and the reads that check it.
func (g *generator) addAction(inTransaction bool) {
	s := g.draw()
	op := pick(s, "operation", g.choices...)
	// Favor writes inside a transaction, because read-only transactions never conflict.
	if inTransaction && writtenBySQL(g.definition) && s.chance("write", 50) {
		op = pick(s, "write", opInsert, opInsert, opModify, opModify, opAdd, opRetype)
	}
	switch {
	case inTransaction && op == opRestart:
		return
	case inTransaction && op == opBegin:
		g.add(opSavepoint, false)
		g.addAction(true)
		g.add(opSavepoint, false)
	case op == opBegin:
		g.add(opBegin, false)
		for range 2 + s.intn("length", 4) {
			g.addAction(true)
		}
		g.add(opEnd, false)
	case op == opMerge && !g.hasTimeColumn:
		// In a table without a time column, the segment merge task runs only if there are many
		// consecutive segments. Create them first: each insert followed by a seal yields a segment.
		for range 9 {
			g.add(opInsert, true)
			g.add(opSeal, true)
		}
		g.add(opMerge, true)
	default:
		g.add(op, s.chance("concurrent", 40))
	}
	// Run the random queries before the full scan, so that they run on cold caches.
	for range 3 {
		g.add(opQuery, g.draw().chance("concurrent", 20))
	}
	g.add(opScan, false)
}
