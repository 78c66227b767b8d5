package transform

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/sqlbind"
	"github.com/alluviumdb/alluvium/query/plan/storedexpr"
)

// rule is one ingestion expression of a table: a transform, an aggregation, a generated column, a
// CHECK constraint or the filter.
type rule struct {
	where   string // config path, for error messages
	name    string // output name; "" for the filter and for constraints
	expr    *sqlbind.RowExpr
	dialect fn.Dialect
	// always evaluates the rule even if the record has a value with the output name.
	always bool

	// bound is the type-checked expression. typeRule sets it, along with types.
	bound plan.Expr
	types []schema.Type // type of each input in expr.Names
	// copied is the undeclared record field, with the column's type and format, if the rule only copies it to a column.
	copied  schema.Field
	typing  bool
	emitted bool
	inlined bool // see inlineAliases
}

// compiler builds a pipeline in two passes. It first infers the types of all expressions and source
// fields. It then works backward from the table's columns, so that only needed values are read or
// computed.
type compiler struct {
	cfg      *schema.TableConfig
	schema   *schema.Schema
	opt      decode.Options // decoding options for intermediate values, which have no NOT NULL checks
	streamed bool
	p        *pipeline

	rules   []*rule
	byName  map[string]*rule
	sources map[string]schema.Field // source fields that are not table columns
	values  map[string]*value       // compiled values by name
	// names lists the record fields to read, as spelled in the records.
	names []string
	// unnesting lists the arrays for which a call of levelOf is in progress.
	unnesting     []string
	constantBytes int // of the rules that have been bound
	errs          []error
}

func compile(cfg *schema.TableConfig, s *schema.Schema, opt decode.Options, streamed bool) (*pipeline, error) {
	c := &compiler{cfg: cfg, schema: s, streamed: streamed, opt: opt, p: &pipeline{read: &schema.Schema{Name: s.Name}},
		byName: map[string]*rule{}, sources: map[string]schema.Field{}, values: map[string]*value{}}
	if c.opt.Scope == nil {
		c.opt.Scope = context.Background
	}
	c.opt.TimeColumn, c.opt.FillDefault, c.opt.Runs = "", nil, false
	// Validate jsonb only in table columns. A value that no column stores must not reject the record.
	c.opt.UncheckedJSONB = func(f *schema.Field) bool { return s.Index(f.Name) < 0 }
	c.opt.VerbatimJSON = c.keepsWhitespace
	c.opt.TypedJSON = func(f *schema.Field) bool { return strings.HasPrefix(f.Name, arrayField) && c.field(f.Name) == nil }
	filter, checks := c.readRules(), c.readChecks()
	if len(c.errs) == 0 {
		c.inlineAliases()
	}
	c.opt.Strict = c.withInputs(opt.Strict)
	c.p.readOptions, c.p.levels = c.opt, []*level{{}}
	for i := range s.Fields {
		if f := &s.Fields[i]; f.Type == schema.Int64 || f.Type.ID == schema.TypeNumeric {
			c.markExact(c.byName[f.Name])
		}
	}
	for _, r := range c.rules {
		if !r.inlined {
			c.typeRule(r)
		}
	}
	if len(c.errs) > 0 {
		return nil, errors.Join(c.errs...)
	}
	c.collectNames()
	for i := range s.Fields {
		c.p.columns = append(c.p.columns, c.column(&s.Fields[i], opt))
	}
	if filter != nil {
		c.p.filter = c.emit(filter, schema.Field{Name: "filterFunction", Type: schema.Bool}, nil)
		if streamed && cfg.ReadsChanges() && len(c.errs) == 0 {
			c.p.markerFilter = c.markerFilter(filter)
		}
	}
	for _, r := range checks {
		s := c.stepOf(r, schema.Bool)
		s.to, s.isCheck = &value{name: r.where, typ: schema.Bool}, true
		c.addStep(s, schema.Field{Name: r.where, Type: schema.Bool}, c.opt)
		c.p.checks = append(c.p.checks, s)
	}
	c.finishLevels()
	if slices.Contains(c.names, schema.RecordKey) {
		c.p.readOptions.RequireMatch = false // the key is a field of the record too
	}
	if streamed && cfg.ReadsChanges() && len(c.errs) == 0 {
		c.p.changes = c.changeRules()
	}
	for _, r := range c.rules {
		if !r.emitted && !r.inlined {
			c.p.ineffective = append(c.p.ineffective, fmt.Errorf("%s: the result is unused because column %q does not exist in the schema", r.where, r.name))
		}
	}
	return c.p, errors.Join(c.errs...)
}

