package jsonfn

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
)

// pathOptions distinguish the variants of a jsonpath function.
type pathOptions struct {
	// operator is true for @? and @@, which are silent and take every variable as null.
	operator bool
	// usesZone is true for the _tz variants, which may convert times with the session's time zone.
	usesZone bool
}

// registerJSONPath registers the functions and operators that take a jsonpath.
func registerJSONPath(r *fn.Registry) {
	r.Row("@?(jsonb,jsonpath) bool", pathOptions{operator: true}.exists)
	r.Row("@@(jsonb,jsonpath) bool", pathOptions{operator: true}.match)
	r.Alias("@?", "jsonb_path_exists_opr")
	r.Alias("@@", "jsonb_path_match_opr")
	for _, variant := range []struct{ suffix, volatility string }{{"", ""}, {"_tz", " stable"}} {
		o := pathOptions{usesZone: variant.suffix != ""}
		for _, args := range []string{"(jsonb,jsonpath)", "(jsonb,jsonpath,jsonb)", "(jsonb,jsonpath,jsonb,bool)"} {
			signature := func(name, result string) string {
				return name + variant.suffix + args + " " + result + variant.volatility
			}
			r.Row(signature("jsonb_path_exists", "bool"), o.exists)
			r.Row(signature("jsonb_path_match", "bool"), o.match)
			r.Row(signature("jsonb_path_query_array", "jsonb"), o.queryArray)
			r.Row(signature("jsonb_path_query_first", "jsonb"), o.queryFirst)
			r.Set(signature("jsonb_path_query", "setof (jsonb_path_query"+variant.suffix+" jsonb)"), o.query)
		}
	}
}

// newEvaluator prepares the evaluation of row i. The arguments are the document, the path and,
// optionally, the variables and the silent flag.
func (o pathOptions) newEvaluator(c *fn.Call, i int) (*pathEvaluator, error) {
	path, err := fn.Memoize(c, func() (*textio.JSONPath, error) { return textio.CompileJSONPath(c.Ctx, c.Str(1, i)) }, 1)
	if err != nil {
		return nil, err
	}
	e := &pathEvaluator{
		pathOptions: o, call: c, path: path, root: &item{text: c.Bytes(0, i)}, vars: &item{text: []byte("{}")},
		silent: o.operator || len(c.Args) > 3 && c.Bool(3, i), lenient: !path.Strict,
	}
	if len(c.Args) > 2 {
		if e.vars.text = c.Bytes(2, i); e.vars.kind() != "object" {
			return nil, sqlerr.New(sqlerr.InvalidParameter, "\"vars\" argument is not an object").
				WithDetail("Jsonpath parameters should be encoded as key-value pairs of \"vars\" object.")
		}
	}
	return e, c.Reserve(fn.ParsedBytes(e.root.text) + fn.ParsedBytes(e.vars.text))
}

// evaluate returns the items of the path for row i. In silent mode, these are the items before the
// first data error.
func (o pathOptions) evaluate(c *fn.Call, i int) (items []*item, silent bool, err error) {
	e, err := o.newEvaluator(c, i)
	if err != nil {
		return nil, false, err
	}
	if items, err = e.collect(e.path.Root, e.root, false); e.silent && isDataError(err) {
		err = nil
	}
	return items, e.silent, err
}

func (o pathOptions) exists(c *fn.Call, i int) error {
	e, err := o.newEvaluator(c, i)
	if err != nil {
		return err
	}
	found, err := e.exists(e.path.Root, e.root)
	if e.silent && isDataError(err) {
		return c.PutNull()
	}
	c.PutBool(found)
	return err
}

func (o pathOptions) match(c *fn.Call, i int) error {
	items, silent, err := o.evaluate(c, i)
	switch {
	case err != nil:
		return err
	case len(items) == 1 && items[0].kind() == "boolean":
		return c.PutBool(items[0].text[0] == 't')
	case len(items) == 1 && items[0].kind() == "null", silent:
		return c.PutNull()
	}
	return sqlerr.New(codeSingletonRequired, "single boolean result is expected")
}

func (o pathOptions) queryArray(c *fn.Call, i int) error {
	items, _, err := o.evaluate(c, i)
	if err != nil {
		return err
	}
	array := []byte{'['}
	for k, it := range items {
		if k > 0 {
			array = append(array, ", "...)
		}
		array = append(array, it.text...)
	}
	return c.PutBytes(append(array, ']'))
}

func (o pathOptions) queryFirst(c *fn.Call, i int) error {
	items, _, err := o.evaluate(c, i)
	if err != nil || len(items) == 0 {
		return errorOrNull(c, err)
	}
	return c.PutBytes(items[0].text)
}

func (o pathOptions) query(ctx *fn.Context, args []column.Value) (*column.Batch, error) {
	out := ctx.NewVector(schema.JSONB)
	if fn.AnyNull(args) {
		return fn.OneColumn(out), nil
	}
	c := fn.Call{Ctx: ctx}
	defer c.Release()
	for _, a := range args {
		c.Args = append(c.Args, column.NewConst(a, 1))
	}
	items, _, err := o.evaluate(&c, 0)
	if err != nil {
		return nil, err
	}
	for _, it := range items {
		out.AppendBytes(it.text)
	}
	return fn.OneColumn(out), nil
}

func errorOrNull(c *fn.Call, err error) error {
	if err != nil {
		return err
	}
	return c.PutNull()
}
