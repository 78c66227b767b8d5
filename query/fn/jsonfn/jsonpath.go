package jsonfn

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"

	"github.com/theory/sqljson/path"
	"github.com/theory/sqljson/path/exec"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/json/jsonb"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
)

// pathCall holds the state for evaluating a jsonpath on one row.
type pathCall struct {
	path  *path.Path
	value any
	opts  []exec.Option
}

func newPathCall(c *fn.Call, i int, silent, zone bool) (*pathCall, error) {
	if err := c.Reserve(fn.ParsedBytes(c.Bytes(0, i))); err != nil {
		return nil, err
	}
	p, err := fn.Memoize(c, func() (*path.Path, error) { return textio.CompileJSONPath(withFloatDivision(c.Str(1, i))) }, 1)
	if err != nil {
		return nil, err
	}
	out := &pathCall{path: p}
	if out.value, err = plainJSONValue(c.Bytes(0, i)); err != nil {
		return nil, err
	}
	inputs, inputBytes := []any{out.value}, len(c.Bytes(0, i))
	var variables map[string]any
	if len(c.Args) > 2 {
		vars, err := plainJSONValue(c.Bytes(2, i))
		if err != nil {
			return nil, err
		}
		m, ok := vars.(map[string]any)
		if !ok {
			return nil, sqlerr.New(sqlerr.InvalidParameter, "\"vars\" argument is not an object").
				WithDetail("Jsonpath parameters should be encoded as key-value pairs of \"vars\" object.")
		}
		variables, out.opts = m, append(out.opts, exec.WithVars(m))
		inputs, inputBytes = append(inputs, vars), inputBytes+len(c.Bytes(2, i))
	}
	fanOut := jsonPathFanOut(p.Root(), 1)
	if fanOut > 1 {
		// The jsonpath library does not account for the memory of its result sequences, so estimate
		// it in advance. A document has at most one item per byte, and each item costs a 16-byte
		// interface value in a slice that grows by doubling.
		const itemBytes = 32
		fanOut = jsonPathFanOut(p.Root(), plainJSONDepth(inputs))
		if err := c.Reserve(fn.MulSize(fanOut, inputBytes*itemBytes)); err != nil {
			return nil, err
		}
	}
	if pathBytes := len(c.Bytes(1, i)); fn.MulSize(fanOut, inputBytes+pathBytes) > minCostlyInputBytes {
		if err := checkPredicateCost(c.Ctx, p.Root(), pathBytes, out.value, variables); err != nil {
			return nil, err
		}
	}
	if silent || len(c.Args) > 3 && c.Bool(3, i) {
		out.opts = append(out.opts, exec.WithSilent())
	}
	if zone {
		out.opts = append(out.opts, exec.WithTZ())
	}
	return out, nil
}

// plainJSONValue decodes JSON into the maps and slices that the jsonpath library expects.
func plainJSONValue(b []byte) (any, error) {
	v, err := jsonb.Decode(b)
	if err != nil {
		return nil, textio.InvalidJSONError("jsonb")
	}
	return plainJSON(v), nil
}

func plainJSON(v any) any {
	switch v := v.(type) {
	case jsonb.Object:
		m := make(map[string]any, len(v))
		for _, x := range v {
			m[x.Key] = plainJSON(x.Value)
		}
		return m
	case []any:
		for i := range v {
			v[i] = plainJSON(v[i])
		}
	}
	return v
}

// fromPlainJSON converts a result of the jsonpath library back to a decoded jsonb value.
func fromPlainJSON(v any) any {
	switch v := v.(type) {
	case map[string]any:
		o := make(jsonb.Object, 0, len(v))
		for k, x := range v {
			o = append(o, jsonb.Member{Key: k, Value: fromPlainJSON(x)})
		}
		return o
	case []any:
		out := make([]any, len(v))
		for i := range v {
			out[i] = fromPlainJSON(v[i])
		}
		return out
	case int64:
		return json.Number(strconv.FormatInt(v, 10))
	case float64:
		return json.Number(strconv.FormatFloat(v, 'f', -1, 64))
	case fmt.Stringer:
		if _, isNumber := v.(json.Number); !isNumber {
			return v.String() // date and time values
		}
	}
	return v
}

var pathStringOrDivision = regexp.MustCompile(`"(?:[^"\\]|\\.)*"| / `)

// withFloatDivision rewrites a / b to a * 1.0 / b in the canonical form of a path, because the
// library would truncate the quotient of two integers.
func withFloatDivision(canonical string) string {
	if !strings.Contains(canonical, " / ") {
		return canonical
	}
	return pathStringOrDivision.ReplaceAllStringFunc(canonical, func(match string) string {
		if match == " / " {
			return " * 1.0 / "
		}
		return match
	})
}