// keepsWhitespace reports whether the text of a json value can reach a column unchanged. Values that
// only functions read are compact, so that the results do not depend on the producer's formatting.
func (c *compiler) keepsWhitespace(f *schema.Field) bool {
	isAlias := func(r *rule) bool { return r.expr.IsName() && r.expr.Names[0].Name == f.Name }
	return c.field(f.Name) != nil || c.unnests(strings.TrimPrefix(f.Name, arrayField)) || slices.ContainsFunc(c.rules, isAlias)
}

func (c *compiler) fail(where string, err error) {
	c.errs = append(c.errs, fmt.Errorf("%s: %w", where, err))
}

// readRules parses the expressions and returns the filter, nil for none.
func (c *compiler) readRules() *rule {
	ing := &c.cfg.Ingestion
	for _, t := range ing.Transforms {
		c.add(&rule{where: "ingestionConfig.transformConfigs", name: t.Column, dialect: fn.Pinot}, t.Expression, ing.ExpressionNames)
	}
	for _, a := range ing.Aggregations {
		c.add(&rule{where: "ingestionConfig.aggregationConfigs", name: a.Column, dialect: fn.Pinot, always: true}, a.Expression, ing.ExpressionNames)
	}
	for i := range c.schema.Fields {
		switch f := &c.schema.Fields[i]; {
		case c.byName[f.Name] != nil: // the config overrides the schema, as in Pinot
		case f.Transform != "":
			c.add(&rule{where: "transformFunction", name: f.Name, dialect: fn.Pinot}, f.Transform, c.schema.ExpressionNames)
		case isGenerated(*f):
			c.add(&rule{where: "generated column", name: f.Name, dialect: fn.Postgres, always: true}, f.Computed, c.schema.ExpressionNames)
		}
	}
	if ing.Filter == "" {
		return nil
	}
	return c.add(&rule{where: "ingestionConfig.filterConfig.filterFunction", dialect: fn.Pinot}, ing.Filter, ing.ExpressionNames)
}

// readChecks parses the CHECK constraints that the rows of a file must satisfy. Stream tables have none,
// and brokers check the rows of HTTP requests.
func (c *compiler) readChecks() (checks []*rule) {
	if c.streamed {
		return nil
	}
	for _, k := range c.schema.Checks {
		checks = append(checks, c.add(&rule{where: fmt.Sprintf("check constraint %q", k.Name), dialect: fn.Postgres}, k.Expression, c.schema.ExpressionNames))
	}
	return checks
}

// add parses a rule. renames maps the column names in its text to the current ones.
func (c *compiler) add(r *rule, text string, renames map[string]string) *rule {
	kind := schema.RecordExpression
	if r.dialect == fn.Postgres {
		kind = schema.ColumnExpression
	}
	text, err := storedexpr.RenameColumns(text, kind, renames)
	if err == nil {
		r.expr, err = sqlbind.ParseRowExpr(text, r.dialect)
	}
	if err != nil {
		c.fail(r.describe(), err)
		return nil
	}
	for i, id := range r.expr.Names {
		if r.dialect == fn.Postgres { // resolve column names by SQL rules
			at, _ := c.schema.Lookup(id.Name, id.Quoted)
			if at < 0 {
				c.fail(r.describe(), fmt.Errorf("column %q does not exist", id.Name))
				return nil
			}
			r.expr.Names[i].Name = c.schema.Fields[at].Name
		}
		// A record field with the rule's output name normally overrides the rule. It must not do so
		// if the rule reads that field, as in x = lower(x).
		r.always = r.always || r.expr.Names[i].Name == r.name
	}
	if c.rules = append(c.rules, r); r.name != "" {
		c.byName[r.name] = r
	}
	return r
}

// inlineAliases makes the rules that use an intermediate value such as p = price read the record's field instead.
// Its type then follows from each use, whereas the alias itself could only be text.
func (c *compiler) inlineAliases() {
	fields := map[string]string{}
	for _, r := range c.rules {
		for i, id := range r.expr.Names {
			if field := c.aliasedField(id.Name, fields); field != "" && field != id.Name {
				r.expr.Names[i].Name, c.byName[id.Name].inlined = field, true
			}
		}
	}
}

// aliasedField follows intermediate values that are bare names, and returns the undeclared record field at their end,
// or "" if there is none. known caches the results, so that a chain is followed only once.
func (c *compiler) aliasedField(name string, known map[string]string) string {
	if field, ok := known[name]; ok {
		return field
	}
	known[name] = "" // also ends a cycle
	_, declared := c.cfg.Ingestion.SourceTypes[name]
	switch r := c.byName[name]; {
	case declared || c.field(name) != nil || c.unnests(name):
	case r == nil:
		known[name] = name
	case r.expr.IsName():
		known[name] = c.aliasedField(r.expr.Names[0].Name, known)
	}
	return known[name]
}

func (r *rule) describe() string {
	if r.name == "" {
		return r.where
	}
	return fmt.Sprintf("%s of %q", r.where, r.name)
}

// field returns the column with the given name, or nil.
func (c *compiler) field(name string) *schema.Field {
	if i := c.schema.Index(name); i >= 0 {
		return &c.schema.Fields[i]
	}
	return nil
}

// typeRule infers the input types of a rule and binds its expression, after doing the same for the
// rules that it depends on.
func (c *compiler) typeRule(r *rule) {
	if r.typing {
		c.fail(r.describe(), errors.New("the expression has a circular dependency on itself"))
	}
	if r.typing || r.types != nil {
		return
	}
	r.typing = true
	defer func() { r.typing = false }()
	types, loose, before := make([]schema.Type, len(r.expr.Names)), map[int]schema.Field{}, len(c.errs)
	to := c.field(r.name)
	for i, id := range r.expr.Names {
		if types[i] = c.typeOf(id.Name, r); types[i].ID != schema.TypeInvalid {
			if c.isUntyped(id.Name) {
				r.expr.Untyped = append(r.expr.Untyped, i)
			}
			continue
		}
		if loose[i] = (schema.Field{}); r.expr.IsName() && to != nil {
			// The expression is just a field name, so decode that field with the output column's
			// type and format.
			types[i], loose[i] = to.Type, schema.Field{Format: to.Format}
		}
	}
	if r.types = types; len(c.errs) > before || c.constantBytes > maxConstantBytes {
		return
	}
	var as schema.Type
	if r.name == "" {
		as = schema.Bool
	} else if r.dialect == fn.Postgres {
		// A cast would truncate a value that is too long, whereas the column rejects it.
		if as = to.Type; as.Elem().IsText() || as.Elem().IsBits() {
			as.Length = 0
		}
	}
	var err error
	if r.bound, err = r.expr.Bind(c.opt.Scope(), types, as); err != nil {
		c.fail(r.describe(), err)
		return
	}
	if c.constantBytes += sqlbind.ConstantBytes(r.bound); c.constantBytes > maxConstantBytes {
		r.bound = nil
		c.fail(r.describe(), errConstantsTooLarge)
		return
	}
	for i, f := range loose {
		f.Name, f.Type = r.expr.Names[i].Name, types[i]
		if r.expr.IsName() && to != nil {
			r.copied = f
		}
		if old, ok := c.sources[f.Name]; ok && old != f { // conflicting types: read a string and cast at each use
			f.Type, f.Format = schema.Text, schema.TimeFormat{}
		}
		c.sources[f.Name] = f
	}
}

// isUntyped reports whether name is an intermediate value that passes on fields of unknown type as text.
func (c *compiler) isUntyped(name string) bool {
	r := c.byName[name]
	return r != nil && r.expr.ReturnsUntyped && c.field(name) == nil && !c.cfg.Ingestion.SourceTypes[name].IsText()
}

// markExact records that the result of r reaches a bigint or numeric column, and so do the
// intermediate values that r returns unchanged. r may be nil.
func (c *compiler) markExact(r *rule) {
	if r == nil || r.expr.Exact {
		return
	}
	r.expr.Exact = true
	for _, name := range r.expr.ReturnedNames() {
		if c.field(name) == nil {
			c.markExact(c.byName[name])
		}
	}
}

// typeOf returns the type of a rule's input, or the zero Type if it must be inferred from usage.
func (c *compiler) typeOf(name string, user *rule) schema.Type {
	r := c.byName[name]
	if r != nil && r != user {
		c.typeRule(r)
	}
	if f := c.field(name); f != nil {
		return f.Type
	}
	if r != nil && r != user && r.bound != nil {
		return r.bound.Type()
	}
	t, ok := c.cfg.Ingestion.SourceTypes[name]
	if !ok && c.streamed && (name == metaTimestamp || name == metaSize) {
		t, ok = schema.Int64, true
	}
	if ok {
		c.sources[name] = schema.Field{Name: name, Type: t}
	}
	return t
}