// pathErrorCodes maps parts of the library's messages to SQLSTATEs. The first match applies.
var pathErrorCodes = []struct{ part, code string }{
	{"is not yet supported", sqlerr.FeatureNotSupported},
	{"without time zone usage", sqlerr.FeatureNotSupported},
	{"could not find jsonpath variable", sqlerr.UndefinedObject},
	{"does not contain key", "2203A"},
	{"format is not recognized", "22031"},
	{".datetime()", "22031"},
	{"division by zero", "22012"},
	{"array subscript", "22033"},
	{"wildcard member accessor", "2203C"},
	{".keyvalue()", "2203C"},
	{"member accessor", "2203A"},
	{"can only be applied to an array", "22039"},
	{"operand of unary", "2203B"},
	{"single", "22038"},
	{"item method", "22036"},
}

var shortZoneOffset = regexp.MustCompile(`format is not recognized: ".*:\d\d(\.\d+)? ?[+-]\d(:\d\d)?"$`)

// pathError attaches a SQLSTATE to an error from the jsonpath library.
func pathError(c *fn.Call, err error) error {
	if canceled := c.Ctx.Canceled(); canceled != nil {
		return canceled
	}
	if shortZoneOffset.MatchString(err.Error()) {
		return sqlerr.New(sqlerr.FeatureNotSupported, "time zone offsets with a one-digit hour are not supported in the jsonpath method .datetime()")
	}
	for _, e := range pathErrorCodes {
		if strings.Contains(err.Error(), e.part) {
			return sqlerr.New(e.code, "%w", err)
		}
	}
	return sqlerr.New("22033", "%w", err)
}

// registerJSONPath registers the functions and operators that take a jsonpath.
func registerJSONPath(r *fn.Registry) {
	truth := func(match, silent, zone bool) fn.RowFunc {
		return func(c *fn.Call, i int) (err error) {
			defer textio.RecoverNumberRange(&err)
			p, err := newPathCall(c, i, silent, zone)
			if err != nil {
				return err
			}
			ask := p.path.Exists
			if match {
				ask = p.path.Match
			}
			ok, err := ask(c.Ctx, p.value, p.opts...)
			switch {
			case errors.Is(err, exec.NULL):
				return c.PutNull()
			case err != nil:
				return pathError(c, err)
			}
			return c.PutBool(ok)
		}
	}
	r.Row("@?(jsonb,jsonpath) bool", truth(false, true, false))
	r.Row("@@(jsonb,jsonpath) bool", truth(true, true, false))
	r.Alias("@?", "jsonb_path_exists_opr")
	r.Alias("@@", "jsonb_path_match_opr")
	for _, zone := range []string{"", "_tz"} {
		for _, args := range []string{"(jsonb,jsonpath)", "(jsonb,jsonpath,jsonb)", "(jsonb,jsonpath,jsonb,bool)"} {
			r.Row("jsonb_path_exists"+zone+args+" bool", truth(false, false, zone != ""))
			r.Row("jsonb_path_match"+zone+args+" bool", truth(true, false, zone != ""))
			query := func(c *fn.Call, i int) (_ []any, err error) {
				defer textio.RecoverNumberRange(&err)
				p, err := newPathCall(c, i, false, zone != "")
				if err != nil {
					return nil, err
				}
				list, err := p.path.Query(c.Ctx, p.value, p.opts...)
				if err != nil && !errors.Is(err, exec.NULL) {
					return nil, pathError(c, err)
				}
				for _, v := range list {
					if f, ok := v.(float64); ok && (math.IsNaN(f) || math.IsInf(f, 0)) {
						return nil, textio.ErrPathNumberRange()
					}
				}
				return list, nil
			}
			r.Row("jsonb_path_query_array"+zone+args+" jsonb", func(c *fn.Call, i int) error {
				list, err := query(c, i)
				if err != nil {
					return err
				}
				return c.PutBytes(jsonb.Append(nil, fromPlainJSON(append([]any{}, list...))))
			})
			r.Row("jsonb_path_query_first"+zone+args+" jsonb", func(c *fn.Call, i int) error {
				list, err := query(c, i)
				if err != nil || len(list) == 0 {
					return errorOrNull(c, err)
				}
				return c.PutBytes(jsonb.Append(nil, fromPlainJSON(list[0])))
			})
			r.Set("jsonb_path_query"+zone+args+" setof (jsonb_path_query"+zone+" jsonb)", func(ctx *fn.Context, args []column.Value) (*column.Batch, error) {
				out := column.New(schema.JSONB, 0)
				if fn.AnyNull(args) {
					return fn.OneColumn(out), nil
				}
				c := fn.Call{Ctx: ctx}
				for _, a := range args {
					c.Args = append(c.Args, column.NewConst(a, 1))
				}
				defer c.Release()
				list, err := query(&c, 0)
				for _, v := range list {
					out.AppendBytes(jsonb.Append(nil, fromPlainJSON(v)))
				}
				return fn.OneColumn(out), err
			})
		}
	}
}

func errorOrNull(c *fn.Call, err error) error {
	if err != nil {
		return err
	}
	return c.PutNull()
}