// collectNames fills c.names.
func (c *compiler) collectNames() {
	asked := slices.Sorted(maps.Keys(c.sources))
	for i := range c.schema.Fields {
		if key, ok := recordKey(&c.schema.Fields[i]); ok {
			asked = append(asked, key)
		}
	}
	for _, name := range asked {
		c.names = append(c.names, c.spellings(name)...)
	}
}

// recordKey returns the top-level record key that a column is read from. It returns false if the
// column has a nested path.
func recordKey(f *schema.Field) (string, bool) {
	keys, err := decode.PathKeys(f)
	if err != nil || len(keys) != 1 || f.FromArrival || f.Path == schema.UnknownFieldsPath {
		return "", false
	}
	return keys[0], true
}

// spellings returns the record field names that map to name, directly or through prefixesToRename.
func (c *compiler) spellings(name string) []string {
	out := []string{name}
	if x := c.cfg.Ingestion.Complex; x != nil && !schema.IsRecordPart(name) {
		for _, from := range slices.Sorted(maps.Keys(x.Prefixes)) {
			// An unnested array is not looked for among its own elements.
			if rest, ok := strings.CutPrefix(name, x.Prefixes[from]); ok && !(c.unnests(name) && strings.HasPrefix(from+rest, name+x.Delimiter)) {
				out = append(out, from+rest)
			}
		}
	}
	return out
}

// column compiles a table column with its default and NOT NULL handling.
func (c *compiler) column(f *schema.Field, opt decode.Options) output {
	out := output{value: c.named(f.Name)}
	out.field = f
	fill, err := decode.NewFiller(f, opt)
	if err != nil {
		c.errs = append(c.errs, err)
		return out
	}
	// The decoder has applied the DEFAULT of a column that it reads. Any other column counts as omitted
	// if it has no value.
	replace := fill.Omitted
	if c.readsDirectly(f) {
		replace = fill.Null
	}
	if out.required = replace(); out.required == "" && !fill.Finish().HasNulls() {
		out.defaultValue = fill.Finish()
	}
	return out
}

// readsDirectly reports whether a column's value is a single field of the record.
func (c *compiler) readsDirectly(f *schema.Field) bool {
	key, plain := recordKey(f)
	return c.byName[f.Name] == nil && (!plain || len(c.spellings(key)) == 1 && !schema.IsRecordPart(key))
}

// named resolves a name to a value, compiling it on first use.
func (c *compiler) named(name string) *value {
	if c.values[name] != nil {
		return c.values[name]
	}
	var v *value
	switch r, f := c.byName[name], c.field(name); {
	case r == nil || c.takesElements(name):
		v = c.raw(name)
	case f == nil && c.unnests(name):
		v = c.emit(r, schema.Field{Name: name, Type: schema.JSON}, nil)
	case f == nil:
		v = c.emit(r, schema.Field{Name: name, Type: r.bound.Type()}, nil)
	case r.always:
		if isGenerated(*f) && !c.streamed {
			c.raw(name) // an export has the column, which must not count as an unknown field
		}
		v = c.emit(r, *f, nil)
	default:
		v = c.emit(r, *f, c.raw(name))
	}
	c.values[name] = v
	return v
}

// raw returns the untransformed record field with the given name.
func (c *compiler) raw(name string) *value {
	f, isSource := c.sources[name]
	if column := c.field(name); column != nil {
		f = *column
	} else if !isSource || c.unnests(name) && !c.takesElements(name) {
		f = schema.Field{Name: name, Type: schema.JSON}
	}
	if f.NotNull = false; !c.readsDirectly(&f) {
		f.HasDefault, f.Computed = false, ""
	}
	// A privacy rule would not apply to a value among the unknown fields.
	f.Automatic = f.Automatic && len(c.cfg.Ingestion.Privacy) == 0
	return c.read(f, f.Name)
}

// read compiles the access to the record field of f. as is the name of the resulting value.
func (c *compiler) read(f schema.Field, as string) *value {
	key, plain := recordKey(&f)
	if f.Name = as; !plain {
		return c.p.levels[0].add(f)
	}
	if c.streamed && schema.IsRecordPart(key) {
		return c.recordPart(f, key)
	}
	var v *value
	for _, spelled := range c.spellings(key) {
		if other := c.locate(f, spelled); v == nil {
			v = other
		} else {
			v = c.computed(f, &step{own: v, inputs: []*value{other}})
		}
	}
	return v
}

// emit compiles a rule into a pipeline step. own, if not nil, is the record's value for the output
// column, and takes precedence over the rule's result unless it is NULL.
func (c *compiler) emit(r *rule, to schema.Field, own *value) *value {
	if r.emitted {
		c.fail(r.describe(), errors.New("the expression has a circular dependency through an unnested array"))
		return &value{}
	}
	s := c.stepOf(r, to.Type)
	s.own = own
	return c.computed(to, s)
}

// stepOf compiles the expression and the inputs of a rule whose result is converted to type to.
func (c *compiler) stepOf(r *rule, to schema.Type) *step {
	r.emitted = true
	s := &step{ctx: fn.Context{Dialect: r.dialect, UncheckedJSONB: true}}
	readAsText := r.copied.Name != "" && r.copied != c.sources[r.copied.Name] && !c.unnests(r.copied.Name) // for another rule
	for _, id := range r.expr.Names {
		switch {
		case readAsText && (to.List || to.ID == schema.TypeJSON || to.ID == schema.TypeJSONB): // text has lost the structure
			s.inputs = append(s.inputs, c.read(r.copied, id.Name))
		case id.Name == r.name:
			s.inputs = append(s.inputs, c.raw(id.Name))
		default:
			s.inputs = append(s.inputs, c.named(id.Name))
		}
	}
	e := r.bound
	if readAsText { // the step converts its result by the decoder's rules, which a cast would not follow
		e = &plan.ColRef{Typ: s.inputs[0].typ}
	}
	c.compileStep(s, r, e, to)
	return s
}

// compileStep sets the program of s, whose inputs are those of rule r, to e.
func (c *compiler) compileStep(s *step, r *rule, e plan.Expr, to schema.Type) {
	e = plan.Rewrite(e, func(e plan.Expr) plan.Expr {
		if ref, ok := e.(*plan.ColRef); ok && s.inputs[ref.Index].typ != ref.Typ {
			return &plan.Cast{Arg: &plan.ColRef{Index: ref.Index, Typ: s.inputs[ref.Index].typ}, Typ: ref.Typ}
		}
		return e
	})
	e, err := listAsJSON(e, to)
	if err == nil {
		s.expr = e
		s.program, err = eval.Compile(e, nil)
	}
	if err != nil {
		c.fail(r.describe(), err)
	}
}

// listAsJSON converts an array expression to JSON if the target is scalar.
func listAsJSON(e plan.Expr, to schema.Type) (plan.Expr, error) {
	if !e.Type().List || to.List {
		return e, nil
	}
	f, _, err := builtins.Resolve("to_json", []schema.Type{e.Type()}, fn.Postgres)
	return &plan.Call{Fn: f, Args: []plan.Expr{e}, Typ: schema.JSON}, err
}

// computed adds step s to the earliest pipeline stage (see level) in which all of its inputs are
// available. It returns the step's output, which has the name and type of f.
func (c *compiler) computed(f schema.Field, s *step) *value {
	s.to = &value{name: f.Name, typ: f.Type, inputs: s.inputs, own: s.own}
	for _, in := range append(slices.Clone(s.inputs), cmp.Or(s.own, s.to)) {
		s.to.level = max(s.to.level, in.level)
	}
	opt := c.opt
	opt.PostgresInput = false // Pinot's functions return times as milliseconds and bytes as hexadecimal text
	c.addStep(s, f, opt)
	s.lenient, s.anyText = c.opt.ContinueOnErrorFor(&f), f.Type == schema.Text && f.MaxLength == 0
	l := c.p.levels[s.to.level]
	l.steps, l.values = append(l.steps, s), append(l.values, s.to)
	return s.to
}

// addStep registers a step whose results are converted like values of f.
func (c *compiler) addStep(s *step, f schema.Field, opt decode.Options) {
	s.field, s.options, s.fill = f, opt, c.fillerWith(f, opt)
	s.field.NotNull = false // as in fillerWith
	c.p.steps = append(c.p.steps, s)
}

func (c *compiler) filler(f schema.Field) *decode.Filler { return c.fillerWith(f, c.opt) }

func (c *compiler) fillerWith(f schema.Field, opt decode.Options) *decode.Filler {
	f.NotNull = false
	fill, err := decode.NewFiller(&f, opt)
	if err != nil {
		c.errs = append(c.errs, err)
	}
	return fill
}
